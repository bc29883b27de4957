//go:build full || acceptance

package swarm

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store/driver"
)

// interrupt pauses while requests are in progress.
func (l *lifetime) interrupt(d time.Duration, meanwhile func()) {
	l.startClients(6, 20*time.Millisecond)
	time.Sleep(l.upTo(40 * time.Millisecond))
	l.pause(d, meanwhile)
}

// pause stops all nodes for at least d, which costs no CPU time. They return at different times, with the latest
// release. meanwhile may be nil.
func (l *lifetime) pause(d time.Duration, meanwhile func()) {
	const stopWithin = 2 * time.Minute
	l.eventf("", "PAUSE of %v", d)
	l.count("pauses")
	l.calm.Store(false)
	end := time.Now().Add(stopWithin + d)
	for i := range l.nodes {
		back := end.Add(l.upTo(pick(l.random, time.Second, time.Second, 5*time.Second)))
		l.locked(func() { l.until[fmt.Sprint("down ", i)] = back })
	}
	l.stopOutsider()
	for range stopWithin / time.Second { // a supervisor may be starting a node
		for i := range l.nodes {
			l.kill(l.cluster.App(i).process)
		}
		time.Sleep(time.Second)
	}
	l.clients.Wait()
	if meanwhile != nil {
		synctest.Wait()
		meanwhile()
	}
	time.Sleep(time.Until(end))
	if !l.oneIn(4) { // as a node does that is back a minute before the others
		_, _ = l.db.ExpireResults(l.ctx, driver.MaxPage)
	}
	l.await(settleTimeout, 250*time.Millisecond, l.allUp)
	l.startOutsider()
}

// backUpOrRestore takes a backup, or goes back to it. The bank and the read model do not go back.
func (l *lifetime) backUpOrRestore() {
	if l.backup == nil {
		l.eventf("", "BACKUP")
		l.locked(func() {
			l.backup = &backup{l.db.Memory, l.expected}
			for _, o := range l.orders {
				o.reachedAtBackup = slices.Clone(o.reached)
			}
		})
		detach(reflect.ValueOf(l.backup).Elem())
		return
	}
	l.eventf("", "RESTORE")
	l.count("restores")
	l.locked(func() {
		l.db.Memory, l.expected = l.backup.store, l.backup.expected
		l.indexBuilt = false
		for _, o := range l.orders {
			o.started = false
			o.reached = slices.Clone(o.reachedAtBackup)
			o.unchecked = o.operated || o.trouble != "" || l.on[renames] // the run may now take another path
		}
	})
	l.backup, l.restored = nil, true
	l.postponed.Store(l.readModel != nil && !l.oneIn(3))
}

// resumeReadModel starts the projection again, if the operator has brought the shop back without it. The shop is
// busy until then, so the journal can grow beyond the positions that the read model had reached before a restore.
func (l *lifetime) resumeReadModel() {
	if !l.postponed.Load() {
		return
	}
	for range 30 {
		at, random := l.upTo(episodeLength), l.fork()
		l.clients.Go(func() {
			time.Sleep(at)
			l.pay(random)
		})
	}
	l.clients.Wait()
	l.postponed.Store(false)
	l.pause(0, nil)
}

// detach replaces all that an addressable value refers to with copies. The value must have no cycle.
func detach(v reflect.Value) {
	v = reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem() // also for unexported fields
	copyOf := func(old reflect.Value) reflect.Value {
		fresh := reflect.New(old.Type()).Elem()
		fresh.Set(old)
		detach(fresh)
		return fresh
	}
	switch kind := v.Kind(); {
	case v.IsZero(), v.Type() == reflect.TypeFor[time.Time]():
	case kind == reflect.Pointer:
		v.Set(copyOf(v.Elem()).Addr())
	case kind == reflect.Struct:
		for i := range v.NumField() {
			detach(v.Field(i))
		}
	case kind == reflect.Map:
		fresh := reflect.MakeMap(v.Type())
		for key, value := range v.Seq2() {
			fresh.SetMapIndex(key, copyOf(value))
		}
		v.Set(fresh)
	case kind == reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		fallthrough
	case kind == reflect.Array:
		for i := range v.Len() {
			detach(v.Index(i))
		}
	}
}

// startOutsider starts the call-only node, if the seed has one.
func (l *lifetime) startOutsider() {
	if !l.on["callOnly"] {
		return
	}
	p := &process{index: l.nodes, version: int(l.release.Load()), conn: l.db.Connect(func() {})}
	a := &app{simulation: l.simulation, process: p}
	var err error
	p.node, err = troupe.Start(l.ctx, troupe.Config{
		CallOnly: true, Listen: l.cluster.Address(p.index).String(), Transport: l.cluster.Network(), Store: p.conn.Store(),
		Log: slog.New(nodeLog{simulation: l.simulation, process: p}),
	})
	if err == nil {
		err = l.joinShop(a, p.node)
		l.outsider.Store(a.shop)
	}
	if err != nil {
		l.failf("start: the call-only node: %v", err)
	}
	latency := 5 * time.Millisecond
	if l.on["ticker"] { // a message can then overtake another through a nearer member
		latency = pick(l.random, 5*time.Millisecond, 100*time.Millisecond, 500*time.Millisecond)
		for i := range l.nodes {
			l.others(i, func(from, to troupe.Address) { l.cluster.Network().Delay(from, to, l.upTo(30*time.Millisecond)) })
		}
	}
	l.others(p.index, func(from, to troupe.Address) { l.cluster.Network().Delay(from, to, l.upTo(latency)) })
}

func (l *lifetime) stopOutsider() {
	s := l.outsider.Swap(nil)
	if s != nil {
		s.conn.Dead.Store(true)
		s.node.Kill()
	}
}
