//go:build full || acceptance

package swarm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	newsletter = "newsletter"
	// indexingTakes makes the build of an index for three people long enough for searches to meet it, as that of a large type is.
	indexingTakes = 150 * time.Millisecond
)

type peopleAPI struct {
	people, addresses          recordType
	register, relocate, forget recordOp
	byName                     *entity.Index[Record, string] // nil if the release has none
}

// joinPeople joins people and their addresses. A registration also leaves a delayed message and a dead letter.
func (s *shop) joinPeople() error {
	people := entity.Stored[Record]("person", entity.KeyTTL(keyTTL), entity.Codec(s.codec))
	addresses := entity.Stored[Record]("address", entity.KeyTTL(keyTTL))
	mail := entity.Method(people, "mail", (*Record).add)
	bounce := entity.Method(people, "bounce", func(*Record, entity.Ctx, string) (none, error) { return none{}, errRefused })
	s.register = entity.Method(people, "register", func(r *Record, c entity.Ctx, name string) (none, error) {
		r.Entries = append(r.Entries, name)
		return none{}, errors.Join(mail.SendAt(c, people.On(c), c.ID(), time.Now().Add(longDelay), newsletter), bounce.SendDurable(c, people.On(c), c.ID(), name))
	})
	s.relocate = entity.Method(addresses, "relocate", (*Record).add)
	task := entity.NewTask[string, none]("forget", entity.Backoff(200*time.Millisecond, 5*time.Second))
	forgotten := entity.Method(people, "forgotten", (*Record).ignoreResult)
	s.forget = entity.Method(people, "forget", func(_ *Record, c entity.Ctx, _ string) (none, error) {
		entity.Start(c, task, c.ID(), forgotten)
		return none{}, nil
	})
	if s.code.index != "" {
		s.byName = entity.NewIndex(people, "name", func(r *Record) ([]entity.IndexKey, string) {
			time.Sleep(indexingTakes)
			if len(r.Entries) == 0 {
				return nil, ""
			}
			return []entity.IndexKey{{r.Entries[0]}}, r.Entries[0]
		}).PlainKeys()
	}
	if s.code.index == "unique" {
		s.byName = s.byName.Unique()
	}
	forget := func(ctx context.Context, id string) (none, error) {
		return none{}, s.erase(entity.WithKey(ctx, entity.TaskKey(ctx)), id)
	}
	return errors.Join(s.people.join(s, people), s.addresses.join(s, addresses), task.Join(s.node, forget, s.sharding))
}

func (s *shop) erase(ctx context.Context, id string) error {
	if err := s.people.Erase(ctx, id); err != nil {
		return err
	}
	return s.addresses.Erase(ctx, id)
}

// A person is what is known of one. Their requests do not overlap.
type person struct {
	id, name   string // the name is empty unless they are registered
	busy       bool
	erasureKey string // of the latest erasure by an operator
	erased     time.Time
}

// changePerson registers or erases a person, or repeats an earlier erasure with its key.
func (l *lifetime) changePerson(random *rand.Rand) {
	var p person
	i, key := random.IntN(len(l.people)), fmt.Sprintf("%08x", random.Uint32())
	l.locked(func() { p, l.people[i].busy = l.people[i], true })
	if p.busy {
		return
	}
	if p.id == "" {
		p.id = "person-" + key
	}
	var outcome entity.Outcome
	switch {
	case p.name == "":
		p.name = key
		outcome = l.request(random, p.id, "register", key, func(ctx context.Context, s *shop) error {
			_, err := s.register(ctx, s.people.Client, p.id, p.name)
			if err == nil {
				_, err = s.relocate(ctx, s.addresses.Client, p.id, p.name)
			}
			return err
		})
	case time.Since(p.erased) < keyTTL-2*patience && random.IntN(2) == 0:
		l.erasePerson(random, p)
		outcome = entity.Succeeded // the repeat must change nothing, however it ends
	case random.IntN(3) == 0:
		p.name, p.busy = "", true // until the task has ended
		outcome = l.request(random, p.id, "forget", key, func(ctx context.Context, s *shop) error {
			_, err := s.forget(ctx, s.people.Client, p.id, "")
			return err
		})
	default:
		p.name, p.erasureKey, p.erased = "", key, time.Now()
		outcome = l.erasePerson(random, p)
	}
	if outcome != entity.Succeeded { // nothing is promised, so another person takes the place
		p = person{}
	}
	l.locked(func() { l.people[i] = p })
}

