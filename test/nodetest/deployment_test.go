//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

var fewShards = entity.Sharding{Shards: 6}

// A sequence records whether the numbers 1, 2, 3... have arrived once each and in order.
type sequence struct{ Last, Faults int }

var (
	sequences = entity.Stored[sequence]("sequence")
	extend    = entity.Method(sequences, "extend", func(s *sequence, _ entity.Ctx, n int) (sequence, error) {
		if n != s.Last+1 {
			s.Faults++
		}
		s.Last = n
		return *s, nil
	})
)

// addedType is a release that adds the type sequence. The entities of an address outlive its nodes.
func addedType(sharding entity.Sharding) release {
	var sent sync.Map // address to *int
	return func(n *troupe.Node, upgraded bool) (round, error) {
		if !upgraded {
			return nil, nil
		}
		client, err := sequences.Join(n, sharding)
		address := n.ID().Address.String()
		count, _ := sent.LoadOrStore(address, new(int))
		return func(ctx context.Context) error { return extendAll(ctx, client, address, count.(*int)) }, err
	}
}

// extendAll gives each of several entities two one-way messages and a call.
func extendAll(ctx context.Context, client *entity.Client[sequence], prefix string, sent *int) error {
	first := *sent + 1
	*sent += 3
	for i := range 8 {
		id := prefix + strconv.Itoa(i)
		if err := errors.Join(extend.Tell(ctx, client, id, first), extend.Tell(ctx, client, id, first+1)); err != nil {
			return err
		}
		if got, err := extend(ctx, client, id, *sent); err != nil || got != (sequence{Last: *sent}) {
			return fmt.Errorf("entity %s has %+v after %d messages; error: %w", id, got, *sent, err)
		}
	}
	return nil
}

func eachPlacement(t *testing.T, test func(*testing.T, entity.Sharding)) {
	t.Run("coordinator", func(t *testing.T) { test(t, fewShards) })
	t.Run("ring", func(t *testing.T) { test(t, entity.Sharding{Shards: fewShards.Shards, Ring: &shard.Ring{}}) })
}

func TestDeploymentAddsAnEntityType(t *testing.T) {
	eachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		eachRollout(t, func(*testing.T) release { return addedType(sharding) })
	})
}

type countInstances struct{ Reply actor.Reply[int64] }

func (m countInstances) WithReply(r actor.Reply[int64]) countInstances { m.Reply = r; return m }

// addedSingleton is a release that adds a singleton, which takes a second to stop.
func addedSingleton(spread bool) release {
	var running, overlaps atomic.Int64
	typ := singleton.Type[countInstances]{
		Name: "only", Spread: spread, Protocol: wire.MustProtocol[countInstances](wire.Request("count", countInstances{})),
		Start: func(c *actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
			overlaps.Add(running.Add(1) - 1)
			c.Cleanup(func() {
				select {
				case <-time.After(time.Second):
				case <-c.Done():
				}
				running.Add(-1)
			})
			return func(c *actor.Ctx[countInstances], m countInstances) error { return m.Reply.Send(c, 1+overlaps.Load()) }, nil
		},
	}
	return func(n *troupe.Node, upgraded bool) (round, error) {
		if !upgraded {
			return nil, nil
		}
		only, err := singleton.Join(n, typ)
		return func(ctx context.Context) error {
			if got, err := actor.Ask(ctx, only.Ref(), countInstances{}); err != nil || got != 1 {
				return fmt.Errorf("%d instances have run at once; error: %w", got, err)
			}
			return nil
		}, err
	}
}

func TestDeploymentAddsASingleton(t *testing.T) {
	for _, spread := range []bool{false, true} {
		t.Run(fmt.Sprint("spread ", spread), func(t *testing.T) {
			eachRollout(t, func(*testing.T) release { return addedSingleton(spread) })
		})
	}
}

type sold struct{}

var (
	shops = entity.EventSourced("shop", func(n *int64, _ any) { *n++ }, entity.Event[sold]("sold"))
	sell  = entity.Method(shops, "sell", func(n *int64, c entity.Ctx, _ entity.None) (int64, error) {
		c.Emit(sold{})
		return *n, nil
	})
)

