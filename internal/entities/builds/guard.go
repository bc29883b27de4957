package builds

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

const (
	// AcceptedWithin is how long a node may go on refusing saves after their finding was accepted.
	AcceptedWithin = time.Second
	// allowedFor is how long a node goes on erasing a key without asking whether a build has declared it since.
	allowedFor = 10 * time.Second

	maxKeys     = 256 // of one type, whose standings a node remembers
	shownFor    = 24 * time.Hour
	reviewEvery = 5 * time.Second

	waitProtectedField member.WaitKind = "protected field"
)

// A Guard refuses the saves of one type that would erase data under a protected key.
type Guard struct {
	node    *Recorder
	name    string
	own     func() (Type, error)
	reviews sync.Once

	mu       sync.Mutex
	verdicts map[structure.Key]verdict
	refused  []refusedKey
}

// A verdict has what a history says about one skipped key.
type verdict struct {
	of        *History
	protected []structure.Key // the key as it is recorded, unless its codec has not named it
	field     structure.FieldType
}

func (v verdict) refuses(value structure.SkippedValue) bool {
	return len(v.protected) > 0 && v.field.HasData(value)
}

// A refusedKey is an entry in /why.
type refusedKey struct {
	structure.Key
	entity      string // the latest one
	first, last time.Time
}

// Guard returns the guard of a type's entities. declare is called at most once, and only if an entity has unknown fields.
func (r *Recorder) Guard(name string, declare func() Joined) *Guard {
	own := sync.OnceValues(func() (Type, error) { return declare().describe() })
	return &Guard{node: r, name: name, own: own, verdicts: map[structure.Key]verdict{}}
}

// CheckErasure implements engine.Guard.
func (g *Guard) CheckErasure(ctx context.Context, id string, values []structure.SkippedValue) error {
	read := g.node.records.newerThan(ctx, g.maxAge(values))
	protected, err := g.judge(read, values)
	if err != nil {
		return fmt.Errorf("the entity has a value in %v, which this build lacks, and the recorded builds cannot be read: %w", values[0].Key, err)
	}
	if len(protected) == 0 {
		return nil
	}
	for _, k := range protected {
		g.noteRefusal(k, id)
	}
	return fmt.Errorf("the save would erase the data in %v, which this build lacks: %s", protected[0], g.remedies(protected[0]))
}

func (g *Guard) remedies(k structure.Key) string {
	return fmt.Sprintf("deploy a build that declares the field; or give its data up with the option entity.Removed(%.200q), or with the command \"troupe accept %s\"",
		k.Selector(), KeyID(g.name, k))
}

// maxAge returns how recent the records must be. A new key needs a new read, because its build may have started after the last.
func (g *Guard) maxAge(values []structure.SkippedValue) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	age := allowedFor
	for _, value := range values {
		v, isKnown := g.verdicts[value.Key]
		if !isKnown {
			return 0
		}
		if v.refuses(value) {
			age = AcceptedWithin
		}
	}
	return age
}

// judge returns the protected keys that have data. After a failed read, earlier verdicts stand.
func (g *Guard) judge(read *reading, values []structure.SkippedValue) (protected []structure.Key, _ error) {
	own, _ := g.own() // a type that cannot be described is not recorded either
	own.Name = g.name
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.verdicts) > maxKeys {
		clear(g.verdicts)
	}
	for _, value := range values {
		k := value.Key
		v, isKnown := g.verdicts[k]
		if !isKnown && read.err != nil {
			return nil, read.err
		}
		if v.of != read.history && read.err == nil {
			recorded, field := read.history.fieldOf(g.name, value)
			v = verdict{read.history, read.history.protectedAmong(own, []structure.Key{recorded}), field}
			g.verdicts[k] = v
		}
		if v.refuses(value) {
			protected = append(protected, v.protected...)
		}
	}
	return protected, nil
}

func (g *Guard) noteRefusal(k structure.Key, entity string) {
	n := g.node.node
	g.reviews.Do(func() {
		observe.Of(n).Reporters.Add(g.waits)
		go g.review(wake.Context(n.Done()))
	})
	if isNew := g.remember(refusedKey{k, entity, time.Now(), time.Now()}); isNew {
		n.Log().Error("a save is refused, because it would erase a stored field", slog.String("type", g.name), slog.String("field", k.String()),
			slog.String("advice", g.remedies(k)))
	}
}

func (g *Guard) remember(latest refusedKey) (isNew bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.IndexFunc(g.refused, func(r refusedKey) bool { return r.Key == latest.Key }); i >= 0 {
		g.refused[i].entity, g.refused[i].last = latest.entity, latest.last
		return false
	}
	isNew = len(g.refused) < maxKeys
	if isNew {
		g.refused = append(g.refused, latest)
	}
	return isNew
}

// review removes an entry from /why once its key is given up, even if no further save is tried. It ends with the node.
func (g *Guard) review(ctx context.Context) {
	for wake.Sleep(ctx, reviewEvery) {
		if len(g.waits()) > 0 {
			g.node.records.newerThan(ctx, reviewEvery)
		}
	}
}

func (g *Guard) waits() (waits []member.Wait) {
	h := g.node.records.latest.Load().history
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refused = slices.DeleteFunc(g.refused, func(r refusedKey) bool {
		return time.Since(r.last) > shownFor || h.StandingOf(g.name, r.Key) != Protected
	})
	for _, r := range g.refused {
		effect := "cannot be changed"
		if own, _ := g.own(); own.Storage != structure.Stored {
			effect = "get no snapshot, so their loads take ever longer"
		}
		waits = append(waits, member.Wait{
			What: waitProtectedField, About: member.About{Type: g.name, ID: r.entity, Group: "field " + KeyID(g.name, r.Key)}, Since: r.first,
			Why: fmt.Sprintf("this build lacks %v, so the entities of type %q that have data in it %s", r.Key, g.name, effect),
			Act: g.remedies(r.Key),
		})
	}
	return waits
}
