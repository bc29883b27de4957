//go:build unix

package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// Under keyed traffic, a node starts on a restored dump: first as it is, and then prepared as
// docs/operations/staging.md says. Production must end with exactly the payments that it has acknowledged.
func TestNodeOnARestoredDumpLosesNothing(t *testing.T) {
	tier.Need(t, tier.Faults)
	for _, name := range []string{"postgres/coordinator", "postgres/ring", "sqlite/ring"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kind, placement, _ := strings.Cut(name, "/")
			url, runners := "sqlite:"+filepath.Join(t.TempDir(), "db"), "runners"
			if kind == "postgres" {
				url, runners = pgtest.New(t).URL(), "troupe.runners"
			}
			b := newBank(t, faulttest.Setup{Store: url, Placement: placement})
			b.run(func() {
				b.awaitPayments()
				b.wantRefused(b.StartOutsider(os.Args[0], b.copyDatabase(url, "mistake")), "uses another database")
				staging := b.copyDatabase(url, "staging")
				b.execute(staging, "DELETE FROM "+runners)
				node := b.StartOutsider(os.Args[0], staging)
				for _, account := range b.Probes {
					b.Eventually(func() error { return depositAt(node, account) })
				}
			}, "deposit", "withdraw", "transfer", "pay")
			for id := range b.balance {
				b.checkStatement(id)
			}
		})
	}
}

// awaitPayments waits until every account has some, so that a copy has an owner for each.
func (b *bank) awaitPayments() {
	for id := range b.events {
		b.Eventually(func() error {
			if n := b.events[id].Load(); n < 5 {
				return fmt.Errorf("account %d has had only %d payments", id, n)
			}
			return nil
		})
	}
}

// copyDatabase restores a backup of the running database under another name, and returns its URL.
func (b *bank) copyDatabase(url, name string) string {
	file := filepath.Join(b.t.TempDir(), name)
	if strings.HasPrefix(url, "sqlite:") {
		b.execute(url, "VACUUM INTO '"+file+"'")
		return "sqlite:" + file
	}
	b.execute(url, "CREATE DATABASE "+name)
	target := strings.Replace(url, "/postgres?", "/"+name+"?", 1)
	for _, args := range [][]string{{"pg_dump", "-Fc", "-f", file, url}, {"pg_restore", "--no-owner", "-d", target, file}} {
		out, err := exec.CommandContext(b.t.Context(), tier.Program(b.t, args[0]), args[1:]...).CombinedOutput()
		if err != nil {
			b.t.Errorf("%v: %v: %s", args, err, out)
		}
	}
	return target
}

func (b *bank) execute(url, statement string) {
	kind, _, _ := strings.Cut(url, ":")
	db, err := drivers.Stores[kind].OpenSQL(url)
	if err == nil {
		defer db.Close()
		_, err = db.ExecContext(b.t.Context(), statement)
	}
	if err != nil {
		b.t.Errorf("%s: %v", statement, err)
	}
}

// wantRefused sends deposits to a node until it exits. It must acknowledge none, and log the cause.
func (b *bank) wantRefused(node *faulttest.Outsider, cause string) {
	for i := 0; !b.t.Failed(); i++ {
		select {
		case <-node.Exited:
			if !strings.Contains(string(node.Log), cause) {
				b.t.Errorf("the log of the node on the copy lacks %q:\n%s", cause, node.Log)
			}
			return
		case <-time.After(50 * time.Millisecond):
		}
		if err := depositAt(node, b.Probes[i%len(b.Probes)]); err == nil {
			b.t.Error("the node on the copy has acknowledged a deposit")
		}
	}
}

// depositAt makes a deposit that production must never see.
func depositAt(node *faulttest.Outsider, account string) error {
	client := http.Client{Timeout: time.Second}
	response, err := client.Post("http://"+node.API+account+"/deposit", "application/json", strings.NewReader(`{"amount":1000000}`))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("a deposit to %s on the copy: %s", account, response.Status)
	}
	return nil
}
