//go:build (full || acceptance) && unix

package main

import (
	"database/sql"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestMain(m *testing.M) {
	if os.Getenv(faulttest.NodeVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	main()
}

func TestTurnsEndUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	database := pgtest.New(t).URL()
	chatUnderFaults(t, database, database)
}

// chatUnderFaults kills the page's node in the middle of one answer and of a deletion, and restarts all
// nodes in the middle of another. The page is checked before the stored answer replaces the streamed one.
func chatUnderFaults(t *testing.T, store, database string) {
	tab := openTab(t)
	s, cluster := startCluster(t, store, database)
	b := s.signIn(tab, ann)
	began := time.Now()
	stop := s.startUsers()
	defer stop()
	s.awaitCalls("busy", 5)
	s.model.release("hold0")

	b.ask("a hold1 b hold2 c")
	b.shows("You said: a [running]")
	s.deleteBusyTenant(database, func() { cluster.Restart(syscall.SIGKILL, 0) })
	s.model.release("hold1")
	b.shows("You said: a hold1 b [running]")
	s.model.release("hold2")
	const first = "You said: a hold1 b hold2 c[succeeded]"
	b.shows(first)

	b.ask("d hold3 e hold4 f")
	b.shows(first, "You said: d [running]")
	for node := range 3 {
		cluster.Restart(syscall.SIGTERM, node)
	}
	s.model.release("hold3")
	b.shows(first, "You said: d hold3 e [running]")
	s.model.release("hold4")
	stop()
	b.shows(first, "You said: d hold3 e hold4 f[succeeded]")
	s.checkUsage(ann, 2, 14)
	s.model.checkRate(began)
	if tables := s.tablesWith(database, secret); tables != "" {
		t.Error("the deleted text is back in", tables)
	}
}

func startCluster(t *testing.T, store, database string) (*service, *faulttest.Cluster) {
	t.Setenv("AGENT_KEY", string(testKey))
	s := newService(t)
	db, err := sql.Open("pgx", database)
	s.must(err)
	t.Cleanup(func() { s.must(db.Close()) })
	db.SetMaxOpenConns(2)
	s.db = db
	cluster := faulttest.Start(t, os.Args[0], faulttest.Setup{Store: store, Placement: "coordinator"}, "-model", s.model.URL, "-sql", database)
	cluster.Probes = []string{"/openapi.json"}
	cluster.Recovered("start")
	for node := range 3 {
		address, _ := cluster.Addresses(node)
		s.urls = append(s.urls, "http://"+address)
		_, err := s.chat(ann, node+1).settled()
		s.must(err)
	}
	return s, cluster
}

// startUsers asks for more than both limits allow: eight users of one tenant have long answers, and six of
// two others short ones. stop waits for their turns, and checks their usage.
func (s *service) startUsers() (stop func()) {
	var users sync.WaitGroup
	var stopped atomic.Bool
	var accounts [14]struct {
		user          User
		turns, tokens int
	}
	for i := range accounts {
		a, question := &accounts[i], "Hello"
		a.user = User{fmt.Sprint("tenant-", i%2), fmt.Sprint("user-", i)}
		if i < 8 {
			a.user.Tenant, question = "busy", "hold0"+strings.Repeat(" word", 60)
		}
		users.Go(func() {
			for ; !stopped.Load() && !s.t.Failed(); a.turns++ {
				if err := s.chat(a.user, 1+i+a.turns/10).checkTurn(1+a.turns%10, question); err != nil {
					s.t.Errorf("%v: %v", a.user, err)
				}
				a.tokens += len(strings.Fields("You said: " + question))
			}
		})
	}
	return sync.OnceFunc(func() {
		s.model.release("hold0")
		stopped.Store(true)
		users.Wait()
		for _, a := range accounts {
			s.checkUsage(a.user, a.turns, a.tokens)
		}
	})
}

// checkTurn asks a chat's nth question, and compares its stream and its stored answer with the model's.
func (c session) checkTurn(n int, question string) error {
	number, err := client.Post[int](c.ctx, c.client, c.path+"/ask", Question{question})
	if err != nil {
		return err
	}
	streamed := ""
	for chunk, err := range client.Read[string](c.ctx, c.client, fmt.Sprint(c.path, "/turns/", number, "/tokens"), 0) {
		if err != nil {
			return err
		}
		if chunk.Reset {
			streamed = ""
		}
		streamed += chunk.Value
	}
	turn, err := c.settled()
	if err == nil && (number != n || streamed != "You said: "+question || turn.Answer != streamed) {
		return fmt.Errorf("turn %d has the number %d, streamed %q and ended as %+v", n, number, streamed, turn)
	}
	return err
}
