package work

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	departuresKey = "departures"
	maxDepartures = 64
)

// departures records the nodes that left before their runs could say that they were interrupted, as
// the last node of a cluster does. It tells those runs from ones that ended with a crash. The record
// is a JSON list of the latest UIDs.
type departures struct {
	db     driver.State
	tenure driver.Ownership // shared by all nodes

	// lock guards known, and is held during a read so that callers share it. It is a channel because
	// a wait for a mutex would stop the virtual time of an application's test.
	lock  chan struct{}
	known map[int64]bool
}

func newDepartures(n Node, typ string) *departures {
	shard := driver.Shard{Cluster: n.Name(), Type: "troupe.work", ID: typ}
	return &departures{
		db: n.Store(), tenure: driver.Ownership{Shard: shard, Epoch: driver.Epoch{Term: 1}},
		lock: make(chan struct{}, 1), known: map[int64]bool{},
	}
}

func (d *departures) read(ctx context.Context) (uids []int64, at store.Revision, err error) {
	e, err := d.db.Get(ctx, d.tenure.Shard, departuresKey)
	if err == nil && e.Exists() && json.Unmarshal(e.Value, &uids) != nil {
		uids = nil
	}
	return uids, e.Revision, err
}

func (d *departures) add(ctx context.Context, uid int64) error {
	for {
		uids, at, err := d.read(ctx)
		if err == nil {
			data, _ := json.Marshal(append(uids[max(0, len(uids)-maxDepartures+1):], uid)) // it has only numbers
			_, err = d.db.Put(ctx, d.tenure, departuresKey, at, data)
		}
		if !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
}

// has reads the store once for each node, which must have ended. If that fails, it reports false.
func (d *departures) has(ctx context.Context, uid int64) bool {
	d.lock <- struct{}{}
	defer func() { <-d.lock }()
	if left, ok := d.known[uid]; ok {
		return left
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	uids, _, _ := d.read(ctx)
	if len(d.known) >= maxDepartures {
		clear(d.known)
	}
	d.known[uid] = slices.Contains(uids, uid)
	return d.known[uid]
}
