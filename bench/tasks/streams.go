package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/workflow"
)

func streaming(ctx context.Context) {
	node, stop := start(ctx, "streams", open(ctx))
	defer stop()
	var written sync.Map // a token to its time
	tokens := entity.NewStream[string]("tokens")
	check(tokens.Join(node))
	runs := must(workflow.New("answer", func(w workflow.Ctx, count int) (int, error) {
		return workflow.Step(w, "answer", func(ctx context.Context) (int, error) {
			ticks := time.Tick(2 * time.Millisecond)
			for i := range count {
				<-ticks
				token := fmt.Sprintf("%08d", i)
				written.Store(token, time.Now())
				check(tokens.Write(ctx, token))
			}
			return count, nil
		})
	}).Join(node))
	api := gateway.New(gateway.AllowAll)
	gateway.Stream(api, "/answers/{id}", runs, tokens)
	server := httptest.NewServer(api)
	defer server.Close()
	cpu := cpuMeter(ctx)
	for _, count := range []int{100, 1000, 10_000} { // the first warms up
		id, stored, before := fmt.Sprint(count), storedBytes(ctx), cpu()
		check(runs.Start(ctx, id, count))
		var delays []time.Duration
		for chunk, err := range client.Read[string](ctx, client.New(server.URL), "/answers/"+id, 0) {
			at, _ := written.Load(must(chunk, err).Value)
			delays = append(delays, time.Since(at.(time.Time)))
		}
		used := cpu() - before
		fmt.Printf("%d tokens: %d B sent, %d B stored, %v of CPU; delay p50 %v, p99 %v, longest %v\n", len(delays), sentBytes(ctx, server.URL+"/answers/"+id),
			storedBytes(ctx)-stored, used, percentile(delays, 50), percentile(delays, 99), slices.Max(delays).Round(time.Microsecond))
	}
}

func sentBytes(ctx context.Context, address string) int64 {
	response, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, address, nil)))
	check(err)
	defer response.Body.Close()
	return must(io.Copy(io.Discard, response.Body))
}

// storedBytes returns the size of all rows of the journal, without their indexes.
func storedBytes(ctx context.Context) (bytes int) {
	conn := must(pgx.Connect(ctx, *url))
	check(conn.QueryRow(ctx, `SELECT coalesce(sum(pg_column_size(e.*)), 0) FROM `+pgx.Identifier{*schema, "journal_events"}.Sanitize()+` e`).Scan(&bytes))
	check(conn.Close(ctx))
	return bytes
}
