package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// clients are what one node of the play has joined.
type clients struct {
	stock  *entity.Client[Stock]
	orders *workflow.Runs[Order, entity.None]
}

// A story is three nodes in one process, and the stand-in for the payment service.
type story struct {
	out     io.Writer
	cluster *troupetest.Cluster[clients]
	charges chan charge
}

// A charge is a request that the stand-in has received. It answers with the status that it is sent.
type charge struct {
	node   int
	key    string
	status chan<- int
}

func play(out io.Writer) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	s, mux, db, joined := &story{out: out, charges: make(chan charge)}, http.NewServeMux(), store.NewMemory(), 0
	mux.HandleFunc("POST /{node}/charge", func(w http.ResponseWriter, r *http.Request) { s.serveCharge(ctx, w, r) })
	bank := httptest.NewServer(mux)
	defer bank.Close()
	defer cancel()
	s.cluster, err = troupetest.Start(3, func(n *troupe.Node) (clients, error) {
		settings := &shop{payments: fmt.Sprint(bank.URL, "/", joined), confirmWithin: time.Minute}
		joined++
		stock, stockErr := Stocks.Join(n)
		orders, err := workflow.New("checkout", settings.checkout, workflow.Version(checkoutVersion)).Join(n)
		return clients{stock, orders}, errors.Join(stockErr, err)
	}, func(_ int, c *troupe.Config) {
		const brisk = 50 * time.Millisecond
		c.Store, c.Times = db, troupe.Times{InitialDelay: brisk, Gossip: brisk, LeaderActions: brisk}
	})
	if err != nil {
		return err
	}
	defer s.cluster.Close()
	if _, err := Add(ctx, s.cluster.App(0).stock, "lamp", Delivery{10}); err != nil {
		return err
	}
	fmt.Fprintln(out, "Three nodes are up, and 10 lamps are in stock.")
	return errors.Join(s.order(ctx, "order-1", http.StatusOK), s.order(ctx, "order-2", http.StatusPaymentRequired), s.order(ctx, "order-3", kill, http.StatusOK))
}

func (s *story) serveCharge(ctx context.Context, w http.ResponseWriter, r *http.Request) {
	node, _ := strconv.Atoi(r.PathValue("node"))
	status := make(chan int)
	select {
	case s.charges <- charge{node, r.Header.Get("Idempotency-Key"), status}:
		w.WriteHeader(<-status)
	case <-ctx.Done():
	}
}

// kill, as the answer to a charge, kills the node that waits for it.
const kill = 0

// order plays one order of two lamps, with the given answers to its attempts to charge.
func (s *story) order(ctx context.Context, id string, answers ...int) error {
	via, keys := 0, map[string]bool{}
	if err := s.cluster.App(via).orders.Start(ctx, id, Order{Items: map[string]int64{"lamp": 2}}); err != nil {
		return err
	} else if err := Confirmed.Send(ctx, s.cluster.App(via).orders, id, entity.None{}); err != nil {
		return err
	}
	for _, answer := range answers {
		select {
		case c := <-s.charges:
			if keys[c.key] = true; answer == kill {
				s.cluster.Kill(c.node)
				fmt.Fprintf(s.out, "%s reserves 2 lamps. node-%d is killed while it charges the card.\n", id, c.node)
				via, answer = (c.node+1)%3, http.StatusBadGateway
			} else {
				fmt.Fprintf(s.out, "%s holds 2 lamps. node-%d charges the card: %s.\n", id, c.node, http.StatusText(answer))
			}
			c.status <- answer
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c := s.cluster.App(via)
	if _, err := c.orders.Result(ctx, id); err != nil && !errors.Is(err, errDeclined) {
		return err
	}
	run, runErr := c.orders.Status(ctx, id)
	level, err := Available(ctx, c.stock, "lamp", entity.None{})
	fmt.Fprintf(s.out, "%s is %s, and has used %d payment key. %d lamps are left.\n", id, statusOf(run, entity.None{}).Status, len(keys), level.Available)
	return errors.Join(runErr, err)
}
