package builds

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

// A storedLedger is a ledger together with what a compare-and-swap of it needs.
type storedLedger struct {
	*ledger
	typ      string
	revision store.Revision
	isNew    bool // the store has none that can be read
	isFirst  bool // the cluster has no recorded build either
}

func ledgerKey(typ string) string { return "ledger/" + typ }

// readLedger seeds a missing or damaged ledger from the recorded builds.
func (r *Recorder) readLedger(ctx context.Context, typ string) (storedLedger, error) {
	s := Store{limitedStore{r.store.DB}, r.store.Cluster}
	e, err := s.DB.Get(ctx, s.tenure().Shard, ledgerKey(typ))
	if err != nil {
		return storedLedger{}, err
	}
	accepted, _, err := s.acceptances(ctx)
	if err != nil {
		return storedLedger{}, err
	}
	l := storedLedger{ledger: decodeLedger(e.Value), typ: typ, revision: e.Revision}
	if l.isNew = l.ledger == nil; l.isNew {
		l.ledger = new(ledger)
	}
	l.accepted = acceptances{accepted, *r.records.given.Load()}
	if !l.isNew {
		return l, nil
	}
	if e.Exists() { // its beginning is unknown, so no stored work counts as older
		r.damaged.Do(func() {
			r.node.Log().Warn("a damaged ledger is rebuilt from the recorded builds", slog.String("type", typ))
		})
	} else {
		l.Since = time.Now().UTC().Truncate(time.Millisecond) // the precision of a task's ID
	}
	read := r.records.newerThan(ctx, joinsShareFor)
	if read.err != nil {
		read = r.records.newerThan(ctx, 0)
	}
	if read.err != nil {
		return storedLedger{}, read.err
	}
	l.seed(read.history.hostsOf(typ))
	l.isFirst = len(read.history.Entries) == 0
	return l, nil
}

// decodeLedger returns nil if a record is missing or damaged.
func decodeLedger(record []byte) (l *ledger) {
	if unpack(record, &l) != nil || l == nil {
		return nil
	}
	if slices.ContainsFunc(l.Bindings, func(b binding) bool { return b.Age < 0 }) {
		return nil
	}
	return l
}

func (l *ledger) encode() []byte {
	data, _ := json.Marshal(l) // it has only strings, numbers, lists, maps and present times
	return data
}

// differsFrom reports whether the ledger has changed since an earlier result of encode.
func (l *ledger) differsFrom(encoded []byte) bool { return !bytes.Equal(l.encode(), encoded) }

// writeLedger returns store.ErrConflict if another node has changed the ledger since it was read.
func (s Store) writeLedger(ctx context.Context, l storedLedger) error {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	return s.put(ctx, ledgerKey(l.typ), l.revision, l.encode())
}
