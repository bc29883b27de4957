package shard

import (
	"fmt"
	"slices"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A memo is the message of the tests that need no node.
type memo struct {
	Name  string
	Reply actor.Reply[int] `cbor:"-"`
}

func (m memo) MessageName() string               { return m.Name }
func (m memo) WithReply(r actor.Reply[int]) memo { m.Reply = r; return m }

var memoShell = newShell(Type[memo]{})

// memos returns a message for each ID. The one named "move" is a move.
func memos(ids ...string) (all []message) {
	for _, id := range ids {
		var m memo
		if id == "move" {
			m.Name = extension.MoveMessage
		}
		all = append(all, message{id: id, body: memoShell.box(m)})
	}
	return all
}

func idsOf(all []message) (ids []string) {
	for _, p := range all {
		ids = append(ids, p.id)
	}
	return ids
}

func wantText(t *testing.T, what string, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("%s: got %s, want %s", what, text, want)
	}
}

// ownerAt returns the nth owner of a shard.
func ownerAt(n int) *destination {
	return &destination{home: troupe.ID{Address: troupe.Address{Host: "owner", Port: 1}, UID: int64(n)}, epoch: protocol.Epoch{Term: 1, N: uint64(n)}}
}

func TestRouteKeepsItsOrderWhereverAFlushStops(t *testing.T) {
	order := []string{"move", "redelivery", "a", "b", "c", "d"}
	for at, refused := range order {
		var r route
		r.backlog.push(memos("a", "move", "b")...)
		r.buffer.push(memos("c", "d")...)
		var sent []string
		send := func(id string) bool {
			if id != refused {
				sent = append(sent, id)
			}
			return id != refused
		}
		pass := func(p *message) bool { return send(p.id) }
		redeliver := func() bool { return slices.Contains(sent, "redelivery") || send("redelivery") }
		wantText(t, "done with a full lane", r.flush(pass, redeliver), "false")
		wantText(t, "sent before "+refused, sent, fmt.Sprint(order[:at]))
		refused = ""
		wantText(t, "done", r.flush(pass, redeliver), "true")
		wantText(t, "sent", sent, fmt.Sprint(order))
	}
}

func TestRouteOpensALocalHostOnlyWhileItIsDirect(t *testing.T) {
	var r route
	h := new(host)
	state := func() []bool { return []bool{r.target != nil, r.direct.Load() != nil, h.open.Load()} }
	r.setTarget(&destination{host: h}, false)
	wantText(t, "before the flush", state(), "[true false false]")
	r.open()
	wantText(t, "open", state(), "[true true true]")
	r.pause()
	wantText(t, "paused", state(), "[true false false]")
	r.open()
	r.clear()
	wantText(t, "cleared", state(), "[false false false]")
}

func TestRouteSendsEachNoticeOfAHandoffOnce(t *testing.T) {
	var r route
	var sent []notice
	send := func(n notice) bool {
		sent = append(sent, n)
		return true
	}
	former, next := ownerAt(1), ownerAt(2)
	r.beginHandoff(former.home, former.epoch)
	wantText(t, "done with a full lane", r.sendNotice(func(notice) bool { return false }), "false")
	r.sendNotice(send)
	r.sendNotice(send)
	r.clear()
	wantText(t, "the next home follows a handoff", r.setTarget(next, true), "true")
	r.sendNotice(send)
	r.clear()
	wantText(t, "the home after a crash follows a handoff", r.setTarget(ownerAt(3), false), "false")
	r.sendNotice(send)
	wantText(t, "notices", sent, fmt.Sprint([]notice{{envelope.Marker, former.home, former.epoch}, {envelope.CarryDone, next.home, next.epoch}}))
}

func TestRouteRequestsEachHomeOnce(t *testing.T) {
	var r route
	requests := 0
	for range 2 {
		r.requestHome(func() { requests++ })
		r.requestHome(func() { requests++ })
		r.clear()
		r.setTarget(ownerAt(1), false)
		r.requestHome(func() { t.Error("a known home is requested") })
		r.clear()
	}
	wantText(t, "requests", requests, "2")
}

func TestRouteGivesUpTellsOnlyWhenTheShardIsSilent(t *testing.T) {
	var r route
	began, all := time.Unix(1000, 0), memos("tell", "ask", "kept by its sender")
	all[1].deadline, all[2].receipt = began.Add(time.Second), new(receipt)
	r.buffer.push(all...)
	for _, step := range []struct {
		after  time.Duration
		silent bool
		want   string
	}{{0, true, "[] []"}, {time.Second, true, "[ask] []"}, {time.Hour, false, "[] []"}, {time.Hour, true, "[] [tell]"}} {
		expired, overdue := r.expire(began.Add(step.after), step.silent, time.Minute)
		wantText(t, fmt.Sprint(step), fmt.Sprint(idsOf(expired), idsOf(overdue)), step.want)
	}
	wantText(t, "left", idsOf(r.takeAll()), "[kept by its sender]")
}
