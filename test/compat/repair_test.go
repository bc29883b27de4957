//go:build acceptance

package compat

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store/sqlite"
)

// The previous release reads the states that this version has repaired and erased.
func TestAcceptanceRepairsOutlastARollback(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 80*time.Second)
	defer cancel()
	file := filepath.Join(t.TempDir(), "db")
	runPrevious := func(sums string) {
		old := exec.CommandContext(ctx, program(t, previous, "rollback"), "-serve", "-shards=1", "-store", file)
		old.Stderr = t.Output()
		in, err := old.StdinPipe()
		check(t, err)
		out, err := old.StdoutPipe()
		check(t, errors.Join(err, old.Start()))
		_, err = fmt.Fprintln(in, "count")
		check(t, err)
		if got, err := bufio.NewReader(out).ReadString('\n'); got != sums {
			t.Fatalf("the sums are %q (%v), want %q", got, err, sums)
		}
		check(t, errors.Join(in.Close(), old.Wait()))
	}
	runPrevious("0 and 0\n")

	db, err := sqlite.Open(ctx, sqlite.Config{Path: file})
	check(t, err)
	defer db.Close()
	node, err := troupe.Start(ctx, troupe.Config{Name: "served", Store: db, Log: slog.New(slog.DiscardHandler)})
	check(t, err)
	defer node.Kill()
	check(t, node.WhenUp(ctx))
	tallies, err := entity.Stored[int]("tally").Join(node, entity.Sharding{Shards: 1})
	check(t, err)
	const token = "0123456789abcdef"
	handler, err := manage.Handler(node, manage.Options{Token: token, AllowRepairs: true, OpenReads: true})
	check(t, err)
	set := func(id, want string) {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/entity/state?type=tally&id="+id, strings.NewReader(`{"seq":0,"state":40}`))
		r.Header.Set("Authorization", "Bearer "+token)
		handler.ServeHTTP(w, r)
		if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	set("2", "200")
	patch := console.Repair{Expect: console.NoSeq, Patch: &statepatch.Edit{Base: []byte("40"), State: []byte("41")}}
	if err := console.Find(node.Component, "tally").Repairer.Repair(ctx, "2", patch); err != nil {
		t.Errorf("a patch: %v", err)
	}
	set("0", "200")
	set("1", "200")
	check(t, tallies.Erase(ctx, "1"))
	check(t, node.Leave(ctx))
	runPrevious("81 and 0\n")
}
