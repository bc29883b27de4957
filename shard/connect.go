package shard

import (
	"cmp"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/storage/ringleases"
	"github.com/troupe-go/troupe/internal/storage/storeuse"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/custody"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/shard/internal/host"
	"github.com/troupe-go/troupe/shard/internal/inbound"
	"github.com/troupe-go/troupe/shard/internal/limit"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/shard/internal/remember"
)

// This file builds a type's parts, and connects them to the node.

// connect makes a type that sends and receives, but has not seen the membership yet. t has its
// defaults. After an error nothing of it is left.
func (r *router) connect(n node, t config, stored *fence.Layout, shell typed) error {
	x := &executor{router: r, expireAt: time.Now().Add(expireEvery)}
	if err := r.init(n, t, x); err != nil {
		return err
	}
	r.setLayout(stored)
	records, placement := &dispatcher{router: r}, placementPort{r.env, make(chan struct{})}
	links, channels, err := n.OpenChannels("troupe.messages/"+t.Name, records)
	if err != nil {
		r.authority.End(false)
		return err
	}
	r.codec, r.links, records.awaitResume = shell, links, channels.AwaitResume
	r.initDelivery(shell, x)
	links.Start(channels)
	if r.port, err = n.Open("troupe.shard/"+t.Name, placement); err != nil {
		channels.Close()
		r.hosts.Rememberer.Close()
		r.authority.End(false)
		return err
	}
	close(placement.ready)
	go r.control.Run(r.port, n.Done()) // end waits for it
	go r.monitor.stuck.run(r.monitor.survey, t.Overdue, r.control.Wake, r.control.Stopped())
	if err := r.registerShutdown(); err != nil {
		r.port.Close()
		channels.Close()
		r.end()
		return err
	}
	return nil
}

// init sets up the settings, the accounts and the control loop.
func (r *router) init(n node, t config, x *executor) (err error) {
	r.typ, r.self, r.log = t, n.ID(), n.Log().With(slog.String("type", t.Name))
	r.maxMessage = int(min(int64(n.MaxPayload()-envelope.MaxOverhead), t.BufferBytes))
	r.node, r.chain, r.metrics, r.roundtrip = n, observe.Of(n).Chain, observe.Of(n).Meter(t.Name), n.Roundtrip()
	r.storeUse, r.routes = storeuse.Of(n), &joinedOn(n).routes
	r.revokeRoutes = r.routes.Revoke
	r.monitor.r, r.departure.r = r, r
	r.slots = slotTable{env: r.env, byIndex: make([]atomic.Pointer[slot], 2*t.Shards)}
	r.accounts = &message.Accounts{
		Type: t.Name, Buffer: t.Buffer, Budget: budget.New(int64(t.Buffer), t.BufferBytes),
		Warnings: drops.NewLog(r.log), App: application{r.env, n},
	}
	if t.Ring == nil {
		r.loads = newLoads(t.Strategy)
	}
	r.options = append(r.options, t.Options...)
	if t.Mailbox > 0 {
		r.options = append(r.options, actor.Mailbox(t.Mailbox))
	}
	if r.replicas, err = openReplication(n, t); err != nil {
		return err
	}
	ours := agreed(t)
	r.authority, err = r.newAuthority(ours)
	r.control = control.New(control.Config{
		Self: r.self, Type: t.Name, Overdue: t.Overdue, Authority: r.authority, Warnings: r.accounts.Warnings,
		Region: region.Settings{Role: t.Role, Agree: ours.text, InRing: t.Ring != nil, Exists: ours.exists, Retry: t.Retry, HandOffTimeout: t.HandOffTimeout},
		Drop:   r.accounts.Counts.Add, Observe: x.overdue,
	}, x)
	return err
}

func (r *router) setLayout(stored *fence.Layout) {
	r.layout = stored
	if stored != nil {
		stored.Hosts = &fence.Hosts{Store: r.node.Store(), View: r.control.View, Ring: r.typ.Ring != nil}
	}
	if in := r.replicas.remembered; in != nil {
		r.layout = fence.Unchecked(in, r.storeRing())
	}
}

