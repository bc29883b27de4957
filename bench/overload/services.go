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
)

// Both services have their default settings. A deposit changes a wallet, and stores its idempotency key in keyTable.
var services = map[string]struct {
	serve    func()
	keyTable string
}{
	"troupe": {serveTroupe, "troupe.journal_results"},
	"pgx":    {func() { exit(servePgx(context.Background())) }, "deposits"},
}

func serveTroupe() {
	wallets := entity.Stored[int64]("wallet")
	deposit := entity.Method(wallets, "deposit", func(cents *int64, _ entity.Ctx, n int64) (int64, error) {
		*cents += n
		return *cents, nil
	})
	app.Main(app.Service{Name: "wallet", Start: func(_ context.Context, n *app.Node) (http.Handler, error) {
		client, err := wallets.Join(n.Node, n.Sharding)
		if err != nil {
			return nil, err
		}
		api := gateway.New(gateway.AllowAll)
		gateway.Post(api, "/wallets/{id}/deposit", client, deposit)
		return api, nil
	}})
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

// limitDatabase gives each deposit a millisecond or two on one shared resource, as a slow disk would. Both services then
// have about the same capacity, and five times that leaves processor time for the callers.
func limitDatabase(ctx context.Context, url, table string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, `
		CREATE FUNCTION public.slow_disk() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM pg_advisory_xact_lock(1);
			PERFORM pg_sleep(0.0015);
			RAISE no_data_found; -- undoes this block, which releases the lock
		EXCEPTION WHEN no_data_found THEN RETURN NEW; END $$;
		CREATE TRIGGER slow_disk BEFORE INSERT ON `+table+` FOR EACH ROW EXECUTE FUNCTION public.slow_disk()`)
	return err
}
