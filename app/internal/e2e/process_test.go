//go:build unix

// Package e2e tests package app in real processes, with the stores and exporters linked.
package e2e

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/testing/tier"
	_ "github.com/troupe-go/troupe/k8s"
	_ "github.com/troupe-go/troupe/manage/prometheus"
	_ "github.com/troupe-go/troupe/store/postgres"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

const secret = "hunter2-hunter2-hunter2"

type counter struct{ N int }

var (
	counters = entity.Stored[counter]("counter")
	add      = entity.Method(counters, "add", func(c *counter, _ entity.Ctx, n int) (int, error) { c.N += n; return c.N, nil })
	read     = entity.View(counters, "read", func(c *counter, _ entity.None) (int, error) { return c.N, nil })
)

func start(_ context.Context, n *app.Node) (http.Handler, error) {
	client, err := counters.Join(n.Node, n.Sharding)
	if err != nil {
		return nil, err
	}
	api, mux := gateway.New(gateway.AllowAll), http.NewServeMux()
	gateway.Post(api, "/counters/{id}", client, add)
	gateway.Get(api, "/counters/{id}", client, read)
	mux.Handle("/", api)
	mux.HandleFunc("/hang", func(_ http.ResponseWriter, r *http.Request) { fmt.Println("hanging"); <-r.Context().Done() })
	return mux, nil
}

func TestMain(m *testing.M) {
	if os.Getenv("TROUPE_TEST_SERVICE") == "" {
		os.Exit(m.Run())
	}
	app.Main(app.Service{Name: "counter", Start: start})
}

type process struct {
	t   testing.TB
	cmd *exec.Cmd
	log string
}

// launch starts the service in dir on free ports, with nothing else in its environment.
func launch(t testing.TB, dir string, environment []string, args ...string) *process {
	t.Helper()
	log, err := os.CreateTemp(dir, "log")
	check(t, err)
	defer log.Close()
	program, err := os.Executable()
	check(t, err)
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	cmd.Env = append([]string{"TROUPE_TEST_SERVICE=1", "TROUPE_HTTP=127.0.0.1:0", "TROUPE_MANAGE=127.0.0.1:0", "TROUPE_LISTEN=127.0.0.1:0"}, environment...)
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return &process{t, cmd, log.Name()}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (p *process) output() string {
	text, err := os.ReadFile(p.log)
	check(p.t, err)
	return string(text)
}

// await returns the last group of a pattern, once the output matches it.
func (p *process) await(pattern string) string {
	p.t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(10 * time.Millisecond) {
		if m := regexp.MustCompile(pattern).FindStringSubmatch(p.output()); m != nil {
			return m[len(m)-1]
		}
	}
	p.t.Fatalf("no %s in:\n%s", pattern, p.output())
	return ""
}

func (p *process) signal(s syscall.Signal) { check(p.t, p.cmd.Process.Signal(s)) }

// wantExit also checks that the process has printed no secret.
func (p *process) wantExit(want int) {
	p.t.Helper()
	_ = p.cmd.Wait() // the status follows
	if got := p.cmd.ProcessState.ExitCode(); got != want || strings.Contains(p.output(), "hunter2") {
		p.t.Errorf("exit status %d; want %d and no secret in:\n%s", got, want, p.output())
	}
}

func request(t *testing.T, method, url, body string, header ...string) io.ReadCloser {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	check(t, err)
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(r)
	check(t, err)
	t.Cleanup(func() { response.Body.Close() })
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s", method, url, response.Status)
	}
	return response.Body
}

func wantBody(t *testing.T, body io.Reader, want string) {
	t.Helper()
	if got, err := io.ReadAll(body); err != nil || !strings.Contains(string(got), want) {
		t.Errorf("got %.200q, %v; want %q", got, err, want)
	}
}

func TestAServiceSurvivesARestartInItsDefaultFile(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	dir := t.TempDir()
	for i, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		p := launch(t, dir, nil)
		api, dashboard := p.await(`API: +(\S+)\n`), p.await(`Dashboard: (\S+)\n`)
		wantBody(t, request(t, "POST", api+"counters/a", "1"), fmt.Sprint(i+1))
		wantBody(t, request(t, "GET", dashboard, ""), "<title>")
		wantBody(t, request(t, "GET", strings.TrimSuffix(dashboard, "ui/")+"metrics", ""), "troupe_")
		stream := request(t, "GET", api+"counters/a", "", "Accept", "text/event-stream")
		p.signal(s)
		wantBody(t, stream, "") // ends without an error
		if p.wantExit(0); strings.Contains(p.output(), "cut off") {
			t.Errorf("the stream held up the shutdown:\n%s", p.output())
		}
	}
	_, err := os.Stat(filepath.Join(dir, "counter.db"))
	check(t, err)
}

func TestASecondSignalStopsAtOnce(t *testing.T) {
	t.Parallel()
	p := launch(t, t.TempDir(), nil)
	c, err := net.Dial("tcp", p.await(`API: +http://(\S+)/\n`))
	check(t, err)
	defer c.Close()
	fmt.Fprint(c, "GET /hang HTTP/1.1\r\nHost: a\r\n\r\n")
	p.await("hanging")
	p.signal(syscall.SIGTERM)
	p.await("leaving gracefully")
	p.signal(syscall.SIGINT)
	p.wantExit(troupe.ExitForced)
}

