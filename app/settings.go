package app

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/problems"
)

// settings are the flags and variables as text. They are parsed afterwards, so that one mistake
// does not hide another.
type settings struct {
	HTTP             string `env:"HTTP"`
	HTTPCert         string `env:"HTTP_CERT"`
	HTTPKey          string `env:"HTTP_KEY"`
	H2C              toggle `env:"HTTP_H2C"`
	IdleTimeout      string `env:"HTTP_IDLE_TIMEOUT"`
	MaxConnections   string `env:"HTTP_MAX_CONNECTIONS"`
	Manage           string `env:"MANAGE"`
	ManagePath       string `env:"MANAGE_PATH"`
	GracePeriod      string `env:"GRACE_PERIOD"`
	Links            string `env:"LINKS"`
	Listen           string `env:"LISTEN"`
	Advertise        string `env:"ADVERTISE"`
	Store            string `env:"STORE"`
	StoreFile        string `env:"STORE_FILE"`
	PasswordFile     string `env:"STORE_PASSWORD_FILE"`
	Schema           string `env:"STORE_SCHEMA"`
	NoMigrate        toggle `env:"STORE_NO_MIGRATE"`
	SQL              string `env:"SQL"`
	SQLFile          string `env:"SQL_FILE"`
	CallOnly         toggle `env:"CALL_ONLY"`
	Check            toggle `env:"CHECK"`
	CheckSkip        string `env:"CHECK_SKIP"`
	CheckAccept      string `env:"CHECK_ACCEPT"`
	Placement        string `env:"PLACEMENT"`
	Cluster          string `env:"CLUSTER"`
	NewCluster       string `env:"NEW_CLUSTER"`
	Name             string `env:"NAME"`
	Version          string `env:"VERSION"`
	Seeds            string `env:"SEEDS"`
	RequiredContacts string `env:"REQUIRED_CONTACTS"`
	PhiThreshold     string `env:"PHI_THRESHOLD"`
	K8sAccount       string `env:"K8S_ACCOUNT"`
	Secret           string `env:"SECRET"`
	SecretFile       string `env:"SECRET_FILE"`
	TLSCert          string `env:"TLS_CERT"`
	TLSKey           string `env:"TLS_KEY"`
	TLSCA            string `env:"TLS_CA"`
	TLSSharedName    string `env:"TLS_SHARED_NAME"`
	Insecure         toggle `env:"INSECURE"`
	Token            string `env:"MANAGE_TOKEN"`
	TokenFile        string `env:"MANAGE_TOKEN_FILE"`
	ReadToken        string `env:"MANAGE_READ_TOKEN"`
	ReadTokenFile    string `env:"MANAGE_READ_TOKEN_FILE"`
	RequireToken     toggle `env:"MANAGE_REQUIRE_TOKEN"`
	AllowRepairs     toggle `env:"MANAGE_ALLOW_REPAIRS"`
	AllowCalls       toggle `env:"MANAGE_ALLOW_CALLS"`
	Log              string `env:"LOG"`
	LogFormat        string `env:"LOG_FORMAT"`

	flags           *flag.FlagSet
	fromEnvironment map[string]bool // by variable
	fromFlag        map[string]bool // by name
	standard        []*flag.Flag
	replaced        []string // the standard flags whose names the application uses for its own
	embedded        bool     // the node opens no HTTP port
	problems        problems.List
}

// A toggle is a boolean flag that may also be unset.
type toggle string

func (t *toggle) String() string     { return string(*t) }
func (t *toggle) Set(s string) error { *t = toggle(s); return nil }
func (*toggle) IsBoolFlag() bool     { return true }

func (s Service) name() string { return cmp.Or(s.Name, "troupe") }

// replaceable are the standard flags that were added after programs could declare their own. Add each
// new flag here.
var replaceable = []string{
	"http-cert", "http-key", "http-h2c", "http-idle-timeout", "http-max-connections",
	"manage-path", "grace-period", "store-password-file", "store-schema", "store-no-migrate", "call-only", "links", "manage-allow-repairs",
	"manage-read-token-file", "phi-threshold", "check", "check-skip", "check-accept", "sql", "sql-file", "new-cluster",
	"tls-shared-name",
}

// newSettings declares all flags, with the default ports of the given node number. The standard ones come
// first, so that the application can set their defaults. A FlagSet cannot remove a flag, so after a
// conflict it starts again without the standard one.
func (s Service) newSettings(number int) *settings {
	var replaced []string
	for {
		v := s.standardSettings(number, replaced)
		conflict := s.declareOwnFlags(v)
		if conflict == "" {
			return v
		}
		replaced = append(replaced, conflict)
	}
}