// A salesModel has the highest sequence number of each shop up to which it has seen all events.
type salesModel struct {
	mu   sync.Mutex
	upTo map[string]int64
}

func (m *salesModel) handle(_ context.Context, events []projection.Event) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range events {
		if e.Seq == m.upTo[e.Entity]+1 {
			m.upTo[e.Entity] = e.Seq
		}
	}
	return nil
}

func (m *salesModel) check(shop string, want int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if got := m.upTo[shop]; got != want {
		return fmt.Errorf("the projection has %d of the %d events of %s", got, want, shop)
	}
	return nil
}

// The old version writes events too, which the new one must project.
func TestDeploymentAddsAProjection(t *testing.T) {
	eachRollout(t, func(*testing.T) release {
		model := &salesModel{upTo: map[string]int64{}}
		return func(n *troupe.Node, upgraded bool) (round, error) {
			client, err := shops.Join(n, fewShards)
			var sales *projection.Projection
			if err == nil && upgraded {
				sales, err = projection.Join(n, client, projection.Config{Name: "sales", Handler: projection.AtLeastOnce(model.handle, nil)})
			}
			shop := n.ID().Address.String()
			return func(ctx context.Context) error {
				events, err := sell(ctx, client, shop, entity.None{})
				if err != nil || !upgraded {
					return err
				}
				return errors.Join(sales.CatchUp(ctx), model.check(shop, events))
			}, err
		}
	})
}

var tokens = entity.NewStream[string]("tokens")

