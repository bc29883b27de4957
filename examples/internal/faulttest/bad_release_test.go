//go:build (full || acceptance) && unix

package faulttest_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	_ "github.com/troupe-go/troupe/store/postgres"
)

var badFor = flag.Duration("bad-release", 3*time.Second, "how long all nodes run the bad release; over a minute outlasts the default attempts")

const badProgram = "bad-release"

func TestMain(m *testing.M) {
	if os.Getenv(faulttest.NodeVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	_ = os.Unsetenv("TROUPE_TESTS") // package app would refuse it as an unknown setting
	app.Main(app.Service{Name: "books", Start: serveBooks})
}

// A book has the numbers of the payments that it has accepted, and of those whose messages it has then handled.
type book struct{ Accepted, Booked []int }

// serveBooks has two types. In the bad release, the messages of one panic and those of the other fail temporarily.
func serveBooks(_ context.Context, n *app.Node) (http.Handler, error) {
	api, bad := gateway.New(gateway.AllowAll), filepath.Base(os.Args[0]) == badProgram
	for name, options := range map[string][]entity.Option{"panics": {entity.RetryFor(entity.Forever)}, "fails": nil} {
		typ := entity.Stored[book](name, options...)
		enter := entity.Method(typ, "enter", func(b *book, _ entity.Ctx, payment int) (int, error) {
			b.Booked = append(b.Booked, payment)
			if bad && name == "panics" {
				panic("bug")
			} else if bad {
				return 0, entity.ErrTemporary
			}
			return payment, nil
		})
		pay := entity.Method(typ, "pay", func(b *book, c entity.Ctx, payment int) (int, error) {
			b.Accepted = append(b.Accepted, payment)
			return payment, enter.SendDurable(c, typ, c.ID(), payment)
		})
		read := entity.View(typ, "read", func(b *book, _ entity.None) (book, error) { return *b, nil })
		books, err := typ.Join(n.Node, n.Sharding)
		if err != nil {
			return nil, err
		}
		gateway.Post(api, "/"+name+"/{id}", books, pay)
		gateway.Get(api, "/"+name+"/{id}", books, read)
	}
	return api, nil
}

func bookPath(i int) string { return fmt.Sprint([]string{"/panics/", "/fails/"}[i%2], i) }

// payUntil makes each payment twice with its key, and returns those that were acknowledged.
func payUntil(t *testing.T, c *faulttest.Cluster, path string, stop *atomic.Bool) (paid []int) {
	for n := 0; !stop.Load() && !t.Failed(); n++ {
		for range 2 {
			if status := c.Request(path, fmt.Sprint(n), fmt.Sprint(n), new(any)); status != http.StatusOK {
				t.Errorf("payment %d to %s: status %d", n, path, status)
			}
		}
		paid = append(paid, n)
		time.Sleep(500 * time.Millisecond)
	}
	return paid
}

func TestABadReleaseIsRolledBackWithoutLoss(t *testing.T) {
	tier.Need(t, tier.Faults)
	good, err := os.Executable()
	bad := filepath.Join(t.TempDir(), badProgram)
	if err == nil {
		err = os.Symlink(good, bad)
	}
	if err != nil {
		t.Fatal(err)
	}
	c := faulttest.Start(t, good, faulttest.Setup{Store: pgtest.New(t).URL(), Placement: "coordinator"})
	c.Probes = []string{bookPath(0), bookPath(1)}
	c.Recovered("the start")
	if t.Failed() {
		return
	}
	var paid [20][]int
	var stop atomic.Bool
	var clients sync.WaitGroup
	for i := range paid {
		clients.Go(func() { paid[i] = payUntil(t, c, bookPath(i), &stop) })
	}
	for node := range 3 {
		c.Replace(node, bad, syscall.SIGTERM)
	}
	time.Sleep(*badFor)
	waiting, total := 0, 0
	for i := range paid {
		var b book
		c.Request(bookPath(i), "", "", &b)
		waiting += len(b.Accepted) - len(b.Booked)
	}
	for node := range 3 {
		c.Replace(node, good, syscall.SIGTERM)
	}
	stop.Store(true)
	clients.Wait()
	c.Restart(syscall.SIGKILL, 0, 1, 2) // so that the books come from the database
	for i, want := range paid {
		total += len(want)
		c.Eventually(func() error {
			var got book
			c.Request(bookPath(i), "", "", &got)
			if fmt.Sprint(got) != fmt.Sprint(book{want, want}) {
				return fmt.Errorf("%s has %v, want %d payments in order", bookPath(i), got, len(want))
			}
			return nil
		})
	}
	t.Logf("%d payments, of which %d were waiting at the rollback", total, waiting)
	if waiting < len(paid) {
		t.Error("the bad release has held too few messages up")
	}
}
