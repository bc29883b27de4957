package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// diskRate is the number of rows that the slow disk writes in a second.
const diskRate = 60

// slowDisk counts the rows that are written. Once the table public.slow has a row, each waits for its turn at diskRate, as
// with a disk at its limit. A row that is rolled back has used its turn too.
var slowDisk = []string{
	`CREATE SEQUENCE public.slots; CREATE SEQUENCE public.written; CREATE TABLE public.slow ()`,
	fmt.Sprintf(`CREATE FUNCTION public.cap() RETURNS trigger LANGUAGE plpgsql SET jit = off AS $$
	DECLARE
		clock float8 := date_part('epoch', clock_timestamp()) * %[1]d;
		slot bigint := nextval('public.slots');
	BEGIN
		PERFORM nextval('public.written');
		IF slot < clock - 6 OR NOT EXISTS (TABLE public.slow) THEN
			PERFORM setval('public.slots', clock::bigint - 6);
		ELSIF slot > clock THEN
			PERFORM pg_sleep((slot - clock) / %[1]d);
		END IF;
		RETURN NULL;
	END $$`, diskRate),
	`CREATE TRIGGER cap AFTER INSERT OR UPDATE ON troupe.journal_events FOR EACH ROW EXECUTE FUNCTION public.cap()`,
	`CREATE TRIGGER cap AFTER INSERT OR UPDATE ON troupe.journal_snapshots FOR EACH ROW EXECUTE FUNCTION public.cap()`,
	`CREATE TRIGGER cap AFTER INSERT OR UPDATE ON troupe.inbox_messages FOR EACH ROW EXECUTE FUNCTION public.cap()`,
}

// A diskLoad is half deposits, 20 % transfers, 15 % starts of runs and 15 % reads.
type diskLoad struct {
	to         *target
	db         *pgx.Conn
	rowsPerRun float64
	requests   atomic.Int64
	callRows   atomic.Int64 // that successful deposits and transfers have written
	badCalls   atomic.Int64 // requests other than starts that have failed, or have taken half of their time
}

// capacity returns the requests a second that use the whole disk.
func (l *diskLoad) capacity() float64 { return diskRate / (0.5*1 + 0.2*2 + 0.15*l.rowsPerRun) }

func (l *diskLoad) request() (err error) {
	const mix = "dtdsdrdtdsdrdtdsdrdt"
	began, rows := time.Now(), int64(0)
	wallet := fmt.Sprint("/wallets/", rand.N(1_000_000))
	number := l.requests.Add(1)
	switch mix[number%int64(len(mix))] {
	case 's':
		return l.to.startOrder()
	case 'd':
		rows, err = 1, l.to.deposit()
	case 't':
		rows, err = 2, l.to.post(wallet+"/transfer")
	default:
		err = l.to.send(http.MethodGet, wallet, "")
	}
	if err == nil {
		l.callRows.Add(rows)
	}
	if err != nil || time.Since(began) > l.to.client.Timeout/2 {
		l.badCalls.Add(1)
	}
	return err
}

// diskTotals are counted from the start.
type diskTotals struct {
	usefulRows, writtenRows float64
	badCalls, rollbacks     int64
	orderCounts
}

func (l *diskLoad) totals(ctx context.Context) (t diskTotals, err error) {
	t.orderCounts, err = l.to.countOrders(ctx)
	t.usefulRows, t.badCalls = float64(l.callRows.Load())+float64(t.Finished)*l.rowsPerRun, l.badCalls.Load()
	row := l.db.QueryRow(ctx, `SELECT last_value, (SELECT sum(xact_rollback)::bigint FROM pg_stat_database) FROM public.written`)
	return t, errors.Join(err, row.Scan(&t.writtenRows, &t.rollbacks))
}

// prepare counts the rows of a run, and then slows the disk down.
func (l *diskLoad) prepare(ctx context.Context) error {
	const runs = 20
	capacityFor(l.to.completeOrder, 3*time.Second) // places the shards, and opens connections
	time.Sleep(time.Second)
	for _, statement := range slowDisk { // one at a time, since a lock on several tables could deadlock with the service
		if _, err := l.db.Exec(ctx, statement); err != nil {
			return err
		}
	}
	var all sync.WaitGroup
	errs := make([]error, runs)
	for i := range errs {
		all.Go(func() { errs[i] = l.to.completeOrder() })
	}
	all.Wait()
	counted, unread := l.totals(ctx)
	l.rowsPerRun = counted.writtenRows / runs
	_, err := l.db.Exec(ctx, `INSERT INTO public.slow DEFAULT VALUES`)
	return errors.Join(append(errs, unread, err)...)
}

// offer makes requests at a multiple of the capacity, and prints a row of the table.
func (l *diskLoad) offer(ctx context.Context, factor float64, length time.Duration) (useful float64, badCalls int64, _ error) {
	before, unread := l.totals(ctx)
	offer(l.request, factor*l.capacity(), length, 0)
	after, err := l.totals(ctx)
	possible := diskRate * length.Seconds()
	useful, badCalls = (after.usefulRows-before.usefulRows)/possible, after.badCalls-before.badCalls
	fmt.Printf("| %g | %v | %.2f | %.2f | %d | %d | %d |\n", factor, length, (after.writtenRows-before.writtenRows)/possible, useful,
		badCalls, after.rollbacks-before.rollbacks, int64(after.Started-after.Finished))
	return useful, badCalls, errors.Join(unread, err)
}

// measureDisk overloads nodes on a slow disk for a minute, and checks that they stay useful and then recover.
func measureDisk(ctx context.Context, nodes int) error {
	db, err := postgrestest.Start()
	if err != nil {
		return err
	}
	defer db.Close()
	to, stop, err := startNodes(ctx, "trip", db.URL(), nodes)
	if err != nil {
		return err
	}
	defer stop()
	conn, err := pgx.Connect(ctx, db.URL())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	l := &diskLoad{to: to, db: conn}
	to.client.Timeout = time.Minute
	if err := l.prepare(ctx); err != nil {
		return err
	}
	to.client.Timeout = 3 * time.Second
	fmt.Printf("A run writes %.0f rows, and the capacity is %.1f requests a second.\n\n", l.rowsPerRun, l.capacity())
	fmt.Println("| Load | For | Disk in use | Useful | Slow or failed calls | Rollbacks | Unfinished runs |\n|--:|--:|--:|--:|--:|--:|--:|")
	_, _, before := l.offer(ctx, 0.7, 10*time.Second)
	useful, _, during := l.offer(ctx, 3, time.Minute)
	_, _, recovering := l.offer(ctx, 0.7, 20*time.Second)
	_, badCalls, after := l.offer(ctx, 0.7, 30*time.Second)
	if err := errors.Join(before, during, recovering, after); err != nil {
		return err
	}
	if useful < 0.55 || badCalls > 0 {
		return errors.New("want at least 0.55 useful under overload, and no slow or failed call from 20 s afterwards")
	}
	return nil
}