// declareOwnFlags stops at a flag that has the name of a replaceable one, and returns that name.
func (s Service) declareOwnFlags(v *settings) (conflict string) {
	defer func() {
		p := recover()
		_, conflict, _ = strings.Cut(fmt.Sprint(p), "flag redefined: ")
		if p != nil && (!slices.Contains(replaceable, conflict) || slices.Contains(v.replaced, conflict)) {
			panic(p)
		}
	}()
	if s.Flags != nil {
		s.Flags(v.flags)
	}
	return ""
}

// standardSettings declares the standard flags. One that is replaced keeps its default. A secret has no
// flag, because other users of the machine can read a command line.
func (s Service) standardSettings(number int, replaced []string) *settings {
	f := flag.NewFlagSet(s.name(), flag.ContinueOnError)
	v := &settings{flags: flag.NewFlagSet(s.name(), flag.ContinueOnError), fromEnvironment: map[string]bool{}, replaced: replaced}
	v.flags.SetOutput(io.Discard)
	v.flags.Usage = func() {}
	local := func(port int) string { return fmt.Sprint("127.0.0.1:", port+number) }
	f.StringVar(&v.HTTP, "http", local(8080), "`address` of the application's API")
	f.StringVar(&v.HTTPCert, "http-cert", "", "`file` with the API's certificate chain, to serve HTTPS and HTTP/2; it is reloaded")
	f.StringVar(&v.HTTPKey, "http-key", "", "`file` with its private key")
	f.Var(&v.H2C, "http-h2c", "let the API accept HTTP/2 without TLS, from a proxy")
	f.StringVar(&v.IdleTimeout, "http-idle-timeout", idleFor.String(), "`duration` for which the API keeps an idle connection; set it above a load balancer's")
	f.StringVar(&v.MaxConnections, "http-max-connections", strconv.Itoa(maxConnections), "`number` of connections to the API, and of requests in progress, beyond which it answers 503")
	f.StringVar(&v.Manage, "manage", local(8551), "`address` of the health checks, metrics, dashboard and management API")
	f.StringVar(&v.ManagePath, "manage-path", "", "`path` under which -http serves them too, such as /_troupe; all but the health checks need the token")
	f.StringVar(&v.GracePeriod, "grace-period", "", "`duration` from the platform's SIGTERM to its SIGKILL, to which the shutdown is fitted (default: it needs 50s)")
	f.StringVar(&v.Links, "links", "tcp", "tcp, or store to pass the links between nodes through PostgreSQL; the same on all nodes")
	f.StringVar(&v.Listen, "listen", local(25520), "`address` for other nodes")
	f.StringVar(&v.Advertise, "advertise", "", "`address` that other nodes dial (default: -listen)")
	f.StringVar(&v.Store, "store", "", "`database` that all nodes share: sqlite:FILE, postgres://USER@HOST/DATABASE, cassandra://HOST/KEYSPACE or none (default sqlite:"+s.name()+".db)")
	f.StringVar(&v.StoreFile, "store-file", "", "`file` with that URL, to keep its password off the command line; its USER:PASSWORD is reloaded")
	f.StringVar(&v.PasswordFile, "store-password-file", "", "`file` with the database's password; it is read for each new connection")
	f.StringVar(&v.Schema, "store-schema", "", "`name` of the PostgreSQL schema for Troupe's tables (default: troupe.schema in the URL, or troupe)")
	f.Var(&v.NoMigrate, "store-no-migrate", "fail if the store's tables are missing or outdated, instead of migrating them")
	f.StringVar(&v.SQL, "sql", "", "`database` of the application's own tables: sqlite:FILE or postgres://USER@HOST/DATABASE (default: -store)")
	f.StringVar(&v.SQLFile, "sql-file", "", "`file` with that URL, to keep its password off the command line; its USER:PASSWORD is reloaded")
	f.Var(&v.CallOnly, "call-only", "call the cluster without joining it or hosting anything; -listen then defaults to a free port")
	f.Var(&v.Check, "check", "report whether this build fits the stored data, change nothing, and exit with 1 if it does not; -check=json prints JSON")
	f.StringVar(&v.CheckSkip, "check-skip", "", "`types` that -check leaves out: cart,workflow.order")
	f.StringVar(&v.CheckAccept, "check-accept", "", "`IDs` of the findings that neither fail the check nor refuse a start, a save or a call, separated by commas; on SQLite also \"all\"")
	f.StringVar(&v.Placement, "placement", "coordinator", "coordinator or ring, the same on all nodes")
	f.StringVar(&v.Cluster, "cluster", s.name(), "`name` of the cluster")
	f.StringVar(&v.NewCluster, "new-cluster", "", "`name` of a cluster that may be created although the store has other clusters")
	f.StringVar(&v.Name, "name", "", "`name` of this node in logs and traces")
	f.StringVar(&v.Version, "version", "", "`version` of the program, such as 1.2.3, or k8s:POD for the revision of its Deployment; in a rolling upgrade, shards move to the newest")
	f.StringVar(&v.Seeds, "seeds", "", "`nodes` to join through: HOST:PORT,... or dns:NAME:PORT, srv:NAME or k8s:SELECTOR (default: found in the store)")
	f.StringVar(&v.RequiredContacts, "required-contacts", "", "`number` of nodes that bootstrap a cluster without a store; more than half of all")
	f.StringVar(&v.PhiThreshold, "phi-threshold", "", "`level` of suspicion at which a silent member is unreachable, from 8 to 16 (default 8)")
	f.StringVar(&v.K8sAccount, "k8s-account", "", "`directory` with token, ca.crt and namespace (default: the pod's service account)")
	f.StringVar(&v.SecretFile, "secret-file", "", "`file` with a shared secret that encrypts links; it is reloaded, and may list several (or set TROUPE_SECRET)")
	f.StringVar(&v.TLSCert, "tls-cert", "", "`file` with this node's certificate, for links with mutual TLS")
	f.StringVar(&v.TLSKey, "tls-key", "", "`file` with its private key")
	f.StringVar(&v.TLSCA, "tls-ca", "", "`file` with the authorities of the other nodes' certificates")
	f.StringVar(&v.TLSSharedName, "tls-shared-name", "", "DNS `names`, separated by commas, of which each node's certificate needs one in place of its host, so that nodes can share it")
	f.Var(&v.Insecure, "insecure", "allow plain links beyond this machine")
	f.StringVar(&v.TokenFile, "manage-token-file", "", "`file` with the management token, without which the API is read-only; it is reloaded (or set TROUPE_MANAGE_TOKEN)")
	f.StringVar(&v.ReadTokenFile, "manage-read-token-file", "", "`file` with a second management token, which can only read (or set TROUPE_MANAGE_READ_TOKEN)")
	f.Var(&v.RequireToken, "manage-require-token", "require the token for everything except health and metrics (default: if -manage is beyond loopback)")
	f.Var(&v.AllowCalls, "manage-allow-calls", "let holders of the token call entities' methods with troupe call")
	f.Var(&v.AllowRepairs, "manage-allow-repairs", "let holders of the token change and erase entities with troupe state")
	f.StringVar(&v.Log, "log", "info", "`level` of the log: debug, info, warn or error")
	f.StringVar(&v.LogFormat, "log-format", "text", "text or json")
	f.VisitAll(func(standard *flag.Flag) {
		if !slices.Contains(replaced, standard.Name) {
			v.flags.Var(standard.Value, standard.Name, standard.Usage)
			v.standard = append(v.standard, v.flags.Lookup(standard.Name))
		}
	})
	return v
}

