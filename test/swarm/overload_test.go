package swarm

import (
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/faulty"
)

const idleTakes = 60 * time.Millisecond

// overload makes twice the calls that fit, which change no state. They go to one account's mailbox, or else to many
// accounts on a database of little capacity. Their timeout is one that planned requests have too.
func (sim *simulation) overload(f fault, end time.Time) {
	kind, fillsStore := f.n%2, f.n/accounts%2 == 0
	timeout := []time.Duration{300 * time.Millisecond, 2 * time.Second}[f.n/12%2]
	if fillsStore {
		sim.db.Begin(faulty.Full, end)
	}
	for time.Now().Before(end) && sim.ctx.Err() == nil {
		number, id, pause := sim.clock.Add(1), idOf(f.n%accounts), idleTakes/2
		if fillsStore {
			id, pause = fmt.Sprint("crowd", number), faulty.PerWrite/time.Duration(2*sim.nodes)
		}
		sim.background.Go(func() {
			k, name := &sim.runningNode(int(number), false).kinds[kind], fmt.Sprint("idle", number)
			_, err := k.idle(entity.WithKey(sim.ctx, name), k.client.WithTimeout(timeout), id, name)
			if errors.Is(err, entity.ErrOverloaded) {
				sim.count("refusals")
				sim.noteIdle(name, "refused")
			}
		})
		time.Sleep(pause)
	}
}

func (a *app) idle(_ *Account, _ entity.Ctx, name string) (entity.None, error) {
	a.noteIdle(name, "run")
	time.Sleep(idleTakes)
	return entity.None{}, nil
}

// noteIdle checks that no call is both run and refused, in either order.
func (sim *simulation) noteIdle(name, what string) {
	var before string
	sim.locked(func() { before, sim.notes[name] = sim.notes[name], what })
	if before != "" && before != what {
		sim.failf("refusal: %s was %s, and then %s", name, before, what)
	}
}
