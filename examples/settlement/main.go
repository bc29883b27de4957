// Settlement records trades as events, sums them in an SQL table, and settles each position every night.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/deliver/cron"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/projection"
	_ "github.com/troupe-go/troupe/store/cassandra"
	_ "github.com/troupe-go/troupe/store/postgres"
	_ "github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/workflow"
)

type Position struct {
	Open int64 `json:"open"` // cents that are not yet settled
}

type Traded struct {
	Cents int64 `json:"cents" jsonschema:"minimum=1,maximum=100000000"`
}

type Settled struct{ Cents int64 }

func (p *Position) Apply(event any) {
	switch e := event.(type) {
	case Traded:
		p.Open += e.Cents
	case Settled:
		p.Open -= e.Cents
	}
}

func (p *Position) Trade(c entity.Ctx, t Traded) (Position, error) {
	c.Emit(t)
	return *p, nil
}

// Close takes the open amount out of the position, so that no other run can pay it too.
func (p *Position) Close(c entity.Ctx, _ entity.None) (int64, error) {
	cents := p.Open
	if cents > 0 {
		c.Emit(Settled{cents})
	}
	return cents, nil
}

var (
	Positions = entity.EventSourced("position", (*Position).Apply, entity.Event[Traded]("traded"), entity.Event[Settled]("settled"))
	Trade     = entity.Method(Positions, "trade", (*Position).Trade)
	Close     = entity.Method(Positions, "close", (*Position).Close)
	Settle    = workflow.New("settle", settle)
)

var Nightly = workflow.New("nightly", nightly,
	workflow.Schedule(cron.Schedule("0 2 * * *", "UTC")),
	workflow.CatchUp(6*time.Hour), workflow.NoOverlap(), workflow.Deadline(12*time.Hour))

// A Bank pays an amount once for each idempotency key.
type Bank func(ctx context.Context, key, account string, cents int64) error

// settle gives up on a payment after an hour. A cancellation waits for a step's retries, so the default of
// 24 hours would outlast the parent's deadline and delay the next night. Restarting the failed run pays it.
func settle(w workflow.Ctx, id string) (int64, error) {
	cents, err := workflow.Call(w, "close", Close, id, entity.None{})
	if err != nil || cents == 0 {
		return 0, err
	}
	return workflow.Step(w, "pay", func(ctx context.Context) (int64, error) {
		return cents, entity.Get[Bank](ctx)(ctx, entity.TaskKey(ctx), id, cents)
	}, entity.RetryFor(time.Hour))
}

func nightly(w workflow.Ctx, due time.Time) ([]int64, error) {
	ids, err := workflow.Step(w, "list", func(ctx context.Context) (ids []string, _ error) {
		for id, err := range Positions.From(ctx).IDs(ctx, "") {
			if err != nil {
				return nil, err
			}
			ids = append(ids, id)
		}
		return ids, nil
	})
	if err != nil {
		return nil, err
	}
	day := due.UTC().Format(time.DateOnly)
	return workflow.Each(w, "positions", ids, 20, func(w workflow.Ctx, id string) (int64, error) {
		return workflow.Child(w, "settle", Settle, entity.JoinID(day, id), id)
	})
}

const schema = `CREATE TABLE IF NOT EXISTS volumes (account text PRIMARY KEY, cents bigint)`

func addVolumes(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
	for _, e := range events {
		if traded, ok := e.Value.(Traded); ok {
			_, err := tx.ExecContext(ctx, `INSERT INTO volumes VALUES ($1, $2)
				ON CONFLICT (account) DO UPDATE SET cents = volumes.cents + excluded.cents`, e.Entity, traded.Cents)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func clearVolumes(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM volumes`)
	return err
}

func routes(positions *entity.Client[Position], db *sql.DB) http.Handler {
	api := gateway.New(gateway.AllowAll)
	gateway.Post(api, "/positions/{id}/trades", positions, Trade)
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.HandleFunc("GET /volume", func(w http.ResponseWriter, r *http.Request) {
		var cents int64
		if err := db.QueryRowContext(r.Context(), `SELECT coalesce(sum(cents), 0) FROM volumes`).Scan(&cents); err != nil {
			http.Error(w, "the read model is unavailable", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, cents)
	})
	return mux
}

var bank Bank = func(_ context.Context, key, account string, cents int64) error {
	fmt.Printf("paying %d cents to %q with key %q\n", cents, account, key)
	return nil
}

func start(ctx context.Context, n *app.Node) (http.Handler, error) {
	db, err := n.SQL()
	if err != nil {
		return nil, err
	}
	if err := app.CreateTables(ctx, db, schema); err != nil {
		return nil, err
	}
	entity.Provide(n.Node, bank)
	volumes := projection.Config{Name: "volumes", Handler: projection.ExactlyOnce(db, addVolumes, clearVolumes)}
	ctx, err = entity.Join(ctx, n.Node, n.Sharding, Positions, Settle, Nightly, projection.Of(Positions, volumes))
	if err != nil {
		return nil, err
	}
	return routes(Positions.From(ctx), db), nil
}

func main() { app.Main(app.Service{Name: "settlement", Start: start}) }
