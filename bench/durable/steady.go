package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/bench/internal/mark"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

// shortLived is a store whose results expire after ttl, which no option of an entity allows.
type shortLived struct {
	*postgres.Store
	ttl time.Duration
}

func (s shortLived) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		for i := range w.Results {
			w.Results[i].TTL = s.ttl
		}
	}
	return s.Store.Commit(ctx, b)
}

// steady runs keyed commands and keyed durable calls side by side, and prints the rates and the
// sizes of the tables at intervals. Stored entities keep the rest of the database from growing.
// A snapshot is open for the middle half of the time, as during a backup.
func steady(db *postgres.Store, sql *plain, length time.Duration) {
	const callers, senders = 1000, 64
	s, interval := newSystem(shortLived{db, *resultLife}), min(time.Minute, length/5)
	defer s.node.Kill()
	var commands, messages, failures atomic.Int64
	count := func(succeeded *atomic.Int64, err error) {
		if err != nil {
			succeeded = &failures
		}
		succeeded.Add(1)
	}
	var all sync.WaitGroup
	var done atomic.Bool
	for i := range callers + senders {
		all.Go(func() {
			for id := strconv.Itoa(i); !done.Load(); {
				if i < callers {
					_, err := save(keyed(), s.records, id, payload)
					count(&commands, err)
					continue
				}
				count(&messages, save.SendDurable(keyed(), s.records, id, payload))
				_, err := save.CallDurable(keyed(), s.records, id, payload) // keeps the backlog short
				count(&messages, err)
			}
		})
	}
	var backup atomic.Bool
	all.Go(func() {
		time.Sleep(length / 4)
		backup.Store(true)
		defer backup.Store(false)
		_, err := sql.pool.Exec(context.Background(), `SELECT pg_sleep($1)`, length.Seconds()/2) // a statement keeps its snapshot
		check(err)
	})
	fmt.Printf("%8s %11s %11s %11s %11s %11s %11s %10s %7s %7s\n", "time", "commands/s", "messages/s", "results MB", "inbox MB", "database MB", "expired", "overdue s", "backup", "errors")
	mark.Start()
	for began, tick, last := time.Now(), time.Tick(interval), time.Now(); last.Sub(began) < length-interval/2; {
		<-tick
		seconds := time.Since(last).Seconds()
		last = time.Now()
		rates := [...]float64{float64(commands.Swap(0)) / seconds, float64(messages.Swap(0)) / seconds}
		mark.Stop(int64((rates[0] + rates[1]) * seconds))
		var results, inbox, database, expired, overdue float64
		check(sql.pool.QueryRow(context.Background(), `SELECT pg_total_relation_size('journal_results') / 1e6,
			pg_total_relation_size('inbox_messages') / 1e6, pg_database_size(current_database()) / 1e6,
			pg_stat_get_tuples_deleted('journal_results'::regclass),
			greatest(0, extract(epoch FROM now() - (SELECT min(expires) FROM journal_results)))`).Scan(&results, &inbox, &database, &expired, &overdue))
		fmt.Printf("%8v %11.0f %11.0f %11.1f %11.1f %11.1f %11.0f %10.0f %7v %7d\n",
			last.Sub(began).Round(time.Second), rates[0], rates[1], results, inbox, database, expired, overdue, backup.Load(), failures.Swap(0))
	}
	done.Store(true)
	all.Wait()
}