func TestADownedNodeFailsAndLogsOnlyJSON(t *testing.T) {
	t.Parallel()
	p := launch(t, t.TempDir(), []string{"TROUPE_LOG_FORMAT=json", "TROUPE_LOG=debug", "TROUPE_SECRET=" + secret, "TROUPE_MANAGE_TOKEN=" + secret})
	p.await(`"status":"Up"`)
	member := p.await(`"dashboard":"([^"]+)ui/"`) + "cluster/members/counter@" + p.await(`"node":"([^"]+)"`)
	request(t, "PUT", member, "operation=Down", "Authorization", "Bearer "+secret, "Content-Type", "application/x-www-form-urlencoded")
	p.wantExit(1)
	p.await(`"msg":"exiting".*` + troupe.ErrDowned.Error())
	for line := range strings.Lines(p.output()) {
		if !json.Valid([]byte(line)) {
			t.Errorf("not JSON: %s", line)
		}
	}
}

func TestFailuresAndHelpPrintNoSecret(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	database := httptest.NewServer(http.NotFoundHandler()) // not PostgreSQL
	defer database.Close()
	url := "postgres://ann:" + secret + "@" + database.Listener.Addr().String() + "/a?connect_timeout=1"
	environment := []string{"TROUPE_SECRET=" + secret, "TROUPE_MANAGE_TOKEN=" + secret, "TROUPE_STORE=" + url}
	for _, tt := range []struct {
		args, want string
		status     int
	}{
		{"-store " + url + " -help", "-manage-token-file file", 0},
		{"-stor " + url, "counter: -stor is not a flag", 2},
		{"", "counter: -store: ", 1},
		{"-store none -http " + database.Listener.Addr().String(), "counter: -http .*address already in use", 1},
	} {
		p := launch(t, t.TempDir(), environment, strings.Fields(tt.args)...)
		p.wantExit(tt.status)
		p.await(tt.want)
	}
}

func TestAProgramLinksOnlyWhatItImports(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	const module = "github.com/troupe-go/troupe/"
	optional := map[string]string{
		"store/sqlite": "github.com/ncruces/", "store/postgres": "github.com/jackc/", "store/cassandra": "github.com/apache/", "k8s": module + "k8s",
		"manage/prometheus": "github.com/prometheus/", "app/otlp": "go.opentelemetry.io/", "transport/quic": "github.com/quic-go/",
	}
	for imported := range optional {
		linked, err := exec.CommandContext(t.Context(), "go", "list", "-deps", module+"app", module+imported).Output()
		check(t, err)
		for name, library := range optional {
			if got := strings.Contains(string(linked), library); got != (name == imported) {
				t.Errorf("app and %s link %s: %t", imported, library, got)
			}
		}
	}
}

// The service gets the manifest's arguments, and a stand-in for the API server that lists no pods.
func TestTheManifestsRunAnyProgram(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	dir, asked := t.TempDir(), make(chan string, 100)
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "-1") { // the pod and its ReplicaSet
			fmt.Fprint(w, `{"metadata":{"ownerReferences":[{"kind":"ReplicaSet","name":"set-1"}],"annotations":{"deployment.kubernetes.io/revision":"1"}}}`)
			return
		}
		asked <- r.URL.Path + "?" + r.URL.Query().Get("labelSelector")
		fmt.Fprint(w, `{"items":[]}`)
	}))
	defer api.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	for name, text := range map[string]string{"secret": secret, "token": secret, "namespace": "shop", "ca.crt": string(ca)} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	manifest, err := os.ReadFile("../../../deploy/kubernetes/deployment.yaml")
	check(t, err)
	_, list, _ := strings.Cut(string(manifest), "args:")
	list, _, _ = strings.Cut(list, "env:")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	check(t, l.Close())
	args := strings.Fields(strings.NewReplacer("- ", "", `"`, "", "$(POD_NAME)", "pod-1", "$(POD_IP)", "127.0.0.1", "25520", fmt.Sprint(l.Addr().(*net.TCPAddr).Port),
		":8080", "127.0.0.1:0", ":8551", "127.0.0.1:0", "/etc/troupe-manage", dir, "/etc/troupe", dir).Replace(list))
	host, port, _ := net.SplitHostPort(api.Listener.Addr().String())
	environment := []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port, "TROUPE_K8S_ACCOUNT=" + dir, "TROUPE_PORT=tcp://10.0.0.1:80"}

	p := launch(t, dir, environment, args...)
	p.wantExit(2)
	p.await("cannot share the default file")

	p = launch(t, dir, append(environment, "TROUPE_STORE=sqlite:shared.db"), args...)
	wantBody(t, request(t, "POST", p.await(`API: +(\S+)\n`)+"counters/a", "7"), "7")
	p.await("name=pod-1")
	select {
	case got := <-asked:
		if got != "/api/v1/namespaces/shop/pods?app=troupe" {
			t.Errorf("the node asked for %s", got)
		}
	case <-time.After(time.Minute):
		t.Error("the node did not list the pods")
	}
	p.signal(syscall.SIGTERM)
	p.wantExit(0)
}
