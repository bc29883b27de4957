package main

import (
	"strconv"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/bench/driver"
	"github.com/troupe-go/troupe/bench/work"
)

// serveCounters is one of two processes that have half of the plain actors each.
func serveCounters(seeds []string) (string, error) {
	n, err := startNode(nil, seeds...)
	if err != nil {
		return "", err
	}
	protocol := newProtocol()
	for i := range work.IDs / 2 {
		name := strconv.Itoa(i)
		ref, err := actor.Spawn(n, name, hitCounter)
		if err != nil {
			return "", err
		}
		if err := troupe.Serve(n, name, ref, protocol); err != nil {
			return "", err
		}
	}
	return n.ID().Address.String(), nil
}

// remoteAskSpread has the processes and the recipients of shardedAsk, and no shards: it
// tells what sharding costs apart from what a third process does.
func remoteAskSpread(r *driver.Run) error {
	n, err := thirdOf(r, "counters")
	if err != nil {
		return err
	}
	protocol := newProtocol()
	var refs []actor.Ref[hit]
	for _, m := range n.View().Members {
		if m.ID == n.ID() {
			continue
		}
		for i := range work.IDs / 2 {
			refs = append(refs, troupe.Remote(n, m.ID, strconv.Itoa(i), protocol))
		}
	}
	return askAtRandom(r, refs)
}
