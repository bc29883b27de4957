package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	_ "github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/workflow"
)

// All services have their default settings. A deposit changes a wallet, and stores its idempotency key in keyTable.
var services = map[string]struct {
	serve    func()
	keyTable string
}{
	"troupe": {func() { serveTroupe(nil) }, "troupe.journal_results"},
	"shop":   {func() { serveTroupe(order) }, "troupe.journal_results"},
	"saga":   {func() { serveTroupe(saga) }, "troupe.journal_results"},
	"trip":   {func() { serveTroupe(trip) }, "troupe.journal_results"},
	"pgx":    {func() { exit(servePgx(context.Background())) }, "deposits"},
}

var (
	wallets = entity.Stored[int64]("wallet")
	credit  = entity.Method(wallets, "deposit", func(cents *int64, _ entity.Ctx, n int64) (int64, error) {
		*cents += n
		return *cents, nil
	})
	transfer = entity.Transaction(wallets, "transfer", func(cents *int64, c entity.Ctx, n int64) (int64, error) {
		*cents -= n
		return credit(c, wallets.On(c), "savings of "+c.ID(), n)
	})
	balance = entity.View(wallets, "balance", func(cents *int64, _ entity.None) (int64, error) { return *cents, nil })
	order   = workflow.New("order", func(w workflow.Ctx, cents int64) (int64, error) {
		for _, name := range []string{"seller", "carrier", "platform"} {
			if _, err := workflow.Call(w, name, credit, name+" of "+w.ID(), cents); err != nil {
				return 0, err
			}
		}
		return cents, nil
	})
	shipment = workflow.New("shipment", func(w workflow.Ctx, cents int64) (int64, error) {
		return workflow.Call(w, "carrier", credit, "carrier of "+w.ID(), cents)
	})
	saga = workflow.New("saga", func(w workflow.Ctx, cents int64) (int64, error) {
		if _, err := workflow.Call(w, "buyer", credit, "buyer of "+w.ID(), cents); err != nil {
			return 0, err
		}
		if _, err := workflow.Child(w, "ship", shipment, w.ID(), cents); err != nil {
			return 0, err
		}
		return workflow.Call(w, "seller", credit, "seller of "+w.ID(), cents)
	})
	trip = workflow.New("trip", func(w workflow.Ctx, cents int64) (int64, error) {
		for _, name := range []string{"flight", "hotel", "car"} {
			if _, err := workflow.Step(w, "book "+name, func(context.Context) (string, error) { return name, nil }); err != nil {
				return 0, err
			}
			if _, err := workflow.Call(w, "pay "+name, credit, name+" of "+w.ID(), cents); err != nil {
				return 0, err
			}
		}
		return workflow.Child(w, "order", order, w.ID(), cents)
	})
)

// serveTroupe takes the workflow of orders, or nil.
func serveTroupe(orders *workflow.Workflow[int64, int64]) {
	app.Main(app.Service{Name: "wallet", Start: func(_ context.Context, n *app.Node) (http.Handler, error) {
		client, err := wallets.Join(n.Node, n.Sharding)
		if err != nil {
			return nil, err
		}
		api := gateway.New(gateway.AllowAll)
		gateway.Post(api, "/wallets/{id}/deposit", client, credit)
		gateway.Post(api, "/wallets/{id}/transfer", client, transfer)
		gateway.Get(api, "/wallets/{id}", client, balance)
		if orders != nil {
			return addOrders(n, api, orders)
		}
		return api, nil
	}})
}