func (l *lifetime) erasePerson(random *rand.Rand, p person) entity.Outcome {
	return l.request(random, p.id, "erase with key "+p.erasureKey, p.erasureKey, func(ctx context.Context, s *shop) error {
		if l.seed%2 == 0 {
			return s.erase(ctx, p.id)
		}
		for _, typ := range []string{"person", "address"} {
			status := l.member(random).operate(p.id, http.MethodDelete, fmt.Sprintf("/entity?type=%s&id=%s&key=%s", typ, p.id, p.erasureKey), "", nil)
			if status != http.StatusOK {
				return store.ErrUnknown
			}
		}
		return nil
	})
}

// checkPeople checks that an erased person has left nothing, and that a registered one has lost nothing.
func (l *lifetime) checkPeople(s *shop) {
	indexed := l.indexedNames(s)
	for i, p := range l.people {
		l.people[i].busy = false
		if p.id == "" {
			continue
		}
		others := func(m driver.Message) bool { return m.Entity != p.id }
		got := l.entriesOf(s.people, p.id)
		for range slices.DeleteFunc(l.messages(), others) {
			got = append(got, newsletter)
		}
		for range slices.DeleteFunc(l.deadLetters(), others) {
			got = append(got, "dead letter")
		}
		got = append(got, l.entriesOf(s.addresses, p.id)...)
		switch want := []string{p.name, newsletter, "dead letter", p.name}; {
		case p.name == "" && len(got) > 0:
			l.failf("erasure: %s has left %q", p.id, got)
		case p.name != "" && !slices.Equal(got, want):
			l.failf("registration: %s has %q, want %q", p.id, got, want)
		case indexed != nil && indexed[p.id] != p.name:
			l.failf("index: %s has the name %q, want %q", p.id, indexed[p.id], p.name)
		}
	}
}

// indexedNames returns nil if the index need not be readable. It may wait only for the first build, or one after a rollback.
func (l *lifetime) indexedNames(s *shop) map[string]string {
	mixed := l.anyNode(func(r shopRelease) bool { return r.index != s.code.index })
	if s.byName == nil || mixed && !l.indexBuilt {
		return nil
	}
	within := settleTimeout
	if l.indexBuilt {
		within = time.Second
	}
	ctx, cancel := context.WithTimeout(l.ctx, within)
	defer cancel()
	entries, err := collect(s.byName.Find(ctx, s.people.Client, entity.IndexQuery{}))
	if err != nil {
		l.failf("index: after %v: %v", within, err)
	}
	l.indexBuilt = l.releases[len(l.releases)-1].index != ""
	byID := map[string]string{}
	for _, e := range entries {
		byID[e.ID] += e.Value
	}
	return byID
}

// watchIndex searches a built index many times a second, until stop is called. A fault may fail a search, but neither a
// fault nor a deployment may make it wait for a new build.
func (l *lifetime) watchIndex() (stop func()) {
	if !l.indexBuilt {
		return func() {}
	}
	const every = 50 * time.Millisecond
	watching, cancel := context.WithCancel(l.ctx)
	var searches sync.WaitGroup
	for i := range l.nodes {
		searches.Go(func() {
			for sleep(watching, every) == nil {
				s := l.cluster.App(i).shop
				if s.conn.Dead.Load() {
					continue
				}
				ctx, end := context.WithTimeout(watching, every)
				_, err := collect(s.byName.Find(ctx, s.people.Client, entity.IndexQuery{}))
				end()
				if err != nil && strings.Contains(err.Error(), "it is being built") {
					l.failf("index: after its build: %v", err)
				}
			}
		})
	}
	return func() {
		cancel()
		searches.Wait()
	}
}

// keepSearching reads a built index during an episode without faults. It must answer at once, also in a deployment.
func (l *lifetime) keepSearching() {
	for i := range int(episodeLength / time.Second) {
		if l.up(i % l.nodes) {
			s := l.cluster.App(i % l.nodes).shop
			ctx, cancel := context.WithTimeout(l.ctx, 500*time.Millisecond)
			_, err := collect(s.byName.Find(ctx, s.people.Client, entity.IndexQuery{}))
			cancel()
			if err != nil && l.up(s.index) && !s.conn.Dead.Load() {
				l.failf("index: without a failure: %v", err)
			}
		}
		time.Sleep(time.Second)
	}
}
