package app

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/caarlos0/env/v11"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/store"
)

// These tests link no SQL store, because `go mod tidy` would download it for every user of the
// package. Those that need one are in internal/e2e.

const password = "hunter2-hunter2-hunter2"

var inMemory = Service{Name: "shop", Configure: func(c *Config) error { c.Node.Store = store.NewMemory(); return nil }}

// load takes a command line as a shell does: variables, then arguments.
func load(s Service, line string) (Config, error) {
	words := strings.Fields(line)
	n := slices.IndexFunc(append(slices.Clone(words), ""), func(w string) bool { return !strings.HasPrefix(w, prefix) })
	return s.Load(words[n:], words[:n])
}

func mustLoad(t *testing.T, s Service, line string) Config {
	t.Helper()
	c, err := load(s, line)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return c
}

func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestDefaultsAreLoopbackAndASQLiteFile(t *testing.T) {
	for line, want := range map[string]string{
		"":             "127.0.0.1:8080 127.0.0.1:8551 127.0.0.1:25520 sqlite:shop.db shop",
		"TROUPE_HTTP=": "127.0.0.1:8080 127.0.0.1:8551 127.0.0.1:25520 sqlite:shop.db shop",
		"node 2":       "127.0.0.1:8082 127.0.0.1:8553 127.0.0.1:25522 sqlite:shop.db shop",
		"TROUPE_HTTP=:1 TROUPE_MANAGE=:2 node 2 -http :3": ":3 :2 127.0.0.1:25522 sqlite:shop.db shop",
	} {
		c := mustLoad(t, inMemory, line)
		if got := fmt.Sprint(c.HTTP, " ", c.Manage, " ", c.Node.Listen, " ", c.Database, " ", c.Node.Name); got != want || c.Management.AllowCalls {
			t.Errorf("%q: got %s, calls %t; want %s", line, got, c.Management.AllowCalls, want)
		}
	}
}

func TestEachSettingWorksAsFlagAndVariable(t *testing.T) {
	path, url := file(t, password), file(t, "postgres://ann:"+password+"@db/shop\n")
	for line, holds := range map[string]func(Config) bool{
		"-store=postgresql://db/a":                 func(c Config) bool { return c.Database.String() == "postgresql://db/a" },
		"-store-file=" + url:                       func(c Config) bool { return *c.Database.url == "postgres://ann:"+password+"@db/shop" },
		"-listen=:7 -advertise=a:8 -insecure=true": func(c Config) bool { return c.Node.Listen == ":7" && c.Node.Advertise == "a:8" && c.Node.Insecure },
		"-placement=ring":                          func(c Config) bool { return c.Sharding.Ring != nil },
		"-cluster=a -name=b -version=1.2.3":        func(c Config) bool { return c.Node.Name+c.Name+c.Node.AppVersion == "ab1.2.3" },
		"-seeds=a:1,b:2":                           func(c Config) bool { return slices.Equal(c.Node.Seeds, []string{"a:1", "b:2"}) },
		"-seeds=dns:pods:7":                        func(c Config) bool { return c.Node.Contacts == discover.DNS{Name: "pods", Port: 7} },
		"-seeds=srv:_a._tcp.b":                     func(c Config) bool { return c.Node.Contacts == discover.DNS{Name: "_a._tcp.b"} },
		"-secret-file=" + path:                     func(c Config) bool { return c.Node.SecretFile == path },
		"TROUPE_MANAGE_TOKEN=x" + password + " -manage-read-token-file=" + path: func(c Config) bool { return c.Management.ReadToken == password },
		"-manage-allow-calls=1 -manage-token-file=" + path:                      func(c Config) bool { return c.Management.AllowCalls && c.Management.Token == password },
		"-log=debug -log-format=json":                                           func(c Config) bool { return c.Node.Log.Enabled(t.Context(), slog.LevelDebug) && c.jsonLog },
		"-tls-shared-name=a.svc,b.svc -tls-cert=" + path + " -tls-key=" + path + " -tls-ca=" + path: func(c Config) bool {
			return c.Node.TLS.NamesOnly && slices.Equal(c.Node.TLS.Names, []string{"a.svc", "b.svc"})
		},
		"-tls-cert=" + path + " -tls-key=" + url + " -tls-ca=" + path: func(c Config) bool {
			return c.Node.TLS.CertFile == path && c.Node.TLS.KeyFile == url && c.Node.TLS.CAFile == path
		},
	} {
		variables := regexp.MustCompile(`(^| )-[a-z-]+`).ReplaceAllStringFunc(line, func(f string) string { return " " + variableOf(strings.TrimLeft(f, " -")) })
		for _, form := range []string{line, variables} {
			if c := mustLoad(t, inMemory, form); !holds(c) {
				t.Errorf("%s: got %+v", form, c)
			}
		}
	}
	c := mustLoad(t, Service{}, "TROUPE_SECRET="+password+" TROUPE_MANAGE_TOKEN="+password+" -store none -seeds a:1,b:2,c:3 -required-contacts 2")
	if c.Node.Secret != password || c.Management.Token != password || c.Node.RequiredContacts != 2 || !reflect.DeepEqual(c.Node.Contacts, discover.Static{"a:1", "b:2", "c:3"}) {
		t.Errorf("got %+v", c)
	}
}

