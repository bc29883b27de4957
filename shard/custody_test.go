package shard

import (
	"strings"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/transfer"
)

var leaver = troupe.ID{Address: troupe.Address{Host: "leaver", Port: 1}, UID: 99}

func (g *rig) hold(id string, after, number uint64) bool {
	e := envelope.Header{Kind: envelope.Message, Flags: envelope.FlagKept, After: after, Number: number, ID: id}
	frame := e.Append(nil)
	defer clear(frame) // a link reuses its buffer
	return g.custody.hold(leaver, e, frame, g.now)
}

func TestCustodyHoldsEachMessageOnceAndInOrder(t *testing.T) {
	g := newRig(t)
	accepted := []bool{g.hold("b", 3, 5), g.hold("a", 0, 3), g.hold("a", 0, 3), g.hold("b", 3, 5)}
	wantText(t, "accepted", accepted, "[false true true true]")
	g.budget.Force("c", 1<<20)
	wantText(t, "accepted without capacity", g.hold("c", 5, 6), "false")
	g.budget.Give("c", 1<<20)
	g.custody.poll(nil, g.now)
	g.custody.poll(ownerAt(1), g.now)
	g.want("3-5?", 2)
}

func TestCustodyRedeliversWhatTheOwnerLacks(t *testing.T) {
	g := newRig(t)
	g.hold("a", 0, 1)
	g.hold("b", 1, 2)
	g.hold("c", 2, 3)
	g.custody.receive(leaver, handled(2, 2), nil, g.now)
	g.custody.receive(leaver, lacks(1, 1), ownerAt(2), g.now) // from a former owner
	g.custody.receive(leaver, lacks(2, 3), ownerAt(2), g.now)
	g.want("c:1-3*", 2)
	g.custody.receive(leaver, handled(1, 3), ownerAt(2), g.now)
	g.custody.poll(ownerAt(2), g.now.Add(-time.Second))
	wantText(t, "empty while the transfer may go on", g.custody.empty(), "false")
	g.custody.poll(ownerAt(2), g.now)
	wantText(t, "empty later", g.custody.empty(), "true")
	g.want("", 0)
}

func TestCustodyDropsAPoisonMessage(t *testing.T) {
	g := newRig(t)
	g.hold("a", 0, 1)
	for owner := 1; owner <= maxOwners; owner++ {
		g.custody.receive(leaver, lacks(owner, 1), ownerAt(owner), g.now)
	}
	g.want("a:0-1*"+strings.Repeat(" a:0-1*", maxOwners-2), 0, "a "+string(DropPoison))
}

func TestCustodyDoesNotCountLostLeases(t *testing.T) {
	g := newRig(t)
	g.healthy = true
	g.hold("a", 0, 1)
	for owner := 1; owner <= 3*maxOwners; owner++ {
		g.custody.receive(leaver, lacks(owner, 1), ownerAt(owner), g.now)
	}
	g.want("a:0-1*"+strings.Repeat(" a:0-1*", 3*maxOwners-1), 1)
}

func TestCustodyReportsALossUnlessOthersHaveCopies(t *testing.T) {
	g := newRig(t)
	g.hold("a", 0, 1)
	g.custody.expire(g.now)
	g.want("", 1)
	g.custody.expire(g.now.Add(time.Second))
	g.want("", 0, "a "+string(DropUnconfirmed))
	g.hold("b", 1, 2)
	copies := transfer.New(g)
	commit := g.custody.entrust(copies)
	commit()
	g.custody.abandon()
	wantText(t, "copies", copies.Len(), "1")
	g.want("", 0)
}
