package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/sqlite"
)

const storyAccount = "account-4711"

// A story is five nodes on loopback TCP that share one SQLite file.
type story struct {
	out     io.Writer
	db      *sqlite.Store
	nodes   []*troupe.Node
	clients []*entity.Client[Account]
}

func play(ctx context.Context, out io.Writer) error {
	dir, err := os.MkdirTemp("", "account")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	s := &story{out: out}
	if s.db, err = sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(dir, "account.db")}); err != nil {
		return err
	}
	defer s.close()
	for range 5 {
		if err := s.addNode(ctx); err != nil {
			return err
		}
	}
	fmt.Fprintln(out, "Five nodes are up and share one SQLite file.")
	for i := range 102 {
		if _, err := deposit(ctx, s.clients[i%5], storyAccount, 10); err != nil {
			return err
		}
	}
	return s.payAndCrash(ctx)
}

func (s *story) close() {
	for _, n := range s.nodes {
		n.Kill()
	}
	_ = s.db.Close() // the file is about to be deleted
}

func (s *story) addNode(ctx context.Context) error {
	const brisk = 50 * time.Millisecond
	node, err := troupe.Start(ctx, troupe.Config{
		Name: "account", Listen: "127.0.0.1:0", Store: s.db, Log: slog.New(slog.DiscardHandler),
		Times: troupe.Times{InitialDelay: brisk, Gossip: brisk, LeaderActions: brisk},
	})
	if err != nil {
		return err
	}
	client, err := accounts.Join(node)
	s.nodes, s.clients = append(s.nodes, node), append(s.clients, client)
	if err != nil {
		return err
	}
	return node.WhenUp(ctx)
}

// show prints the account and returns the index of its host.
func (s *story) show(ctx context.Context, via int) (int, error) {
	a, err := summarize(ctx, s.clients[via], storyAccount, entity.None{})
	if err != nil {
		return 0, err
	}
	host := slices.IndexFunc(s.nodes, func(n *troupe.Node) bool { return n.ID().Address.String() == a.Node })
	fmt.Fprintf(s.out, "%s runs on node-%d: balance %d after %d events.\n", storyAccount, host, a.Balance, a.Seq)
	return host, nil
}

func (s *story) payAndCrash(ctx context.Context) error {
	host, err := s.show(ctx, 0)
	if err != nil {
		return err
	}
	entry, keyed := (host+2)%len(s.nodes), entity.WithKey(ctx, "payment-1")
	balance, err := deposit(keyed, s.clients[entry], storyAccount, 250)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.out, "A payment of 250 enters at node-%d, takes one hop to node-%d and is persisted: balance %d.\n", entry, host, balance)

	s.nodes[host].Kill()
	stored, err := s.db.Load(ctx, driver.TypeID{Cluster: "account", Type: "account"},
		[]driver.Query{{Entity: storyAccount, Snapshot: true, Limit: driver.MaxPage}})
	if err != nil {
		return err
	}
	fmt.Fprintf(s.out, "node-%d is killed. The account recovers from the snapshot at event %d and %d later events.\n",
		host, stored[0].Snapshot.Seq, len(stored[0].Events))
	if _, err := s.show(ctx, entry); err != nil {
		return err
	}
	if balance, err = deposit(keyed, s.clients[entry], storyAccount, 250); err == nil {
		fmt.Fprintf(s.out, "The client repeats the payment with the same key: balance %d.\n", balance)
	}
	return err
}
