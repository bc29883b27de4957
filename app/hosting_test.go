package app

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestShutdownIsFittedToTheGracePeriod(t *testing.T) {
	for _, c := range []struct {
		grace, leave time.Duration
		want         string // drain, leave, closing
	}{
		{0, 0, "15s 0s 6s"},
		{5 * time.Second, 0, "1.5s 2.8s 600ms"},
		{10 * time.Second, 0, "3s 5.6s 1.2s"},
		{50 * time.Second, 0, "15s 28s 6s"},
		{3 * time.Hour, 0, "2h59m25s 28s 6s"},
		{30 * time.Second, 10 * time.Second, "15.8s 10s 3.6s"},
	} {
		p, err := planShutdown(c.grace, c.leave)
		if got := fmt.Sprint(p.drain, p.leave, p.closing()); err != nil || got != c.want {
			t.Errorf("planShutdown(%v, %v) = %s, %v; want %s", c.grace, c.leave, got, err, c.want)
		}
	}
	if _, err := planShutdown(30*time.Second, 28*time.Second); err == nil {
		t.Error("a leave of 28 s was fitted into 30 s")
	}
}

func TestGracePeriodBoundsADrainThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, err := newProcess(Config{GracePeriod: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		p.Node.Log = slog.New(slog.DiscardHandler)
		p.api, p.node = new(server), &Node{Drain: func() { <-t.Context().Done() }}
		began := time.Now()
		p.drain()
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("the drain took %v, want 3s", took)
		}
	})
}

func TestMistakesInHostingSettings(t *testing.T) {
	for line, want := range map[string]string{
		"TROUPE_GRACE_PERIOD=30":                    "TROUPE_GRACE_PERIOD: use a duration of at least 5s with its unit",
		"-grace-period 0":                           "at least 5s",
		"-grace-period -9s":                         "at least 5s",
		"-manage-path /":                            "-manage-path: use a path",
		"-manage-path /a/../b":                      "-manage-path: use a path",
		"-manage-path admin":                        "-manage-path: use a path",
		"-store-password-file " + file(t, password): "PostgreSQL or Cassandra",
		"-store postgres://db/a -store-password-file " + password:    "-store-password-file: ",
		"-store postgres://db/a -store-password-file " + file(t, ""): "the file is empty",
	} {
		if _, err := load(inMemory, line); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), password) {
			t.Errorf("%s: got %v; want %q and no password", line, err, want)
		}
	}
}

func TestProgramKeepsItsOwnGracePeriodFlag(t *testing.T) {
	s, seconds := inMemory, 0
	s.Flags = func(f *flag.FlagSet) { f.IntVar(&seconds, "grace-period", 0, "") }
	if c := mustLoad(t, s, "-grace-period 3"); seconds != 3 || c.GracePeriod != 0 {
		t.Errorf("the program has %d and the node %v; want 3 and 0s", seconds, c.GracePeriod)
	}
}

func TestManagePathNeedsTheTokenExceptForHealth(t *testing.T) {
	for settings, withToken := range map[string]string{"TROUPE_MANAGE_TOKEN=" + password: "200", "": "401"} {
		c := mustLoad(t, inMemory, settings+" -manage-path /_troupe/ -manage-require-token=false")
		c.Management.Metrics = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		n, _, _ := run(t, c, func(context.Context, *Node) (http.Handler, error) {
			return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }), nil
		})
		await(t, n.URL+"/_troupe/ready", "200")
		for path, want := range map[string]string{
			"/_troupe/alive": "200 200", "/_troupe/startup": "200 200", "/_troupe/ui/": "200 200", "/_troupe": "200 200", "/_troupe/": "200 200",
			"/_troupe/why": "401 " + withToken, "/_troupe/metrics": "401 " + withToken, "/_troupe/cluster/members": "401 " + withToken,
			"/_troupe/ui/../why": "404 404", "/_troupers": "418 418", "/ready": "418 418",
		} {
			if got := get(n.URL + path)[:4] + get(n.URL+path, "Authorization", "Bearer "+password)[:3]; got != want {
				t.Errorf("%s without and with the token: %s, want %s", path, got, want)
			}
		}
		await(t, n.ManageURL+"/why", "200")
	}
}

func TestHealthChecksPassOnAnOverloadedPort(t *testing.T) {
	entered := make(chan struct{})
	c := mustLoad(t, inMemory, "-manage-path /_troupe -http-max-connections 1")
	n, _, _ := run(t, c, func(ctx context.Context, _ *Node) (http.Handler, error) {
		return http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			close(entered)
			<-ctx.Done()
		}), nil
	})
	go get(n.URL)
	<-entered
	if got := get(n.URL)[:4] + get(n.URL + "/_troupe/alive")[:3]; got != "503 200" {
		t.Errorf("a request and a health check got %s, want 503 200", got)
	}
}

func TestHealthChecksPassOnAFullManagementPort(t *testing.T) {
	n, _, _ := run(t, mustLoad(t, inMemory, ""), func(context.Context, *Node) (http.Handler, error) {
		return http.NotFoundHandler(), nil
	})
	for range managementConnections + 10 {
		silent, err := net.Dial("tcp", strings.TrimPrefix(n.ManageURL, "http://"))
		must(t, err)
		defer silent.Close()
	}
	for path, want := range map[string]string{"/cluster/members": "503", "/alive": "200", "/startup": "200"} {
		if got := get(n.ManageURL + path); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestCredentialsFollowTheirFile(t *testing.T) {
	for setting, steps := range map[string][][2]string{ // the file, and the credentials that follow
		"-store postgres://shop@db/a -store-password-file": {
			{"one\n", ":one"}, {"\ufefft w@/%o\r\n", ":t w@/%o"}, {"", ":t w@/%o"}, {"three", ":three"},
		},
		"-store-file": {
			{"postgres://a:one@x:1,y/db", "a:one"},
			{"postgres://b:t%40o@x:1,y/db\n", "b:t@o"},
			{"postgres://c:thr", "b:t@o"},
			{"postgres://c:three@elsewhere/db", "b:t@o"},
		},
	} {
		path := file(t, steps[0][0])
		c := mustLoad(t, inMemory, setting+" "+path)
		for _, step := range steps {
			if err := os.WriteFile(path, []byte(step[0]), 0o600); err != nil {
				t.Fatal(err)
			}
			if user, secret := c.Database.login.Credentials(); user+":"+secret != step[1] {
				t.Errorf("%s with %q: got %s:%s, want %s", setting, step[0], user, secret, step[1])
			}
		}
	}
}
