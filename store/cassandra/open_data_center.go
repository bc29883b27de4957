package cassandra

import (
	"context"
	"errors"
	"fmt"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	announceEvery    = 2 * time.Second
	announcementLife = 10 * time.Second

	dataCentersKind = "data centers" // of the guard's partition

	allDataCenters = "" // in place of a name, for QUORUM and SERIAL
)

// A dataCenterGuard keeps the stores of a keyspace that spans data centers on one kind of quorum. Quorums of two
// data centers do not overlap, and neither do a local and a global one, so each side would win every transaction.
//
// Each store keeps an expiring row for its choice alive. Those are plain writes, because a global transaction
// would need the data center that the nodes are moving away from.
type dataCenterGuard struct {
	db   *database
	name string
}

// An announcement is the row for one choice.
type announcement struct {
	name    string
	since   int64 // when the stores with this choice began, by the clock of the first
	written int64
}

func newDataCenterGuard(ctx context.Context, db *database) (g dataCenterGuard, err error) {
	g.db = db
	if db.Quorum == gocql.LocalQuorum {
		err = db.Session.Query(`SELECT data_center FROM system.local WHERE key = 'local'`).ScanContext(ctx, &g.name)
	}
	return g, err
}

func (g dataCenterGuard) partition() partition {
	return g.db.partition(dataCentersKind, driver.TypeID{}, "")
}

// needed reports whether the keyspace has replicas in several data centers.
func (g dataCenterGuard) needed(ctx context.Context) (bool, error) {
	k, err := readKeyspace(ctx, g.db)
	if names := k.dataCenters(); err != nil || names != nil {
		return len(names) > 1, err
	}
	names := map[string]bool{}
	for _, from := range []string{"system.local", "system.peers"} {
		it := g.db.Session.Query(`SELECT data_center FROM ` + from).IterContext(ctx)
		for name := ""; it.Scan(&name); {
			names[name] = true
		}
		if err := it.Close(); err != nil {
			return false, err
		}
	}
	return len(names) > 1, nil
}

// enter waits until the rows of other choices have expired. It fails if one of them is renewed.
func (g dataCenterGuard) enter(ctx context.Context) error {
	needed, err := g.needed(ctx)
	if !needed || err != nil {
		return err
	}
	own, first, err := g.read(ctx, gocql.EachQuorum)
	other := first
	for err == nil && other != nil && *other == *first {
		wake.Sleep(ctx, announceEvery/8)
		own, other, err = g.read(ctx, gocql.EachQuorum)
	}
	if err == nil && other == nil { // of two stores that announce at once, at least one sees the other
		err = g.announce(ctx, own)
	}
	if err == nil && other == nil {
		_, other, err = g.read(ctx, gocql.EachQuorum)
	}
	switch {
	case other != nil:
		return g.conflict(other)
	case first != nil && err != nil:
		return errors.Join(g.conflict(first), err)
	}
	return err
}

// run renews the row. If two choices meet, as after a pause or a partition, the stores of the later one stop.
func (g dataCenterGuard) run(ctx context.Context) {
	for wake.Sleep(ctx, announceEvery); ctx.Err() == nil && g.db.Refusal.Load() == nil; wake.Sleep(ctx, announceEvery) {
		_ = g.renew(ctx) // the next one tries again
	}
}

func (g dataCenterGuard) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, announceEvery)
	defer cancel()
	needed, err := g.needed(ctx)
	if !needed || err != nil {
		return err
	}
	own, other, err := g.read(ctx, g.db.Quorum)
	if err != nil {
		return err
	}
	if other != nil && (own == nil || own.since >= other.since) {
		g.db.Refusal.Store(new(g.conflict(other)))
		return nil
	}
	return g.announce(ctx, own)
}

// read returns the rows of this store's choice and of the oldest other one. If a data center does not answer, it
// reads the store's own quorum.
func (g dataCenterGuard) read(ctx context.Context, level gocql.Consistency) (own, other *announcement, err error) {
	it := g.db.Session.Query(`SELECT key, checksum, WRITETIME(checksum) FROM `+g.db.Records+cql.InPartition+` AND part = 'choice'`, g.partition().Args()...).
		Consistency(level).IterContext(ctx)
	for a := (announcement{}); it.Scan(&a.name, &a.since, &a.written); {
		if a.name == g.name {
			own = new(a)
		} else if other == nil || a.since < other.since {
			other = new(a)
		}
	}
	err = it.Close()
	if err != nil && level != g.db.Quorum {
		return g.read(ctx, g.db.Quorum)
	}
	return own, other, err
}

// announce uses the server's timestamp, so that a node whose clock is ahead does not hide later renewals.
func (g dataCenterGuard) announce(ctx context.Context, own *announcement) error {
	since := time.Now().UnixMicro()
	if own != nil {
		since = own.since
	}
	return g.db.Session.Query(`INSERT INTO `+g.db.Records+` (kind, cluster, type, id, part, key, seq, checksum) VALUES (?,?,?,?,'choice',?,0,?) USING TTL ?`,
		g.partition().Args(g.name, since, cql.Seconds(announcementLife))...).DefaultTimestamp(false).ExecContext(ctx)
}

func (g dataCenterGuard) conflict(other *announcement) error {
	describe := func(name string) string {
		if name == allDataCenters {
			return "no dc="
		}
		return "dc=" + name
	}
	return fmt.Errorf("%w: this URL has %s while a running node has %s, which would void fencing: use the same on all nodes, or stop the others first",
		store.ErrBadArgument, describe(g.name), describe(other.name))
}
