package entity_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/troupetest"
)

// clientOfAnotherNode returns the client of a node that hosts none of the type's entities.
func clientOfAnotherNode(t *testing.T, typ *entity.Type[int]) *entity.Client[int] {
	t.Helper()
	join := func(n *troupe.Node) (*entity.Client[int], error) { return typ.Join(n, entity.Sharding{Role: "host"}) }
	return troupetest.New(t, 2, join, func(i int, c *troupe.Config) {
		if i == 0 {
			c.Roles = []string{"host"}
		}
	}).App(1)
}

// The records of calls are reused, and their batches wait for the callers that were woken with them.
func TestCallersThatAreWokenTogetherGetTheirOwnResultsWithoutDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.InMemory[int]("echo")
		echo := entity.Method(typ, "echo", func(_ *int, _ entity.Ctx, text string) (string, error) { return text, nil })
		client := clientOfAnotherNode(t, typ)
		ok(echo(t.Context(), client, "a", ""))
		began := time.Now()
		var callers sync.WaitGroup
		for caller := range 32 {
			callers.Go(func() {
				for i := range caller { // so each round has a caller that does not call again
					ctx, text := t.Context(), strings.Repeat(fmt.Sprint(caller, i), i*i*i)
					if i%5 == 0 {
						ctx = entity.WithKey(ctx, text+"key")
					}
					if got, err := echo(ctx, client, "a", text); got != text || err != nil {
						t.Errorf("call %d of caller %d: %.20q, %v; want %.20q", i, caller, got, err, text)
					}
				}
			})
		}
		callers.Wait()
		equal(t, time.Since(began), 0)
	})
}

// A marshalingCodec returns the encoding in place of the buffer that it is given.
type marshalingCodec struct{}

func (marshalingCodec) Name() string                           { return "marshaling" }
func (marshalingCodec) Append(_ []byte, v any) ([]byte, error) { return json.Marshal(v) }
func (marshalingCodec) Decode(data []byte, into any) error     { return json.Unmarshal(data, into) }

func TestAnArgumentArrivesWholeIfItsCodecIgnoresTheBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sent = int64(1234567890123456789)
		typ := entity.InMemory[int]("echo", entity.Codec(marshalingCodec{}))
		echo := entity.Method(typ, "e", func(_ *int, _ entity.Ctx, n int64) (int64, error) { return n, nil })
		client := clientOfAnotherNode(t, typ)
		for range 3 { // the first call waits for a route
			equal(t, ok(echo(t.Context(), client, "a", sent)), sent)
		}
	})
}

func TestACtxThatIsKeptStillDescribesItsOwnCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ, kept := entity.InMemory[int]("hoarder"), make(chan entity.Ctx, 1)
		keep := entity.Method(typ, "keep", func(_ *int, c entity.Ctx, usesIt bool) (key string, _ error) {
			kept <- c
			if usesIt {
				key = c.Key("k")
			}
			return key, nil
		})
		client := clientOfAnotherNode(t, typ)
		var keys []string
		var deadlines []time.Time
		for i := range 100 {
			timeout := time.Duration(i+1) * time.Minute
			ok(keep(t.Context(), client, strconv.Itoa(i), false)) // the first call waits for a route
			<-kept
			deadlines = append(deadlines, time.Now().Add(timeout))
			keys = append(keys, ok(keep(t.Context(), client.WithTimeout(timeout), strconv.Itoa(i), i%2 == 0)))
			defer func(c entity.Ctx) {
				deadline, _ := c.Deadline()
				equal(t, c.ID(), strconv.Itoa(i))
				equal(t, deadline.Sub(deadlines[i]), 0)
				equal(t, c.Err(), context.Canceled)
				if keys[i] == "" {
					keys[i] = c.Key("k")
				}
				equal(t, c.Key("k"), keys[i])
			}(<-kept)
		}
		synctest.Wait()
	})
}