// initDelivery sets up the sending half, the receiving half, the hosts' registry and the custody.
func (r *router) initDelivery(shell typed, x *executor) {
	t, n := r.typ, r.node
	r.sender = outbound.NewSender(outbound.Config{
		Self: r.self, Shards: t.Shards, Links: r.links, Accounts: r.accounts, DeliverWithin: t.DeliverWithin, CallOnly: callonly.Is(n),
		LacksLease: r.leaseCheck(), Wake: r.control.Wake,
	})
	r.sender.Once.Store(t.Delivery == AtMostOnce)
	r.homes = memberHomes{r.env}
	if callonly.Is(n) {
		r.homes = newLocator(r)
	}
	r.receiver = inbound.NewReceiver(r.self, call.Replies{
		CheckSize: n.CheckSize, MaxSize: n.MaxPayload(), Lost: func() { r.accounts.Counts.Add(message.DropReply) },
	})
	r.custody = custody.NewCustodian(custody.Config{
		Self: r.self, Links: r.links, Accounts: r.accounts, Routes: custodyRoutes{r}, DeliverWithin: t.DeliverWithin,
	})

	s := t.hostSettings()
	s.KeepsLocal = t.Delivery == AtLeastOnce && extension.HasKeyedTells(n, t.Name)
	s.CountsLoad = r.loads != nil
	s.CheckID = func(shard int, id string) error { return cmp.Or(r.checkShard(shard, id), r.typ.memorable(id)) }
	if t.Remember {
		s.Rememberer, x.allocateAt = remember.New(t.Retry, r.accounts.Warnings), time.Now()
		_, s.RememberLimit = r.replicas.rememberIn(n)
	}
	r.hosts = host.NewRegistry(s, shell, r.control, r.accounts)
	x.sweep = host.NewSweep(r.hosts, time.Now())
}

// leaseCheck returns [outbound.Config.LacksLease]. A node that leaves gives its lease up by itself.
func (r *router) leaseCheck() func(troupe.ID) bool {
	holders := ringleases.Of(r.node)
	return func(node troupe.ID) bool {
		return node != r.self && holders.Lacks(r.typ.Name, node) && member.Stays(r.control.View(), node)
	}
}

// hostSettings returns the settings that follow from the declaration alone.
func (t config) hostSettings() host.Settings {
	s := host.Settings{
		Idle: t.Idle, OrderWithin: t.OrderWithin, DeliverWithin: t.DeliverWithin, HasOrder: t.hasOrder, HasStop: t.stop != nil,
		Backoff: host.Backoff{Min: t.Backoff.Min, Max: t.Backoff.Max, Wakes: t.Backoff.Wakes}, Always: t.alwaysByShard(),
	}
	if t.Backoff.Min < 0 {
		usual := Backoff{}.withDefaults()
		s.Backoff.Min, s.Backoff.Max, s.Backoff.OnlyStarts = usual.Min, usual.Max, true
	}
	if t.recovers() {
		s.RecoverRate, s.RecoverOpen = t.RecoverRate, t.RecoverOpen
	}
	if t.limited() {
		s.Limiters = append(s.Limiters, limit.New(t.Limit, t.LimitBytes, limit.Policy(t.Evict), limit.OwnShare))
	}
	if t.Pool != nil {
		s.Limiters = append(s.Limiters, t.Pool.limiter())
	}
	return s
}

func (t config) alwaysByShard() map[int][]string {
	byShard := map[int][]string{}
	for _, id := range t.Always {
		n := t.ShardOf(id, t.Shards)
		byShard[n] = append(byShard[n], id)
	}
	return byShard
}

// alwaysShards returns the shards that must have a home, by number.
func (t config) alwaysShards() (names []string) {
	for _, n := range sorting.Keys(t.alwaysByShard()) {
		names = append(names, strconv.Itoa(n))
	}
	return names
}
