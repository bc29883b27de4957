package entity_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
)

type setOf[K comparable] struct{ Members map[K]bool }

// The name of a generic type has the package path of each type argument, and is stored in schemas.
func TestAGenericTypeOfConnectionIDsKeepsItsName(t *testing.T) {
	type state struct{ Here setOf[entity.ConnectionID] }
	text, err := entity.Stored[state]("room").Schema()
	if err != nil || !strings.Contains(text, "troupe/entity.ConnectionID") {
		t.Errorf("got the schema\n%s\nand %v, want one that names the public ConnectionID", text, err)
	}
}

type listenerName string

func (n listenerName) CallerName() string { return string(n) }

func TestAWrappedPushThatReadsItsCtxCanBeListenedTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.InMemory[int]("room")
		said := entity.Push[string](typ, "said")
		var toSelf entity.PushOp[int, string] = func(c entity.Ctx, text string, _ ...string) {
			caller, _ := entity.Caller[listenerName](c)
			_, _ = c.Session()
			_, _ = c.Connection(), c.Seq()
			said.To(c, text, string(caller))
		}
		s := entity.NewStrictSandbox()
		defer s.Close()
		rooms, err := typ.In(s)
		if err != nil {
			t.Fatal(err)
		}
		for chunk, err := range toSelf.Listen(t.Context(), rooms, "a") {
			if err != nil || !chunk.Reset {
				t.Errorf("got %+v, %v; want a reset", chunk, err)
			}
			break
		}
	})
}

func TestEraseKeepsItsDeadlineDespiteANegativeTimeout(t *testing.T) {
	s := entity.NewStrictSandbox()
	defer s.Close()
	rooms, err := entity.Stored[int]("room").In(s)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := rooms.WithTimeout(-1).Erase(ctx, "a"); err != nil {
		t.Error(err)
	}
}
