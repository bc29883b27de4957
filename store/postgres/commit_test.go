//go:build full || acceptance

package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A slow or frozen owner must lose to a claim, whichever of them reaches the database first.
func TestClaimFencesABoundWriter(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	s, admin := opened(t, c), session(t, c)
	commit := func(seq int64) error {
		w := driver.Write{Ownership: owner, Entity: "a", After: seq - 1, Events: []driver.Record{{Seq: seq, Name: "e"}}}
		return s.Commit(ctx, driver.Batch{Writer: "w", Number: seq, Writes: []driver.Write{w}})
	}
	must(t, s.Claim(ctx, owner))
	must(t, commit(1))
	must(t, commit(2))
	execute(t, admin, `BEGIN; LOCK journal_events`)
	late := make(chan error)
	go func() { late <- commit(3) }()
	eventually(t, "the commit to wait", func() bool {
		return scalar[bool](t, admin, `SELECT EXISTS (SELECT FROM pg_locks WHERE relation = 'journal_events'::regclass AND NOT granted)`)
	})
	if oldest, err := s.OldestTransaction(ctx); err != nil || oldest.Name == "" {
		t.Errorf("OldestTransaction = %v, %v; want one", oldest, err)
	}
	newer := owner
	newer.Epoch.Term++
	must(t, s.Claim(ctx, newer))
	execute(t, admin, `ROLLBACK`)
	if err := <-late; !errors.Is(err, store.ErrStaleEpoch) {
		t.Errorf("the commit that a claim overtook = %v; want ErrStaleEpoch", err)
	}
	execute(t, admin, `DELETE FROM journal_events`)
	if got := scalar[int](t, admin, `SELECT s.position FROM shards s`); got != 2 {
		t.Errorf("earlier releases see position %d; want 2", got)
	}
}

func TestIndexBuildResumesAndBlocksNoWrite(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	s, writer, observer := opened(t, c), session(t, c), session(t, c)
	builder := s.indexBuilder()
	builder.indexes = indexesOf([]string{indexDirective + "extra ON journal_writers (written) WHERE batch > 0\n"})
	execute(t, writer, `BEGIN; INSERT INTO journal_writers VALUES ('a', 1, now())`)
	interrupted, interrupt := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- builder.buildAll(interrupted) }()
	eventually(t, "the build to start", func() bool { return scalar[bool](t, observer, `SELECT to_regclass('extra') IS NOT NULL`) })
	execute(t, observer, `INSERT INTO journal_writers VALUES ('b', 1, now())`)
	if interrupt(); <-ended == nil {
		t.Fatal("the build did not wait for an open transaction")
	}
	execute(t, writer, `COMMIT`)
	must(t, builder.buildAll(ctx))
	if !scalar[bool](t, observer, `SELECT indisvalid FROM pg_index WHERE indexrelid = 'extra'::regclass`) {
		t.Error("the index is not valid")
	}
}

func TestGuideMatchesTheMigrations(t *testing.T) {
	c := fresh(t)
	opened(t, c)
	text, err := os.ReadFile("../../docs/operations/postgresql.md")
	must(t, err)
	guide := strings.Join(strings.Fields(string(text)), " ")
	if want := fmt.Sprintf("The schema version is %d.", len(steps())); !strings.Contains(guide, want) {
		t.Errorf("the guide does not say %q", want)
	}
	_, list, _ := strings.Cut(guide, "leave these names free:")
	list, _, _ = strings.Cut(list, ".")
	var patterns []string
	for _, m := range regexp.MustCompile("`([a-z_*]+)").FindAllStringSubmatch(list, -1) {
		patterns = append(patterns, strings.ReplaceAll(m[1], "*", ".*"))
	}
	reserved := regexp.MustCompile("^(migrations|" + strings.Join(patterns, "|") + ")$")
	for _, name := range scalar[[]string](t, session(t, c), `SELECT ARRAY(
		SELECT relname::text FROM pg_class WHERE relnamespace = quote_ident(current_schema())::regnamespace AND relkind IN ('r', 'v')
		UNION SELECT proname FROM pg_proc WHERE pronamespace = quote_ident(current_schema())::regnamespace)`) {
		if !reserved.MatchString(name) {
			t.Errorf("the guide does not reserve the name %s", name)
		}
	}
}

// BenchmarkPagesUnderAnOldSnapshot reports the pages that a commit reads at first, and after 10,000
// commits while another transaction holds a snapshot.
func BenchmarkPagesUnderAnOldSnapshot(b *testing.B) {
	for _, kind := range []string{"events", "stored"} {
		b.Run(kind, func(b *testing.B) {
			c, ctx, seq := fresh(b), b.Context(), int64(0)
			s, old, observer := connect(b, c), session(b, c), session(b, c)
			must(b, s.Claim(ctx, owner))
			pages := func(commits int) float64 {
				total := func() float64 {
					s.data.conns.Reset() // a session reports its statistics when it ends
					time.Sleep(time.Second)
					return scalar[float64](b, observer, `SELECT sum(heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read)::float8
						FROM pg_statio_user_tables WHERE schemaname = current_schema()`)
				}
				before := total()
				for range commits {
					seq++
					r := driver.Record{Seq: seq, Name: "e", Data: make([]byte, 100)}
					w := driver.Write{Ownership: owner, Entity: "a", After: seq - 1, Events: []driver.Record{r}}
					if kind == "stored" {
						w.Events, w.Snapshot = nil, &driver.Snapshot{Record: r}
					}
					must(b, s.Commit(ctx, driver.Batch{Writer: "w", Number: seq, Writes: []driver.Write{w}}))
				}
				return (total() - before) / float64(commits)
			}
			for b.Loop() {
				b.ReportMetric(pages(1000), "pages-before")
				execute(b, old, `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`)
				pages(10_000)
				b.ReportMetric(pages(1000), "pages-after")
				execute(b, old, `ROLLBACK`)
			}
		})
	}
}

func TestCommitKeepsTextThatLooksLikeSyntax(t *testing.T) {
	s, ctx := opened(t, fresh(t)), t.Context()
	for _, text := range []string{`a"b""`, `\`, `a\"\\`, `(a,b)`, `)","(`, `{}`, `NULL`, ` a `, "\t\n", `'); --`, `$1`, `é世`} {
		w := stateOf(text, 1, text)
		w.Ownership.Shard = driver.Shard{Cluster: text, Type: text, ID: text}
		w.Snapshot.Name, w.Entries[0].Index = text, text
		w.Events, w.Results = []driver.Record{w.Snapshot.Record}, []driver.Result{{Key: text, TTL: time.Hour}}
		w.Mail.Outbox = []driver.Message{{Type: text, Entity: text, Key: text, Metadata: text}}
		must(t, s.Claim(ctx, w.Ownership))
		must(t, s.Commit(ctx, driver.Batch{Writer: text, Number: 1, Writes: []driver.Write{w}}))

		found, err := s.Load(ctx, w.TypeID(), []driver.Query{{Entity: text, Limit: 1, Snapshot: true, Key: text}})
		must(t, err)
		owners, err := s.KeyOwners(ctx, w.TypeID(), w.UniqueKeys())
		must(t, err)
		messages, err := s.Messages(ctx, text, driver.Position{}, 1)
		must(t, err)
		for i, got := range []string{found[0].Snapshot.Name, found[0].Result.Key, owners[0], messages[0].Type, messages[0].Metadata} {
			if got != text {
				t.Errorf("field %d = %q; want %q", i, got, text)
			}
		}
	}
}
