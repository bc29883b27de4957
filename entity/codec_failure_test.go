//go:build full || acceptance

package entity_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

// An intermittentCodec has a nonce, and fails the uses whose bits are set in failures.
type intermittentCodec struct{ uses, failures, nonce atomic.Uint64 }

func (*intermittentCodec) Name() string { return "intermittent" }

func (c *intermittentCodec) use() error {
	n := c.uses.Add(1) - 1
	if c.failures.Load()>>n&1 == 1 {
		return fmt.Errorf("%w: no key", entity.ErrTemporary)
	}
	return nil
}

func (c *intermittentCodec) Append(dst []byte, v any) ([]byte, error) {
	if err := c.use(); err != nil {
		return dst, err
	}
	return wire.CBOR.Append(append(dst, byte(c.nonce.Add(1))), v)
}

func (c *intermittentCodec) Decode(data []byte, into any) error {
	return cmp.Or(c.use(), wire.CBOR.Decode(data[min(1, len(data)):], into))
}

// The codec fails at each point of a creation, a change, and a call that changes nothing.
func TestIndexAndExpiryFollowTheStateWhereverTheCodecFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		codec := new(intermittentCodec)
		typ := entity.Stored[int]("number", entity.Codec(codec), entity.Expire(time.Hour))
		byValue := entity.NewIndex(typ, "value", func(n *int) ([]entity.IndexKey, int) { return []entity.IndexKey{{*n}}, *n }).PlainKeys()
		get := entity.View(typ, "get", func(n *int, _ entity.None) (int, error) { return *n, nil })
		set := entity.Method(typ, "set", func(n *int, _ entity.Ctx, to int) (bool, error) {
			*n = to
			return true, nil
		})
		setAndFind := entity.Transaction(typ, "set-and-find", func(n *int, c entity.Ctx, to int) (found bool, _ error) {
			*n = to
			for e, err := range byValue.Find(c, typ.On(c), entity.IndexQuery{Prefix: entity.IndexKey{to}}) {
				return e.Value == to, err
			}
			return to == 0, nil
		})
		ctx, sandbox := t.Context(), entity.NewStrictSandbox()
		defer sandbox.Close()
		client, serial := ok(typ.In(sandbox)), 0
		time.Sleep(time.Second) // the index is built
		for _, op := range []entity.Op[int, int, bool]{set, setAndFind} {
			for point := range 2 * 24 {
				for _, change := range [][2]int{{0, 1}, {-1, 1}, {0, 0}} {
					serial++
					id := fmt.Sprint(serial)
					ok(set(ctx, client, id, change[0]))
					codec.uses.Store(0)
					codec.failures.Store([]uint64{0b1, 0b11}[point%2] << (point / 2))
					found, err := op(ctx, client, id, change[1]*serial)
					codec.failures.Store(0)
					if !found && !errors.Is(err, entity.ErrTemporary) {
						t.Errorf("point %d of %v: the call has not found its change, and returns %v", point, change, err)
					}
				}
			}
		}
		entries, states := map[string]int{}, map[string]int{}
		for e, err := range byValue.Find(ctx, client, entity.IndexQuery{}) {
			entries[e.ID] = ok(e.Value, err)
		}
		for id, err := range client.IDs(ctx, "") {
			states[id] = ok(get(ctx, client, ok(id, err), entity.None{}))
		}
		equal(t, fmt.Sprint(entries), fmt.Sprint(states))
		sandbox.Restart()
		time.Sleep(3 * time.Hour) // a restart just after a change can double the time
		for id, err := range client.IDs(ctx, "") {
			t.Errorf("%s has not expired (%v)", id, err)
		}
	})
}

// A chain can be cyclic in each way that a codec follows. Only an application's codec accepts its type.
type chain struct {
	Next   *chain
	List   []chain
	Map    map[string]chain
	Any    any
	Parent *chain `cbor:"-"`
}

func TestAValueThatNestsWithoutEndFailsItsCall(t *testing.T) {
	changes := map[string]func(*chain){
		"a pointer":    func(c *chain) { c.Next = new(chain); c.Next.Next = c.Next },
		"a list":       func(c *chain) { c.List = make([]chain, 2); c.List[0].List, c.List[1].List = c.List, c.List },
		"a map":        func(c *chain) { c.Map = map[string]chain{}; c.Map["a"] = chain{Map: c.Map} },
		"an interface": func(c *chain) { c.Any = &c.Any },
		"more levels than the decoder reads": func(c *chain) {
			for range 20 {
				c.Next = &chain{Next: c.Next}
			}
		},
	}
	synctest.Test(t, func(t *testing.T) {
		typ := entity.Stored[chain]("chain", entity.Codec(new(intermittentCodec)))
		change := entity.Method(typ, "change", func(c *chain, _ entity.Ctx, how string) (int, error) {
			changes[how](c)
			return 0, nil
		})
		grow := entity.Method(typ, "grow", func(c *chain, _ entity.Ctx, _ chain) (int, error) {
			c.List = append(c.List, chain{Parent: c}) // this cycle is not encoded
			return len(c.List), nil
		})
		result := entity.Method(typ, "result", func(_ *chain, _ entity.Ctx, how string) (c chain, _ error) {
			changes[how](&c)
			return c, nil
		})
		ctx, sandbox := t.Context(), entity.NewStrictSandbox()
		defer sandbox.Close()
		client := ok(typ.In(sandbox))
		for how, apply := range changes {
			var arg chain
			apply(&arg)
			ok(grow(ctx, client, how, chain{}))
			_, inState := change(ctx, client, how, how)
			_, inArgument := grow(ctx, client, how, arg)
			_, inResult := result(ctx, client, how, how)
			for where, err := range map[string]error{"state": inState, "argument": inArgument, "result": inResult} {
				if !strings.Contains(fmt.Sprint(err), "nest") {
					t.Errorf("%s in the %s: got %v, want an error about the nesting", how, where, err)
				}
			}
			equal(t, ok(grow(ctx, client, how, chain{})), 2)
		}
	})
}
