package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
)

type coinJar struct{ Coins int }

func declareJars() (*entity.Type[coinJar], entity.Op[coinJar, int, int]) {
	jars := entity.Stored[coinJar]("jar")
	return jars, entity.Method(jars, "add", func(p *coinJar, _ entity.Ctx, n int) (int, error) {
		p.Coins += n
		return p.Coins, nil
	})
}

func contextWith(t *testing.T, declarations ...entity.Joinable) context.Context {
	t.Helper()
	s := entity.NewStrictSandbox()
	t.Cleanup(s.Close)
	ctx, err := entity.Join(t.Context(), s, entity.Sharding{}, declarations...)
	if err != nil {
		t.Fatal(err)
	}
	return ctx
}

func TestADeclarationIsTheTargetOfACall(t *testing.T) {
	jars, add := declareJars()
	ctx := contextWith(t, jars)
	if n, err := add(ctx, jars, "ann", 2); n != 2 || err != nil {
		t.Errorf("with the declaration: %d, %v; want 2", n, err)
	}
	if n, err := add.CallDurable(ctx, jars, "ann", 3); n != 5 || err != nil {
		t.Errorf("a durable call with the declaration: %d, %v; want 5", n, err)
	}
	if n, err := add(t.Context(), jars.From(ctx), "ann", 1); n != 6 || err != nil {
		t.Errorf("with a client and a context that has no node: %d, %v; want 6", n, err)
	}
	for name, to := range map[string]entity.Target[coinJar]{"no node": jars, "nil": nil, "nil client": (*entity.Client[coinJar])(nil)} {
		if _, err := add(t.Context(), to, "ann", 1); !errors.Is(err, entity.ErrNotJoined) || entity.OutcomeOf(err) != entity.NotHandled {
			t.Errorf("%s: %v; want ErrNotJoined, which is not handled", name, err)
		}
	}
}

func TestAFailedTransactionUndoesItsCallsToADeclaration(t *testing.T) {
	jars, add := declareJars()
	const errRefused = entity.Error("refused")
	give := entity.Transaction(jars, "give", func(_ *coinJar, c entity.Ctx, to string) (int, error) {
		if _, err := add(c, jars, to, 5); err != nil {
			return 0, err
		}
		return 0, errRefused
	})
	ctx := contextWith(t, jars)
	if _, err := give(ctx, jars, "ann", "bob"); !errors.Is(err, errRefused) {
		t.Fatalf("the transaction returned %v; want %v", err, errRefused)
	}
	if n, err := add(ctx, jars, "bob", 0); n != 0 || err != nil {
		t.Errorf("bob has %d, %v; want 0", n, err)
	}
}

func TestFindingTheClientOfADeclarationAllocatesNothing(t *testing.T) {
	jars, _ := declareJars()
	ctx := contextWith(t, jars)
	var to entity.Target[coinJar] = jars
	if n := testing.AllocsPerRun(100, func() { to.From(ctx) }); n != 0 {
		t.Errorf("%v allocations; want 0", n)
	}
}

func TestAContextWithoutANodeIsNamedAsTheCause(t *testing.T) {
	jars, add := declareJars()
	contextWith(t, jars)
	const want = "the context carries no node"
	if _, err := add(t.Context(), jars, "ann", 1); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the call returned %v; want %q", err, want)
	}
	defer func() {
		if p := fmt.Sprint(recover()); !strings.Contains(p, want) {
			t.Errorf("Get panicked with %s; want %q", p, want)
		}
	}()
	entity.Get[int](t.Context())
}