func TestTheGuideListsEveryFlagAndVariable(t *testing.T) {
	guide, err := os.ReadFile("../docs/reference/app.md")
	if err != nil {
		t.Fatal(err)
	}
	s := Service{}.newSettings(0)
	fields, err := env.GetFieldParams(s)
	if err != nil {
		t.Fatal(err)
	}
	names := []string{}
	for _, f := range fields {
		name := strings.ToLower(strings.ReplaceAll(f.Key, "_", "-"))
		if names = append(names, name); s.flags.Lookup(name) == nil {
			name = variableOf(name)
		} else {
			name = "-" + name
		}
		if !strings.Contains(string(guide), "`"+name+"`") {
			t.Errorf("the guide lacks %s", name)
		}
	}
	s.flags.VisitAll(func(f *flag.Flag) {
		if !slices.Contains(names, f.Name) {
			t.Errorf("-%s has no variable", f.Name)
		}
	})
}

func TestEachProblemIsExplained(t *testing.T) {
	path := file(t, password)
	for line, want := range map[string]string{
		"":                                     `-store: the program does not link store/sqlite: add import _ "github.com/troupe-go/troupe/store/sqlite"`,
		"TROUPE_STORE=postgres://db/a":         `TROUPE_STORE: the program does not link store/postgres: add import _ "github.com/troupe-go/troupe/store/postgres"`,
		"-store none -seeds k8s:app=a":         `add import _ "github.com/troupe-go/troupe/k8s"`,
		"-store postgers://db/a":               "did you mean postgres?",
		"-store postgres:db":                   "write // behind postgres:",
		"-store sqlite:":                       "write the file as it is",
		"-store a.db":                          "names no database",
		"-seeds dns:pods:7":                    "cannot share the default file",
		"-store none -seeds dns:pods:7":        "-required-contacts: DNS discovery without a store needs it",
		"-store none -required-contacts 2":     "-required-contacts: it needs -seeds",
		"-required-contacts 2":                 "the store chooses the bootstrap node",
		"-store none -placement ring":          "a ring needs a store",
		"-listen 10.0.0.1:7":                   "links have no encryption",
		"-listen 0.0.0.0:7":                    "set Advertise",
		"-insecure -secret-file " + path:       "-insecure: links are encrypted",
		"TROUPE_SECRET=short":                  "TROUPE_SECRET: use at least 16 bytes",
		"TROUPE_SECRET=a -secret-file " + path: "TROUPE_SECRET is set too",
		"TROUPE_STORE=none -store-file x":      "-store-file: TROUPE_STORE is set too",
		"-sql sqlite:own.db":                   "-sql: the program does not link store/sqlite",
		"-sql cassandra://db/shop":             "-sql: use sqlite:FILE or postgres",
		"TROUPE_SQL=shop.db":                   "TROUPE_SQL: \"shop.db\" names no database",
		"-tls-cert " + path:                    "-tls-key: mutual TLS needs",
		"-manage-require-token":                "it needs -manage-token-file",
		"TROUPE_MANAGE_READ_TOKEN=" + password: "it needs -manage-token-file",
		"-manage-allow-calls":                  "it needs -manage-token-file",
		"-manage-token x":                      "use -manage-token-file or TROUPE_MANAGE_TOKEN",
		"node 100":                             "from 0 to 99",
		"node -http :1":                        "from 0 to 99",
		"-version":                             "flag needs an argument: -version",
		"-log info node 1":                     `"node I" must come before the flags`,
		"---x -=":                              "unexpected argument",
		"TROUPE_PORT=8080":                     "TROUPE_PORT is not a setting",
		"TROUPE_MANAGE_TOKN=x":                 "did you mean TROUPE_MANAGE_TOKEN?",
		"TROUPE_STORE_URL=x":                   "did you mean TROUPE_STORE",
		"TROUPE_store=x":                       "did you mean TROUPE_STORE?",
	} {
		if _, err := load(Service{}, line); !errors.As(err, new(UsageError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v; want %s", line, err, want)
		}
	}
}

func TestAllProblemsAreReportedTogether(t *testing.T) {
	s := Service{
		Flags:     func(f *flag.FlagSet) { f.Duration("wait", 0, "") },
		Configure: func(*Config) error { return errors.New("-payments is required") },
	}
	_, err := load(s, "TROUPE_SEDS=a TROUPE_LOG=loud TROUPE_INSECURE=maybe TROUPE_HTTP=:1 -htp :1 -wait soon -http 80 -store none -version one -listen x -cluster é -seeds a")
	want := []string{"TROUPE_SEDS ", "TROUPE_LOG: ", "TROUPE_INSECURE: ", "-htp ", `invalid value "soon" for flag -wait`, "-http: ", "-version: ", "-listen: ", "-cluster: ", "-seeds: ", "-payments is required"}
	lines := strings.Split(fmt.Sprint(err), "\n")
	for _, start := range want {
		if len(lines) != len(want) || !slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, start) }) {
			t.Fatalf("want %d lines, one with %q; got\n%v", len(want), start, err)
		}
	}
}