// answering returns a workflow whose result is the text that its step has streamed.
func answering(streams bool, pause time.Duration) *workflow.Workflow[int, string] {
	return workflow.New("answer", func(w workflow.Ctx, _ int) (string, error) {
		return workflow.Step(w, "generate", func(ctx context.Context) (string, error) {
			if !streams {
				return "", nil
			}
			if err := tokens.Write(ctx, "a"); err != nil {
				return "", err
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
			return "ab", tokens.Write(ctx, "b")
		})
	})
}

// readAnswer reads a run's stream to its end, and compares it with the result, which it returns.
func readAnswer(ctx context.Context, runs *workflow.Runs[int, string], id string) (string, error) {
	text := ""
	for chunk, err := range tokens.Read(ctx, runs, id, 0) {
		if err != nil {
			return "", fmt.Errorf("read run %s: %w", id, err)
		}
		if chunk.Reset {
			text = ""
		}
		text += chunk.Value
	}
	want, err := runs.Result(ctx, id)
	if err == nil && want != "" && text != want {
		err = fmt.Errorf("run %s has streamed %q, want %q", id, text, want)
	}
	return want, err
}

// Runs that an old node executes stream nothing, but their readers must end too.
func TestDeploymentAddsAStream(t *testing.T) {
	eachRollout(t, func(t *testing.T) release {
		var ids, streamed atomic.Int64
		t.Cleanup(func() {
			if streamed.Load() == 0 {
				t.Error("no run has streamed")
			}
		})
		return func(n *troupe.Node, upgraded bool) (round, error) {
			if upgraded {
				if err := tokens.Join(n, fewShards); err != nil {
					return nil, err
				}
			}
			runs, err := answering(upgraded, 0).Join(n, entity.Sharding{Shards: 6, RebalanceEvery: time.Second})
			if !upgraded {
				return nil, err
			}
			return func(ctx context.Context) error {
				id := strconv.FormatInt(ids.Add(1), 10)
				if err := runs.Start(ctx, id, 0); err != nil {
					return err
				}
				text, err := readAnswer(ctx, runs, id)
				streamed.Add(int64(len(text)))
				return err
			}, err
		}
	})
}

// The step's node is rolled back while another upgraded node reads, so that the old version ends the run.
func TestReaderEndsWhenARollbackInterruptsAStream(t *testing.T) {
	inMixed(t, func(c mixed) {
		join := func(i int, upgraded bool) *workflow.Runs[int, string] {
			if upgraded {
				c.check(tokens.Join(c.Node(i), fewShards))
			}
			runs, err := answering(upgraded, time.Hour).Join(c.Node(i), entity.Sharding{Shards: 1, Role: "worker"})
			c.check(err)
			return runs
		}
		reader := join(0, true)
		join(3, true)
		c.check(reader.Start(c.t.Context(), "run", 0))
		for chunk, err := range tokens.Read(c.t.Context(), reader, "run", 0) {
			c.check(err)
			c.t.Logf("the step has written %q", chunk.Value)
			break
		}
		join(4, false)
		c.during(time.Minute, func(ctx context.Context) error {
			_, err := readAnswer(ctx, reader, "run")
			return err
		}, func() { time.Sleep(time.Second); c.leave(3) })
	})
}

// A mailer counts the attempts of a step that the new version limits.
type mailer struct {
	takes                         time.Duration // of a limited attempt
	ids, limited, running, excess atomic.Int64
}

const mailsAtOnce = 2

var mails = entity.NewLimit("mails", entity.Total(mailsAtOnce))

func (m *mailer) workflow(limited bool) *workflow.Workflow[int, int] {
	return workflow.New("mail", func(w workflow.Ctx, n int) (int, error) {
		if !limited {
			return workflow.Step(w, "send", func(context.Context) (int, error) { return n, nil })
		}
		return workflow.Step(w, "send", func(ctx context.Context) (int, error) {
			m.limited.Add(1)
			m.excess.Add(max(0, m.running.Add(1)-mailsAtOnce))
			defer m.running.Add(-1)
			select {
			case <-time.After(m.takes):
			case <-ctx.Done():
			}
			return n, ctx.Err()
		}, mails.For(""))
	})
}

// sendAll starts runs and awaits them all.
func (m *mailer) sendAll(ctx context.Context, runs *workflow.Runs[int, int], count int) error {
	first := int(m.ids.Add(int64(count))) - count
	for n := first; n < first+count; n++ {
		if err := runs.Start(ctx, strconv.Itoa(n), n); err != nil {
			return err
		}
	}
	for n := first; n < first+count; n++ {
		if got, err := runs.Result(ctx, strconv.Itoa(n)); err != nil || got != n {
			return fmt.Errorf("run %d has the result %d; error: %w", n, got, err)
		}
	}
	return nil
}

// release has each node send 60 mails in its first round, and a few in the others.
func (m *mailer) release(n *troupe.Node, upgraded bool) (round, error) {
	if upgraded {
		if err := mails.Join(n); err != nil {
			return nil, err
		}
	}
	runs, err := m.workflow(upgraded).Join(n, entity.Sharding{Shards: 6, RebalanceEvery: time.Second})
	count := 60
	return func(ctx context.Context) error {
		defer func() { count = 2 }()
		return m.sendAll(ctx, runs, count)
	}, err
}

func TestDeploymentAddsALimitToAStep(t *testing.T) {
	eachRollout(t, func(t *testing.T) release {
		m := &mailer{takes: 20 * time.Millisecond}
		t.Cleanup(func() {
			if m.limited.Load() == 0 || m.excess.Load() > 0 {
				t.Errorf("%d attempts ran under the limit, and %d beyond it", m.limited.Load(), m.excess.Load())
			}
		})
		return m.release
	})
}

func TestRunsThatWaitForALimitFinishAfterItsRollback(t *testing.T) {
	inMixed(t, func(c mixed) {
		m := &mailer{takes: time.Hour}
		c.upgrade(4, m.release)
		time.Sleep(time.Second)
		old, err := m.workflow(false).Join(c.Node(0), entity.Sharding{Shards: 6, RebalanceEvery: -1})
		c.check(err)
		time.AfterFunc(3*time.Second, func() {
			if got := m.limited.Load(); got != mailsAtOnce {
				c.t.Errorf("%d attempts have begun under the limit", got)
			}
			c.leave(4)
		})
		c.within(time.Minute, func(ctx context.Context) error { return m.sendAll(ctx, old, 60) })
		<-c.Node(4).Done()
	})
}