// addOrders adds the route that starts an order, and two for the measurement.
func addOrders(n *app.Node, api *gateway.API, orders *workflow.Workflow[int64, int64]) (http.Handler, error) {
	runs, err := orders.Join(n.Node, n.Sharding)
	if err == nil && orders == saga {
		_, err = shipment.Join(n.Node, n.Sharding)
	}
	if err == nil && orders == trip {
		_, err = order.Join(n.Node, n.Sharding)
	}
	if err != nil {
		return nil, err
	}
	gateway.Start(api, "/orders/{id}", runs)
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.HandleFunc("POST /complete/{id}", func(w http.ResponseWriter, r *http.Request) {
		err := runs.Start(r.Context(), r.PathValue("id"), 1)
		if err == nil {
			_, err = runs.Result(r.Context(), r.PathValue("id"))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	mux.HandleFunc("GET /counts", func(w http.ResponseWriter, _ *http.Request) {
		stats := runs.Stats()
		_ = json.NewEncoder(w).Encode(orderCounts{stats.Started, stats.Succeeded}) // the reader reports a failure
	})
	return mux, nil
}

func servePgx(ctx context.Context) error {
	pool, err := pgxpool.New(ctx, os.Getenv("TROUPE_STORE"))
	if err != nil {
		return err
	}
	_, err = pool.Exec(ctx, `CREATE TABLE wallets (id text PRIMARY KEY, cents bigint); CREATE TABLE deposits (key text PRIMARY KEY)`)
	if err != nil {
		return err
	}
	const deposit = `WITH key AS (INSERT INTO deposits VALUES ($1))
		INSERT INTO wallets VALUES ($2, $3) ON CONFLICT (id) DO UPDATE SET cents = wallets.cents + $3 RETURNING cents`
	http.HandleFunc("POST /wallets/{id}/deposit", func(w http.ResponseWriter, r *http.Request) {
		var cents int64
		err := json.NewDecoder(r.Body).Decode(&cents)
		if err == nil {
			err = pool.QueryRow(r.Context(), deposit, r.Header.Get("Idempotency-Key"), r.PathValue("id"), cents).Scan(&cents)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, cents)
	})
	return (&http.Server{Addr: os.Getenv("TROUPE_HTTP"), ReadTimeout: 10 * time.Second}).ListenAndServe()
}

// start runs a service in a new process, and waits until it answers.
func start(ctx context.Context, name, database string) (_ *target, stop func(), err error) {
	if services[name].serve == nil {
		return nil, nil, errors.New("no such service")
	}
	cmd := exec.CommandContext(ctx, os.Args[0])
	cmd.Env = append(os.Environ(), serveVariable+"="+name, "TROUPE_STORE="+database, "GOGC=", "GOMEMLIMIT=off")
	var address string
	for _, variable := range []string{"TROUPE_LISTEN", "TROUPE_MANAGE", "TROUPE_HTTP"} {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, nil, err
		}
		address = l.Addr().String()
		cmd.Env = append(cmd.Env, variable+"="+address)
		l.Close()
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, err
	}
	stop = func() { _ = errors.Join(cmd.Process.Kill(), cmd.Wait()) } // the error is that it was killed
	to := newTarget(address)
	for began := time.Now(); time.Since(began) < 30*time.Second; time.Sleep(100 * time.Millisecond) {
		err = to.deposit()
		if err == nil {
			return to, stop, nil
		}
	}
	stop()
	return nil, nil, fmt.Errorf("the service does not answer: %w", err)
}

// startNodes is start for a cluster.
func startNodes(ctx context.Context, name, database string, nodes int) (_ *target, stop func(), _ error) {
	to, stopFirst, err := start(ctx, name, database)
	if err != nil || nodes <= 1 {
		return to, stopFirst, err
	}
	others, stopOthers, err := startNodes(ctx, name, database, nodes-1)
	if err != nil {
		stopFirst()
		return nil, nil, err
	}
	to.addresses = append(to.addresses, others.addresses...)
	return to, func() { stopOthers(); stopFirst() }, nil
}

// With perRow, both services have about the same capacity, and five times that leaves processor time for the callers.
const perRow = 1500 * time.Microsecond

// limitDatabase gives each new row some time on one shared resource, as a slow disk would.
func limitDatabase(ctx context.Context, url string, rowTime time.Duration, tables ...string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	statements := []string{`
		CREATE FUNCTION public.slow_disk() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM pg_advisory_xact_lock(1);
			PERFORM pg_sleep(` + fmt.Sprint(rowTime.Seconds()) + `);
			RAISE no_data_found; -- undoes this block, which releases the lock
		EXCEPTION WHEN no_data_found THEN RETURN NEW; END $$`}
	for _, table := range tables {
		statements = append(statements, `CREATE TRIGGER slow_disk BEFORE INSERT ON `+table+` FOR EACH ROW EXECUTE FUNCTION public.slow_disk()`)
	}
	for _, statement := range statements { // one at a time, since a lock on several tables could deadlock with the service
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}