func (s Service) printHelp(w io.Writer) {
	fmt.Fprintln(w, cmp.Or(s.Usage, "Usage: "+s.name()+" [node I] [flags]"))
	fmt.Fprint(w, "\n\"node I\" adds I (0 to 99) to the default ports. A standard flag such as -log-format\n"+
		"can also be set as TROUPE_LOG_FORMAT; the flag wins.\n\nFlags:\n")
	f := s.newSettings(0).flags // shows no value of this run
	f.SetOutput(w)
	f.PrintDefaults()
}

// Load reads the arguments after the program's name, "[node I] [flags]", and variables in the form
// of [os.Environ]. It returns [flag.ErrHelp] if they ask for help, or a [UsageError] that lists
// every problem.
func (s Service) Load(args, environ []string) (Config, error) {
	return s.load(args, environ, (*settings).config)
}

func (s Service) load(args, environ []string, parse func(v *settings, service string) Config) (Config, error) {
	number, args, numberErr := cutNumber(args)
	v := s.newSettings(number)
	v.problems = append(v.problems, numberErr)
	unknown := v.readEnvironment(environ)
	if !s.AllowUnknownVariables {
		v.problems = append(v.problems, unknown...)
	}
	if help := v.readFlags(args); help {
		return Config{}, flag.ErrHelp
	}
	c := parse(v, s.name())
	c.service = s.Name
	token := c.Management.Token
	if s.Configure != nil {
		v.problems = append(v.problems, s.Configure(&c))
	}
	if v.TokenFile != "" && c.Management.Token == token && c.Management.CurrentToken == nil { // unless Configure has chosen
		c.Management.CurrentToken = followToken(v.TokenFile, token)
	}
	v.storeOptions(&c)
	v.checkCombination(c)
	if err := errors.Join(v.problems...); err != nil {
		return Config{}, UsageError{err}
	}
	for _, err := range unknown {
		cmp.Or(c.Node.Log, slog.Default()).Warn("a variable is ignored", "error", err)
	}
	c.defaultStore.variable = databaseVariableIn(environ)
	if v.ignoresPort(c, environ) {
		cmp.Or(c.Node.Log, slog.Default()).Warn(`the variable PORT is not read; to serve on that port, set -http ":$PORT" or TROUPE_HTTP`, "http", c.HTTP)
	}
	return c, nil
}