func TestApplicationsAddFlagsAndChangeDefaults(t *testing.T) {
	var payments string
	s := inMemory
	s.Flags = func(f *flag.FlagSet) {
		f.StringVar(&payments, "payments", "", "")
		_ = f.Set("placement", "ring")
	}
	if c := mustLoad(t, s, "node 1 -payments bank"); payments != "bank" || c.Sharding.Ring == nil {
		t.Errorf("got %q and %+v", payments, c.Sharding)
	}
	if c := mustLoad(t, s, "TROUPE_PLACEMENT=coordinator"); c.Sharding.Ring != nil {
		t.Error("a variable does not override the application's default")
	}
	for _, line := range []string{"help", "-h", "node 1 -x -help", "node --help"} {
		if _, err := load(s, line); !errors.Is(err, flag.ErrHelp) {
			t.Errorf("%s: got %v", line, err)
		}
	}
}

func TestVariablesOfKubernetesAndToolsAreNotReported(t *testing.T) {
	for _, service := range []string{"TROUPE", "TROUPE_MANAGE", "TROUPE_STORE", "TROUPE_2_HEADLESS"} {
		for _, v := range []string{
			"_SERVICE_HOST=10.0.0.1", "_SERVICE_PORT=80", "_SERVICE_PORT_HTTP_ALT=80", "_PORT=tcp://10.0.0.1:80", "_PORT=udp://[fd00::1]:80",
			"_PORT_80_TCP=tcp://10.0.0.1:80", "_PORT_80_TCP_PROTO=tcp", "_PORT_80_UDP_PORT=80", "_PORT_80_SCTP_ADDR=10.0.0.1",
		} {
			mustLoad(t, inMemory, service+v)
		}
	}
	root := os.DirFS("..")
	for _, dir := range []string{".ci", "cmd", "internal", "manage", "store", "test"} {
		err := fs.WalkDir(root, dir, func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			text, err := fs.ReadFile(root, name)
			for _, variable := range regexp.MustCompile(`TROUPE_[A-Z_]+`).FindAllString(string(text), -1) {
				if _, err := load(inMemory, variable+"="); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestSecretsAreNeverInErrors(t *testing.T) {
	path := file(t, password+"!")
	lines := []string{password, "node " + password, "---" + password, "-store-file " + path, "-manage-token-file " + path}
	for _, name := range []string{"secret", "secret-file", "secrte", "manage-token", "manage-token-file", "manage-tokn", "store-file", "tls-key", "insecure"} {
		lines = append(lines, "-"+name+" "+password, "-"+name+"="+password, variableOf(name)+"="+password+"!")
	}
	for _, url := range []string{
		"postgres://ann:%s@db/a", "postgres://ann:p@%s@db/a", "postgres://db/a?password=%s", "postgres:ann:%s@db", "mysql://ann:%s@db",
		"ann:%s@db/a", "Server=db;Pwd=%s", "cassandra://ann:%s@db/a",
	} {
		url = fmt.Sprintf(url, password)
		lines = append(lines, url, "-store-file "+file(t, url))
		Service{}.newSettings(0).flags.VisitAll(func(f *flag.Flag) { lines = append(lines, "-"+f.Name+"="+url) })
		if d, _ := ParseDatabase(url); strings.Contains(fmt.Sprintf("%v %+v %#v", d, Config{Database: d}, d), "hunter2") {
			t.Errorf("%s prints its password", url)
		}
	}
	for _, line := range lines {
		if _, err := load(Service{}, line+" -log-format xml"); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v; want an error without the secret", line, err)
		}
	}
}

func TestSecretFilesAsEditorsSaveThem(t *testing.T) {
	inUTF16 := "\xff\xfe" + strings.Join(strings.Split(password+"\r\n", ""), "\x00") + "\x00"
	for _, text := range []string{password, password + "\r\n", "\uFEFF" + password + "\n\n", "\n  " + password + " \t", inUTF16} {
		if c := mustLoad(t, inMemory, "-manage-token-file "+file(t, text)); c.Management.Token != password {
			t.Errorf("%q: got %q", text, c.Management.Token)
		}
	}
	for text, want := range map[string]string{
		"\n": "is empty", "\xff\xfe\x00\x00a\x00\x00\x00": "save it as UTF-8", "# token\n" + password: "one line", strings.Repeat("a", maxSecretFile+1): "64 KiB",
	} {
		if _, err := load(inMemory, "-manage-token-file "+file(t, text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: got %v; want %s", text, err, want)
		}
	}
}

// Load never panics or hangs, and what it accepts is a valid node.
func FuzzLoad(f *testing.F) {
	for _, line := range []string{"node 1 -seeds a:1 -required-contacts 1", "TROUPE_LOG=x -- a - --", "-listen :1 -advertise a:1 -insecure", "-seeds dns:a:1 -required-contacts 0"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		if strings.Contains(strings.ToLower(line), "file") {
			t.Skip("would read an arbitrary file")
		}
		if c, err := load(Service{}, "TROUPE_STORE=none "+line); err == nil {
			if err := troupe.Config.Validate(c.Node); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestAProgramsOwnFlagReplacesANewerStandardOne(t *testing.T) {
	standard := mustLoad(t, inMemory, "").HTTPOptions
	for _, names := range append(slices.Collect(slices.Chunk(replaceable, 1)), replaceable) {
		s, own := inMemory, map[string]*string{}
		s.Flags = func(f *flag.FlagSet) {
			for _, name := range names {
				own[name] = f.String(name, "", "the program's own")
			}
		}
		name := names[0]
		variable := variableOf(name) + "=7 "
		if _, err := load(s, variable); err == nil || !strings.Contains(err.Error(), "is not a setting") {
			t.Errorf("%s: got %v", variable, err)
		}
		s.AllowUnknownVariables = true
		if c := mustLoad(t, s, variable+"-"+name+" mine"); *own[name] != "mine" || c.HTTPOptions != standard {
			t.Errorf("%v: the flag is %q, and the options are %+v", names, *own[name], c.HTTPOptions)
		}
	}

	s := inMemory
	s.Flags = func(f *flag.FlagSet) {
		if err := f.Set("http-max-connections", "7"); err != nil {
			t.Error(err)
		}
		f.String("http-key", "", "the program's own")
	}
	if o := mustLoad(t, s, "TROUPE_HTTP_H2C=true -http-key mine").HTTPOptions; o.MaxConnections != 7 || !o.H2C {
		t.Errorf("the other standard settings are %+v", o)
	}
}

func TestAFlagThatAProgramDeclaresTwiceStillPanics(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "flag redefined: http-key") {
			t.Errorf("got the panic %s", got)
		}
	}()
	mustLoad(t, Service{Flags: func(f *flag.FlagSet) { f.Int("http-key", 0, ""); f.Int("http-key", 0, "") }}, "")
}

func TestPhiThresholdSetting(t *testing.T) {
	for line, want := range map[string]float64{"": 0, "-phi-threshold 12": 12, "TROUPE_PHI_THRESHOLD=9.5": 9.5} {
		got := mustLoad(t, inMemory, line).Node.PhiThreshold
		if got != want {
			t.Errorf("%q gives the threshold %v, want %v", line, got, want)
		}
	}
	for _, value := range []string{"0", "7.9", "17", "NaN", "Inf", "high"} {
		_, err := load(inMemory, "-phi-threshold "+value)
		const want = "-phi-threshold: use a number from 8 to 16"
		if err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", value, err, want)
		}
	}
}

func TestAnEmptyFlagCountsAsNotGiven(t *testing.T) {
	const url = "postgres://ann@db/shop"
	for line, holds := range map[string]func(Config) bool{
		"TROUPE_STORE=" + url + " -store=":                    func(c Config) bool { return *c.Database.url == url },
		"TROUPE_STORE_FILE=" + file(t, url) + " -store-file=": func(c Config) bool { return *c.Database.url == url },
		"-store=" + url + " -store=":                          func(c Config) bool { return *c.Database.url == url },
		"TROUPE_CLUSTER=live -cluster=":                       func(c Config) bool { return c.Node.Name == "live" },
		"TROUPE_CALL_ONLY=true -call-only=":                   func(c Config) bool { return c.Node.CallOnly },
		"-http= -log=":                                        func(c Config) bool { return c.HTTP == "127.0.0.1:8080" },
		"-cluster=":                                           func(c Config) bool { return c.Node.Name == "" }, // as released
	} {
		if c, err := load(inMemory, line); err != nil || !holds(c) {
			t.Errorf("%s: got the store %v and the cluster %q, %v", line, c.Database, c.Node.Name, err)
		}
	}
}
