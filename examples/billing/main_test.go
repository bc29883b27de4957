package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

func ok[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestASubscriptionRenewsEachMonth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		ctx := ok(declare(t.Context(), sandbox, entity.Sharding{}))
		ok(Subscribe(ctx, Subscriptions, "ann", 0))
		time.Sleep(32 * 24 * time.Hour) // from the start of January 1
		if got := ok(Show(ctx, Subscriptions, "ann", entity.None{})); got.MonthsPaid != 2 {
			t.Errorf("on February 2: %+v, want 2 months paid", got)
		}
	})
}

func TestTheServiceAndAReport(t *testing.T) {
	url := pgtest.New(t).URL()
	t.Setenv("TROUPE_LISTEN", "127.0.0.1:0")
	db := ok(sql.Open("pgx", url))
	defer db.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	ok(db.ExecContext(ctx, string(ok(os.ReadFile("schema.sql")))+`INSERT INTO customers VALUES ('ann', 'a', true, 7), ('bob', 'b', false, 0)`))
	free := ok(new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0"))
	ok(0, free.Close())
	ended := make(chan error)
	go func() { ended <- run(ctx, url, free.Addr().String()) }()
	defer func() {
		cancel()
		ok(0, <-ended)
	}()
	await := func(method, path, token, want string) {
		t.Helper()
		for got := ""; !strings.HasPrefix(got, want); time.Sleep(20 * time.Millisecond) {
			r := ok(http.NewRequestWithContext(ctx, method, "http://"+free.Addr().String()+path, nil))
			r.Header.Set("Authorization", "Bearer "+token)
			response, err := http.DefaultClient.Do(r)
			if err == nil {
				got = fmt.Sprintf("%d %s", response.StatusCode, ok(io.ReadAll(response.Body)))
				ok(0, response.Body.Close())
			} else if ctx.Err() != nil {
				t.Fatalf("%s %s = %s, want %s", method, path, got, want)
			}
		}
	}
	await("GET", "/subscription", "a", `200 {"Active":true,"MonthsPaid":7}`)
	await("GET", "/subscription", "x", "401")
	await("GET", "/_troupe/why", "a", "401")
	await("POST", "/subscription", "b", "202")
	await("GET", "/subscription", "b", `200 {"Active":true,"MonthsPaid":0}`)

	n, _, stop, err := app.Embed(ctx, app.Service{Name: "billing"}, "-store", url, "-call-only")
	ok(0, err)
	subscriptions := ok(Subscriptions.Join(n.Node))
	ok(Renew(ctx, subscriptions, "bob", entity.None{}))
	ok(0, stop())
	await("GET", "/subscription", "b", `200 {"Active":true,"MonthsPaid":1}`)
}