// cutNumber removes a leading "node I".
func cutNumber(args []string) (number int, rest []string, err error) {
	if len(args) == 0 || args[0] != "node" {
		return 0, args, nil
	}
	bad := errors.New(`"node" needs a number from 0 to 99, before the flags`)
	if len(args) == 1 || strings.HasPrefix(args[1], "-") {
		return 0, args[1:], bad
	}
	if number, err = strconv.Atoi(args[1]); err != nil || number < 0 || number > 99 {
		return 0, args[2:], bad
	}
	return number, args[2:], nil
}

// An optionalValue ignores an empty value, which a script passes for a shell variable that is not set.
type optionalValue struct {
	flag.Value
	name string
	of   *settings
}

func (v optionalValue) IsBoolFlag() bool {
	_, isToggle := v.Value.(*toggle)
	return isToggle
}

func (v optionalValue) Set(text string) error {
	// By itself, -cluster "" selects the default name of troupe.Config, under which a program may have stored its data.
	mayBeEmpty := v.name == "cluster" && !v.of.given(v.name)
	if strings.TrimSpace(text) == "" && !mayBeEmpty {
		return nil
	}
	v.of.fromFlag[v.name] = true
	return v.Value.Set(text)
}

// readFlags continues after each mistake. It quotes no stray argument and no value of an unknown
// flag, since either may be a secret.
func (s *settings) readFlags(args []string) (help bool) {
	s.fromFlag = map[string]bool{}
	s.flags.Visit(func(f *flag.Flag) { s.fromFlag[f.Name] = true }) // the application has set these
	for _, f := range s.standard {
		defer func(own flag.Value) { f.Value = own }(f.Value)
		f.Value = optionalValue{f.Value, f.Name, s}
	}
	for stray := false; len(args) > 0; {
		err := s.flags.Parse(args)
		rest := s.flags.Args()
		var unknown string
		if err != nil {
			_, unknown, _ = strings.Cut(err.Error(), "flag provided but not defined: -")
		}
		switch {
		case errors.Is(err, flag.ErrHelp), err == nil && slices.Equal(rest, []string{"help"}):
			return true
		case unknown != "":
			s.unknownFlag(unknown)
			if len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
				rest = rest[1:]
			}
		case err != nil && !strings.HasPrefix(err.Error(), "bad flag syntax"):
			s.problems = append(s.problems, err)
		case len(rest) > 0:
			if !stray {
				s.problems = append(s.problems, errors.New(`unexpected argument: "node I" must come before the flags, and a boolean flag's value after "="`))
			}
			stray, rest = true, rest[1:]
		}
		args = rest
	}
	return false
}

func (s *settings) unknownFlag(name string) {
	name, _, _ = strings.Cut(name, " ") // a flag and its value, quoted as one argument
	var known []string
	s.flags.VisitAll(func(f *flag.Flag) { known = append(known, "-"+f.Name) })
	advice := suggest("-"+name, known, seeHelp)
	if slices.Contains(known, "-"+name+"-file") {
		advice = fmt.Sprintf("use -%s-file or %s", name, variableOf(name))
	}
	s.problems.Addf("-%.60s is not a flag: %s", name, advice)
}

// label returns the name under which a setting was given.
func (s *settings) label(name string) string {
	if s.fromEnvironment[variableOf(name)] && !s.fromFlag[name] {
		return variableOf(name)
	}
	return "-" + name
}

// given reports whether a flag or a variable has set a setting.
func (s *settings) given(name string) bool {
	return s.fromEnvironment[variableOf(name)] || s.fromFlag[name]
}

// check records err, if any, as a problem of the named setting.
func (s *settings) check(name string, err error) {
	s.problems.Wrap(s.label(name), err)
}

func (s *settings) reject(name, format string, args ...any) {
	s.check(name, fmt.Errorf(format, args...))
}

func (s *settings) boolean(name string, t toggle) bool {
	on, err := strconv.ParseBool(cmp.Or(string(t), "false"))
	if err != nil {
		s.reject(name, "use true or false")
	}
	return on
}

func (s *settings) oneOf(name, value string, choices ...string) {
	if last := len(choices) - 1; !slices.Contains(choices, value) {
		s.reject(name, "%.40q is unknown: %s", value, suggest(value, choices, "use "+strings.Join(choices[:last], ", ")+" or "+choices[last]))
	}
}
