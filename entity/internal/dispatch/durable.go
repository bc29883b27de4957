package dispatch

import (
	"sync/atomic"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/erasure"
	"github.com/troupe-go/troupe/entity/internal/repeats"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/store/driver"
)

// Storage is what a durable host needs beyond its [Env].
type Storage struct {
	Journal      *engine.Journal
	Indexes      *index.Host
	Transactions *txn.Service
	// OwnerOf returns this node's ownership of an entity's shard, which fences the entity's writes.
	OwnerOf func(*actor.Ctx[message.Message]) (driver.Owner, error)
	// ChecksDrift compares each state in memory with the stored one. It is slow, and so only for a
	// Sandbox.
	ChecksDrift bool
}

// A DurableHost runs the entities of a type whose state is stored.
type DurableHost struct {
	base
	journal      *engine.Journal
	indexes      *index.Host
	transactions *txn.Service
	ownerOf      func(*actor.Ctx[message.Message]) (driver.Owner, error)
	repeats      *repeats.Recognizer
	drift        *driftCheck // nil without ChecksDrift
	inboxes      txn.InboxForecast

	// The state of a built-in type may implement these two. Otherwise they are nil.
	creator   engine.Creator // names the methods that may skip the load of a new entity
	initiator directInitiator

	// Connect sets these two.
	repairs      *erasure.Repairer
	lockRequests *atomic.Int64 // how many transactions wait for any entity of the type on this node
}

// NewDurableHost returns the host of a durable type. Call [DurableHost.Connect] before Env.Joined
// is closed.
func NewDurableHost(n inbox.Node, env Env, s Storage) *DurableHost {
	t := env.Type
	h := &DurableHost{
		base:    base{Env: env, admission: s.Journal.Admission},
		journal: s.Journal, indexes: s.Indexes, transactions: s.Transactions, ownerOf: s.OwnerOf,
	}
	h.admission.Policy = admissionPolicy{env.Site, s.Transactions}
	h.stateCodec, _ = t.State.NewCodec("state", t.Settings.Codec) // an event-sourced type may never encode its state
	if len(t.Indexes) == 0 && !t.HasTransactions {                // both need the stored state before a method runs
		h.creator, _ = t.State.New().(engine.Creator)
	}
	h.initiator, _ = t.State.New().(directInitiator)
	if s.ChecksDrift {
		h.drift = new(driftCheck)
	}
	if s.Indexes.Commands != nil {
		h.CurrentEntries = s.Indexes.Commands.Current
	}
	h.Calling = func(id string) func() { return h.transactions.Locks.Calling(txn.Key{Type: h.Name, ID: id}) }
	h.repeats = repeats.NewRecognizer(n, t)
	return h
}

// Connect lets transactions lock the entities, and the entities run repairs. It returns the
// function that finds the node with an entity's lock. region is nil in a Sandbox.
func (h *DurableHost) Connect(entities deliver.Host[message.Message], region shardhook.Region, messages *inbox.Service, repairs *erasure.Repairer) txn.Locator {
	locate := entities.Locate
	if region != nil {
		locate = region.LocateLock
	}
	h.repairs = repairs
	h.lockRequests = h.transactions.Locks.Add(h.Name, txn.Host{
		Locate: locate, Borrow: borrowerOf(region), Meter: h.Meter, IsView: h.Type.IsView, Promises: h.journal.Promises,
		Wake: func(id string, r extension.LocalReceipt) bool {
			return entities.Offer(id, message.Message{Method: message.LockMethod}, r)
		},
		Inbox: messages, Forecast: &h.inboxes,
	})
	return locate
}
