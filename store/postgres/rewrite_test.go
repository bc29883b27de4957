//go:build full || acceptance

package postgres

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// The ALTER TABLE in this test does what the last step of pg_repack does: under an exclusive lock, it replaces a table's
// rows with copies that older snapshots cannot see.
func TestReadsThatWaitForARewriteSeeAllRows(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	s, admin := opened(t, c), session(t, c)
	state, event := stateOf("s7", 1, "k"), eventOf("e7", 1)
	state.Results = []driver.Result{{Key: "key:paid", Data: []byte("receipt"), TTL: time.Hour}}
	ring, tenure := state.TypeID(), state.Ownership
	id := driver.ProjectionID{Cluster: ring.Cluster, Name: "p"}
	must(t, s.Claim(ctx, tenure))
	must(t, s.Commit(ctx, driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{state, event}}))
	_, err := s.Put(ctx, tenure, "status", 0, []byte("ready"))
	must(t, err)
	must(t, s.Enqueue(ctx, driver.MessageBatch{
		TypeID: ring, Writer: "m", Number: 1, Limit: driver.Backlog{Messages: 9, Bytes: 999},
		Messages: []driver.Message{{Type: ring.Type, Entity: "e7", Data: []byte("m")}},
	}))
	must(t, s.RegisterProjection(ctx, driver.Projection{ProjectionID: id, Type: ring.Type, Workers: 1}))
	must(t, s.SaveOffsets(ctx, driver.Checkpoint{ProjectionID: id, Generation: 1, Worker: tenure, Offsets: []driver.Offset{{Shard: "7", Position: 1}}}))
	execute(t, admin, fmt.Sprintf(`INSERT INTO journal_floors (cluster, type, seq) VALUES ('%s', '%s', 5)`, ring.Cluster, ring.Type))

	show := func(v any, err error) string {
		text, unencodable := json.Marshal(v)
		if err != nil || unencodable != nil {
			t.Error(err, unencodable)
		}
		return string(text)
	}
	load := func(q driver.Query) func() string {
		q.Limit = 10
		return func() string { return show(s.Load(ctx, ring, []driver.Query{q})) }
	}
	find := func(reverse bool) func() string {
		return func() string {
			with := &driver.KeyRead{Shard: tenure.Shard, Key: "status"}
			rows, err := s.IndexRows(ctx, ring, driver.IndexRange{Index: "unique", From: "a", To: "z", Limit: 10, Reverse: reverse, With: with})
			return show([]any{rows, with.Entry}, err)
		}
	}
	for _, tt := range []struct {
		name, table string
		read        func() string
	}{
		{"result", "journal_results", func() string {
			return show(s.Results(ctx, ring, []driver.ResultQuery{{Entity: "s7", Key: "key:paid"}}))
		}},
		{"listed keys", "journal_results", load(driver.Query{Entity: "s7", Snapshot: true, Key: "key:other", ListKeys: 10})},
		{"snapshot", "journal_snapshots", load(driver.Query{Entity: "s7", Snapshot: true})},
		{"events", "journal_events", load(driver.Query{Entity: "e7", Snapshot: true})},
		{"later page", "journal_events", load(driver.Query{Entity: "e7"})},
		{"head of a later page", "journal_snapshots", load(driver.Query{Entity: "s7"})},
		{"floor", "journal_floors", load(driver.Query{Entity: "new", Snapshot: true})},
		{"ascending index", "journal_index_entries", find(false)},
		{"descending index", "journal_index_entries", find(true)},
		{"key of a shard", "state", find(false)},
		{"shard", "shards", find(false)},
		{"inbox", "inbox_messages", func() string { return show(s.Receive(ctx, ring, []string{"e7"}, 1)) }},
		{"offsets", "projection_offsets", func() string { return show(s.Offsets(ctx, id)) }},
		{"projections", "projection_offsets", func() string { return show(s.ListProjections(ctx, ring.Cluster)) }},
		{"events of a projection", "journal_events", func() string { return show(s.ReadEvents(ctx, ring, []driver.Offset{{Shard: "7"}}, 10)) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			want, answer := tt.read(), make(chan string, 1)
			execute(t, admin, `BEGIN`, `ALTER TABLE `+tt.table+` ADD filler float DEFAULT random()`, `ALTER TABLE `+tt.table+` DROP filler`)
			go func() { answer <- tt.read() }()
			eventually(t, "the read to wait", func() bool {
				return scalar[bool](t, admin, `SELECT EXISTS (SELECT FROM pg_locks WHERE relation = '`+tt.table+`'::regclass AND NOT granted)`)
			})
			execute(t, admin, `COMMIT`)
			if got := <-answer; got != want {
				t.Errorf("after a rewrite of %s, the read returns\n%s, want\n%s", tt.table, got, want)
			}
		})
	}
}

func TestCallersOfStableFunctionsAreKnown(t *testing.T) {
	c := fresh(t)
	opened(t, c)
	got := scalar[string](t, session(t, c), `SELECT string_agg(proname, ' ' ORDER BY proname) FROM pg_proc
		WHERE pronamespace = quote_ident(current_schema())::regnamespace AND provolatile <> 'v' AND prosrc ~* '\mFROM\M'`)
	if want := "journal_progress journal_read_locked position"; got != want {
		t.Errorf("the functions that read with their caller's snapshot are %q, want %q; migration 26 says what their callers must do", got, want)
	}
}
