package postgres

import (
	"hash/crc32"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/store/driver"
)

// An indexLock is the number of an advisory lock.
type indexLock int32

func lockOf(cluster, typ, index string) indexLock {
	return indexLock(crc32.ChecksumIEEE([]byte(cluster+"\x00"+typ+"\x00"+index)) >> 1)
}

// indexLocks says of each lock whether a request needs it exclusively.
type indexLocks map[indexLock]bool

func (all *indexLocks) add(lock indexLock, exclusive bool) {
	if *all == nil {
		*all = indexLocks{}
	}
	(*all)[lock] = (*all)[lock] || exclusive
}

// argument returns journal_request.indexes.
func (all *indexLocks) argument() any {
	if *all == nil {
		return null{}
	}
	var list column
	for _, lock := range slices.Sorted(maps.Keys(*all)) {
		if exclusive := (*all)[lock]; exclusive {
			lock = ^lock
		}
		list.int(int64(lock))
	}
	return list
}

// shardLocks has the shards that a request locks first. It locks each once, because two requests that both raised
// a shared lock would deadlock.
type shardLocks struct {
	places   map[driver.Ownership]int // in list, from 1
	list     []shardLock
	expected int // about how many there will be
}

type shardLock struct {
	tenure    driver.Ownership
	exclusive bool
	events    int64
}

// add returns the shard and the position for a write's events; see journal_typed_event.
func (all *shardLocks) add(t driver.Ownership, exclusive bool, events int) (shard, position int64) {
	if all.places == nil {
		all.places, all.list = make(map[driver.Ownership]int, all.expected), make([]shardLock, 0, all.expected)
	}
	place := all.places[t]
	if place == 0 {
		all.list = append(all.list, shardLock{tenure: t})
		place, all.places[t] = len(all.list), len(all.list)
	}
	lock := &all.list[place-1]
	lock.exclusive = lock.exclusive || exclusive
	lock.events += int64(events)
	return -int64(place), lock.events - int64(events)
}

func (all *shardLocks) anyExclusive() bool {
	return slices.ContainsFunc(all.list, func(lock shardLock) bool { return lock.exclusive })
}

func (all *shardLocks) rows() (list rows) {
	for _, lock := range all.list {
		list.row().tenure(lock.tenure).bool(lock.exclusive).null()
	}
	return list
}
