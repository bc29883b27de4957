// Tour starts three nodes in one process, and keeps paying into a wallet while the wallet moves and its node crashes.
// The nodes talk over TCP. They share a store in memory, so that no database driver has to be compiled.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

type wallet struct{ Cents int }

type receipt struct {
	Cents int
	Node  nodeName
}

type nodeName string

func (w *wallet) deposit(c entity.Ctx, cents int) (receipt, error) {
	w.Cents += cents
	return receipt{w.Cents, entity.Get[nodeName](c)}, nil
}

var (
	wallets = entity.Stored[wallet]("wallet")
	deposit = entity.Method(wallets, "deposit", (*wallet).deposit)
)

func main() {
	err := run(context.Background(), os.Stdout)
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	t := &tour{out: out, db: store.NewMemory()}
	defer t.close()
	steps := []func(context.Context) error{
		t.start, t.start, t.start, t.pay("a"),
		t.leave, t.start, t.pay("b"),
		t.crash, t.pay("c"),
		t.repeat("b"), t.pay("d"),
	}
	for _, step := range steps {
		err := step(ctx)
		if err != nil {
			return err
		}
	}
	return nil
}

type tour struct {
	out     io.Writer
	db      store.Store
	members []member
	started int
	owner   nodeName // of the wallet, at the latest payment
}

type member struct {
	name    nodeName
	node    *troupe.Node
	wallets *entity.Client[wallet]
}

func (t *tour) start(ctx context.Context) error {
	const often = 200 * time.Millisecond // the defaults suit a real network
	node, err := troupe.Start(ctx, troupe.Config{
		Store: t.db, Log: slog.New(slog.DiscardHandler),
		Times: troupe.Times{InitialDelay: often, Gossip: often, LeaderActions: often, Reaper: often, JoinRetry: often},
	})
	if err != nil {
		return err
	}
	t.started++
	m := member{name: nodeName(fmt.Sprint("node-", t.started)), node: node}
	entity.Provide(node, m.name)
	m.wallets, err = wallets.Join(node, entity.Sharding{})
	t.members = append(t.members, m)
	if err != nil {
		return err
	}
	fmt.Fprintf(t.out, "%s joins the cluster at %s\n", m.name, node.ID().Address)
	return node.WhenUp(ctx)
}

// pay deposits 100 cents. The call waits while the wallet has no owner.
func (t *tour) pay(key string) func(context.Context) error {
	return func(ctx context.Context) error {
		r, err := deposit(entity.WithKey(ctx, key), t.members[0].wallets.WithTimeout(time.Minute), "ann", 100)
		if err != nil {
			return fmt.Errorf("payment %s: %w", key, err)
		}
		t.owner = r.Node
		fmt.Fprintf(t.out, "  payment %s: Ann has %d cents, says %s\n", key, r.Cents, r.Node)
		return nil
	}
}

func (t *tour) repeat(key string) func(context.Context) error {
	return func(ctx context.Context) error {
		fmt.Fprintf(t.out, "A client repeats payment %s, and gets the stored receipt without paying twice\n", key)
		return t.pay(key)(ctx)
	}
}

func (t *tour) leave(ctx context.Context) error {
	fmt.Fprintf(t.out, "%s leaves, so the wallet moves\n", t.owner)
	return t.removeOwner().Leave(ctx)
}

func (t *tour) crash(context.Context) error {
	fmt.Fprintf(t.out, "%s crashes, so another node loads the wallet from the store\n", t.owner)
	t.removeOwner().Kill()
	return nil
}

func (t *tour) removeOwner() *troupe.Node {
	i := slices.IndexFunc(t.members, func(m member) bool { return m.name == t.owner })
	node := t.members[i].node
	t.members = slices.Delete(t.members, i, i+1)
	return node
}

func (t *tour) close() {
	for _, m := range t.members {
		m.node.Kill()
	}
}
