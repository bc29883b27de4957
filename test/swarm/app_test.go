package swarm

import (
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/workflow"
)

// An app is the program of one incarnation of a node.
type app struct {
	*simulation
	*process
	lifetimeApp // a lifetime uses none of the fields below
	kinds       [2]accountType
	talliesAPI
	beaconsAPI
	tripRuns *workflow.Runs[RunInput, Reply]

	limit       *entity.Limit
	words       *entity.Stream[string]
	task        *entity.Task[string, Reply]
	failingTask *entity.Task[string, Reply]
	flow        *workflow.Workflow[RunInput, Reply]
	collector   *workflow.Workflow[int, entity.None]
	signal      *workflow.Signal[string]
	runs        *workflow.Runs[RunInput, Reply]

	tickets      *entity.Type[Ticket]
	ticketClient *entity.Client[Ticket]
	book, drop   entity.Op[Ticket, booking, entity.None]
	ticket       entity.ViewOp[Ticket, entity.None, Ticket]
	booked       entity.PushOp[Ticket, Pushed]
	bySeat       *entity.Index[Ticket, string]

	rooms *entity.Client[Room]
	say   entity.Op[Room, entity.None, int]
	look  entity.ViewOp[Room, entity.None, Room]
	said  entity.PushOp[Room, Pushed]
}

// declare declares all types, tasks and workflows of the program.
func (a *app) declare() {
	slots := 100
	if a.on["tight"] {
		slots = 1 + int(a.seed/4%2)
	}
	codec, parallel := workflow.Codec(a.codec()), workflow.Parallel(slots)
	backoff := entity.Backoff(100*time.Millisecond, 2*time.Second)
	timeout := entity.Timeout(10 * time.Minute)
	if a.options.shortTimeouts {
		timeout = entity.Timeout(8 * time.Second)
	}
	a.limit = entity.NewLimit("api", entity.PerKey(permitsPerKey), entity.Total(totalPermits))
	a.words = entity.NewStream[string]("words", entity.Expire(5*time.Second))
	a.task = entity.NewTask[string, Reply]("task", backoff, timeout, entity.Parallel(slots), entity.Codec(a.codec()))
	a.failingTask = entity.NewTask[string, Reply]("failing", backoff, timeout, entity.Attempts(fewAttempts), entity.Codec(a.codec()))
	a.signal = workflow.NewSignal[string]("signal")
	a.flow = workflow.New("flow", a.saga, workflow.StepDefaults(backoff, timeout), workflow.Version(a.version-1), codec, parallel)
	a.collector = workflow.New("collector", a.collect, workflow.StartOnSignal(), codec, parallel)
	a.declareAccounts(0)
	a.declareAccounts(1)
	a.declareTickets()
}

// shardings returns the plain settings, and those with the seed's passivation and small mailboxes.
func (a *app) shardings() (plain, limited entity.Sharding) {
	plain.Shards, plain.Strategy = a.shards, a.options.placement
	if a.on["ring"] {
		plain.Ring = new(shard.Ring)
	}
	limited = plain
	if a.on["passivate"] {
		limited.Idle, limited.Limit = 1500*time.Millisecond, int(a.seed%2)
	}
	if a.on["tight"] {
		limited.Mailbox = 6
	}
	return plain, limited
}

// join joins what the seed uses. As in a real service, stored work may run before all is joined.
func (a *app) join(n *troupe.Node) error {
	a.declare()
	plain, limited := a.shardings()
	errs := []error{a.joinBeacons()}
	when := func(used bool, join func() error) {
		if used {
			errs = append(errs, join())
		}
	}
	when(a.on["limits"], func() error { return a.limit.Join(n, entity.Sharding{Ring: plain.Ring}) })
	when(a.on["streams"], func() error { return a.words.Join(n, plain) })
	when(a.on["tasks"], func() error { return a.task.Join(n, a.runTask, plain) })
	when(a.on["tasks"], func() error { return a.failingTask.Join(n, a.runTask, plain) })
	when(a.on["tickets"], func() (err error) { a.ticketClient, err = a.tickets.Join(n, limited); return err })
	when(a.on["room"], func() (err error) { a.rooms, err = a.declareRooms().Join(n, plain); return err })
	for i := range a.kinds {
		var err error
		a.kinds[i].client, err = a.kinds[i].typ.Join(n, limited)
		errs = append(errs, err)
	}
	when(a.on["sequences"] || a.on["trips"], a.joinTallies)
	when(a.on["trips"], a.joinTrips)
	when(a.on["flows"], func() (err error) { a.runs, err = a.flow.Join(n, limited); return err })
	when(a.on["signals"], func() error { _, err := a.collector.Join(n, limited); return err })
	when(a.on["schedule"], func() error {
		ticks := workflow.New("tick", a.tick, workflow.Schedule(deliver.Every(tickEvery)), workflow.Retention(time.Hour))
		_, err := ticks.Join(n, plain)
		return err
	})
	if err := errors.Join(errs...); err != nil || !a.on["projection"] {
		return err
	}
	config := projection.Config{Name: "copy", Workers: a.options.projectionWorkers, Handler: projection.AtLeastOnce(a.projectUnreliably, nil)}
	if a.options.shortTimeouts {
		config.Timeout = 2 * time.Second
	}
	_, err := projection.Join(n, a.kinds[a.seed%2].client, config)
	return err
}

type (
	Arg struct {
		Effect string
		Give   string // the name that a swap offers
		Mark   bool   // only log Effect
		Caller string `cbor:",omitempty"` // the effect that calls it in a transaction, if that has taken a name
		Due    int64  `cbor:",omitempty"` // in microseconds, if it is delayed
	}
	Reply struct {
		Pos   int
		Was   string            // the previous name of an account, or the text that a job has streamed
		Texts map[string]string // what each step has streamed
	}
	Summary struct {
		Len, Balance int
		Last, Name   string
		Online       []string
	}
	RunInput struct {
		Flow string
		From int
	}
	Ticket struct {
		Seat    string
		Changed time.Time
	}
	Audit struct {
		Accounts     []Summary
		Seats        []string
		Names, Taken []string // what the indexes say
	}
	Room struct {
		Said   int
		Online []string
	}
	Pushed struct {
		Pos   int
		Entry string
	}
	Guest string
)

func (g Guest) CallerName() string { return string(g) }

func names(guests []Guest) []string {
	all := []string{}
	for _, g := range guests {
		all = append(all, string(g))
	}
	slices.Sort(all)
	return all
}
