package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/manage"
)

func TestReadingWithARequiredToken(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		var err error
		c.handlers[0], err = manage.Handler(c.Node(0), manage.Options{BasePath: "/ops", Token: token, RequireToken: true})
		c.check(err)
		reads := []string{"members", "shards", "why", "why job job-1", "projections", "dead-letters", "reminders job job-1"}
		for _, line := range reads {
			c.want(line, 0)
		}
		c.want("drain "+node1, 0, "is drained")
		for _, wrong := range []string{"", token + "0"} {
			t.Setenv("TROUPE_TOKEN", wrong)
			for _, line := range reads {
				c.want(line, exitDenied, "TROUPE_TOKEN")
			}
			c.want("members --addr 1/ops", 0, node2)
		}
	})
}

func TestStoppedNodeIsRecognizedByItsCode(t *testing.T) {
	for body, want := range map[string]struct {
		text string
		code int
	}{
		`{"message":"Goodbye","code":"left"}`:                                       {"has left", 0},
		`{"message":"This node has stopped: it left the cluster","code":"stopped"}`: {"without a complete handoff", exitFailure},
		`{"message":"This node has stopped: downed","code":"stopped"}`:              {"without a complete handoff: downed", exitFailure},
	} {
		withCluster(t, 1, func(c *cluster) {
			node, stopped := c.handlers[0], false
			c.handlers[0] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if stopped {
					w.WriteHeader(http.StatusServiceUnavailable)
					_, _ = io.WriteString(w, body)
				} else if stopped = r.Method == http.MethodPut; stopped {
					_, _ = io.WriteString(w, "{}")
				} else {
					node.ServeHTTP(w, r)
				}
			})
			c.want("leave --yes "+node0, want.code, want.text)
		})
	}
}

func TestStoppedNodeSendsACode(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		c.check(c.Leave(0))
		c.Kill(1)
		for host, want := range map[string]string{"0": `it left the cluster","code":"left"`, "1": `"code":"stopped"`} {
			r, _ := http.NewRequest(http.MethodGet, "http://"+host+"/ops/cluster/overview", nil)
			response, err := c.RoundTrip(r)
			c.check(err)
			body, _ := io.ReadAll(response.Body)
			if response.Body.Close(); !strings.Contains(string(body), want) {
				t.Errorf("node %s: %s, want %s", host, body, want)
			}
		}
	})
}
