//go:build acceptance

package compat

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/sqlite"
)

// A roomPair is this version and the previous release, each with a gateway, and one room.
type roomPair struct {
	t     *testing.T
	ctx   context.Context
	rooms *entity.Client[int]
	add   entity.Op[int, int, int]
	ids   map[string]troupe.ID // by version
	urls  map[string]string
}

func startRoomPair(t *testing.T, admit func(*int, entity.Ctx, visitor) error) *roomPair {
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 80*time.Second)
	t.Cleanup(cancel)
	db, err := sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(dir, "db")})
	check(t, err)
	t.Cleanup(func() { db.Close() })
	node, err := troupe.Start(ctx, troupe.Config{Name: "permits", Store: db, Log: slog.New(slog.DiscardHandler)})
	check(t, err)
	t.Cleanup(node.Kill)
	check(t, node.WhenUp(ctx))

	p, typ := &roomPair{t: t, ctx: ctx, ids: map[string]troupe.ID{current: node.ID()}}, entity.Stored[int]("room")
	added := entity.Push[int](typ, "added")
	p.add = entity.Method(typ, "add", func(sum *int, c entity.Ctx, n int) (int, error) {
		*sum += n
		added(c, n)
		return *sum, nil
	})
	sum := entity.View(typ, "sum", func(sum *int, _ entity.None) (int, error) { return *sum, nil })
	if admit != nil {
		entity.OnConnect(typ, admit)
	}
	p.rooms, err = typ.Join(node, entity.Sharding{Shards: 1, RebalanceEvery: -1})
	check(t, err)
	api := gateway.New(gateway.AllowAll)
	gateway.Socket(api, "/{id}/live", p.rooms, []entity.Operation[int]{p.add, sum, added})
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)

	released := startPermitsNode(t, previous, dir, "-rooms")
	t.Cleanup(func() {
		_ = released.cmd.Wait() // killed by the context
		if log := released.log.String(); strings.Contains(log, "unknown field") {
			t.Error(log)
		}
	})
	released.output.Scan()
	p.urls = map[string]string{current: server.URL, previous: released.output.Text()}
	p.await(func() bool { return len(node.View().Members) == 2 })
	for _, m := range node.View().Members {
		if m.ID != node.ID() {
			p.ids[previous] = m.ID
		}
	}
	return p
}

func (p *roomPair) await(ok func() bool) {
	p.t.Helper()
	for !ok() {
		check(p.t, p.ctx.Err())
		time.Sleep(50 * time.Millisecond)
	}
}

func (p *roomPair) moveTo(version string) {
	p.await(func() bool {
		_ = p.rooms.Region().Move(p.ctx, p.rooms.Region().ShardOf("a"), p.ids[version].Address) // it fails until that node has joined the type
		//lint:ignore SA1019 it is deprecated only for applications
		owner, _ := p.rooms.Locate("a")
		return owner == p.ids[version]
	})
}

// A roomSocket counts what it gets.
type roomSocket struct {
	*client.Socket
	pushed, sum, resets, retries atomic.Int64
}

func (p *roomPair) open(version string) *roomSocket {
	s := new(roomSocket)
	count := client.OnRetry(func(err error) {
		if e, _ := errors.AsType[*client.Error](err); e.Method == http.MethodGet { // of a connection, and not of a call
			s.retries.Add(1)
		}
	})
	s.Socket = client.Open(p.ctx, client.New(p.urls[version], count), "/a/live",
		client.OnPush("added", func(_ *client.Socket, n int64) { s.pushed.Add(n) }),
		client.OnView("sum", func(_ *client.Socket, n int64) { s.sum.Store(n) }),
		client.OnReset(func(*client.Socket) { s.resets.Add(1) }))
	return s
}

func (p *roomPair) call(s *roomSocket, n int) {
	p.t.Helper()
	_, err := client.Call[int](p.ctx, s.Socket, "add", n)
	check(p.t, err)
}

