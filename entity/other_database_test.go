//go:build full || acceptance

package entity_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

func TestOnlyDurableTypesNeedOneDatabase(t *testing.T) {
	type database struct{ *store.Memory }
	for _, durableOn := range []string{"first", "second", "neither"} {
		synctest.Test(t, func(t *testing.T) {
			network, durable := transport.NewMemory(), entity.Stored[int]("balance")
			start := func(host string, seeds ...string) *troupe.Node {
				n := ok(troupe.Start(t.Context(), troupe.Config{
					Listen: host + ":2552", Seeds: seeds, Transport: network, Store: database{store.NewMemory()}, Log: slog.New(slog.DiscardHandler),
				}))
				t.Cleanup(n.Kill)
				ok(entity.InMemory[int]("visits").Join(n))
				if host == durableOn {
					ok(durable.Join(n))
				}
				return n
			}
			equal(t, start("first").WhenUp(t.Context()), nil)
			second := start("second", "first:2552")
			err := second.WhenUp(t.Context())
			equal(t, errors.Is(err, troupe.ErrRefused), durableOn != "neither")
			if err == nil {
				_, err = durable.Join(second)
			}
			if !strings.Contains(fmt.Sprint(err), "another database") {
				t.Errorf("with a durable type on %s: got %v, want an error for another database", durableOn, err)
			}
		})
	}
}