// wantShutOut checks that a socket neither hears of a change nor makes one.
func (p *roomPair) wantShutOut(s *roomSocket) {
	p.t.Helper()
	pushed := s.pushed.Load()
	before, err := p.add(p.ctx, p.rooms, "a", 100)
	check(p.t, err)
	ctx, cancel := context.WithTimeout(p.ctx, 2*time.Second)
	defer cancel()
	_, refusal := client.Call[int](ctx, s.Socket, "add", 1)
	after, err := p.add(p.ctx, p.rooms, "a", 0)
	check(p.t, err)
	heard := s.pushed.Load()-pushed >= 100 || s.sum.Load() >= int64(before)
	if refusal == nil || after != before || heard {
		p.t.Errorf("the call gave %v, the sum went from %d to %d, and the socket has heard: %v", refusal, before, after, heard)
	}
}

func TestAcceptanceAdmissionFailsClosedBesideThePreviousRelease(t *testing.T) {
	t.Parallel()
	var admissions atomic.Int64
	p := startRoomPair(t, func(*int, entity.Ctx, visitor) error {
		admissions.Add(1)
		return nil
	})
	p.moveTo(current)
	upgraded, old := p.open(current), p.open(previous)
	p.call(upgraded, 1)
	p.wantShutOut(old)
	p.await(func() bool { return upgraded.pushed.Load() == 101 })

	p.moveTo(previous)
	p.call(old, 1)
	late := p.open(current)
	p.wantShutOut(upgraded)
	p.wantShutOut(late)

	retries := old.retries.Load()
	p.moveTo(current)
	p.await(func() bool { return old.retries.Load() > retries })
	p.wantShutOut(old)
	p.call(upgraded, 1)
	p.call(late, 1)
	if admissions.Load() < 3 || upgraded.retries.Load() > 0 {
		t.Errorf("%d admissions and %d reconnections, want 3 and none", admissions.Load(), upgraded.retries.Load())
	}
}

func TestAcceptanceSocketsWithoutAdmissionWorkAcrossReleases(t *testing.T) {
	t.Parallel()
	p := startRoomPair(t, nil)
	p.moveTo(current)
	upgraded, old := p.open(current), p.open(previous)
	p.call(upgraded, 0)
	p.call(old, 0)
	for _, version := range []string{previous, current, previous} {
		p.moveTo(version)
		p.call(upgraded, 1)
		p.call(old, 1)
	}
	p.await(func() bool { return old.pushed.Load() == 6 })
	p.call(upgraded, -10) // fails the view of the previous release's program
	got := fmt.Sprint(errors.Is(upgraded.Wait(), entity.Error("negative")), upgraded.pushed.Load(), upgraded.resets.Load(), old.resets.Load())
	if want := "true -4 1 1"; got != want {
		t.Errorf("the refusal, the pushes and the resets: got %s, want %s", got, want)
	}
}

// callRoomScript makes ten concurrent calls with the module of one gateway on a socket of another.
// It then has the module test its connection, and makes one more call.
const callRoomScript = `
	import assert from "node:assert/strict";
	const source = await (await fetch(process.argv[1] + "/troupe.mjs")).text();
	const { connect } = await import("data:text/javascript," + encodeURIComponent(source));
	let online;
	globalThis.addEventListener = (_, f) => (online = f);
	const room = connect(process.argv[2] + "/a/live");
	const pushed = new Promise(resolve => room.onPush("added", resolve));
	const sums = await Promise.all(Array.from({ length: 10 }, () => room.call("add", 1)));
	assert.deepEqual(sums, sums.map((_, i) => sums[0] + i));
	await pushed;
	await new Promise(resolve => room.onView("sum", sum => sum === sums[9] && resolve()));
	online();
	assert.equal(await room.call("sum"), sums[9]);
	room.close();`

func TestAcceptanceSocketClientsWorkWithTheOtherRelease(t *testing.T) {
	t.Parallel()
	p := startRoomPair(t, nil)
	p.moveTo(previous)
	for clients, server := range map[string]string{previous: current, current: previous} {
		for _, command := range [][]string{
			{program(t, clients, "permits"), "-dial", p.urls[server]},
			{tier.Program(t, "node"), "--experimental-websocket", "--input-type=module", "-e", callRoomScript, p.urls[clients], p.urls[server]},
		} {
			out, err := exec.CommandContext(p.ctx, command[0], command[1:]...).CombinedOutput()
			if err != nil {
				t.Fatalf("%s of %s with a gateway of %s: %v\n%.2000s", command[0], clients, server, err, out)
			}
		}
	}
	sum, err := p.add(p.ctx, p.rooms, "a", 0)
	if sum != 40 {
		t.Errorf("the sum is %d (%v), want 40", sum, err)
	}
}
