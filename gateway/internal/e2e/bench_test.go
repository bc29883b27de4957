// Package e2e tests the gateway with an SQL store and with tracing. In package gateway's own tests,
// those imports would make `go mod tidy` download their modules for every user.
package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/sqlite"
)

type Wallet struct{ Cents int64 }

type Amount struct {
	Cents int64 `json:"cents"`
}

var (
	Wallets = entity.Stored[Wallet]("wallet")
	Add     = entity.Method(Wallets, "add", func(w *Wallet, _ entity.Ctx, a Amount) (Amount, error) {
		w.Cents += a.Cents
		return Amount{w.Cents}, nil
	})
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// handWritten is the least that an application would write for one route.
func handWritten(wallets *entity.Client[Wallet]) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /wallets/{id}/add", func(w http.ResponseWriter, r *http.Request) {
		var amount Amount
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&amount); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		balance, err := Add(entity.WithKey(ctx, r.Header.Get("Idempotency-Key")), wallets, r.PathValue("id"), amount)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(balance) // the client may have gone
	})
	return mux
}

// BenchmarkKeyedWrite reports the gateway's rate over that of a hand-written handler on the same node, with
// 64 clients on loopback. Each iteration is 2,000 writes through each, and the order alternates.
func BenchmarkKeyedWrite(b *testing.B) {
	b.Run("memory", func(b *testing.B) { benchmarkKeyedWrite(b, store.NewMemory()) })
	b.Run("sqlite", func(b *testing.B) {
		db, err := sqlite.Open(b.Context(), sqlite.Config{Path: filepath.Join(b.TempDir(), "db")})
		check(err)
		defer db.Close()
		benchmarkKeyedWrite(b, db)
	})
}

const writesPerRound = 2000

func benchmarkKeyedWrite(b *testing.B, db store.Store) {
	node, err := troupe.Start(b.Context(), troupe.Config{Name: "bench", Listen: "127.0.0.1:0", Store: db, Log: slog.New(slog.DiscardHandler)})
	check(err)
	defer node.Kill()
	wallets, err := Wallets.Join(node)
	check(err)
	check(node.WhenUp(b.Context()))
	api := gateway.New(gateway.AllowAll)
	gateway.Post(api, "/wallets/{id}/add", wallets, Add)
	servers := [2]*httptest.Server{httptest.NewServer(api), httptest.NewServer(handWritten(wallets))}
	for _, s := range servers {
		defer s.Close()
		s.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = 64
		round(b, s)
	}
	var took [2]time.Duration
	for i := 0; b.Loop(); i++ {
		for _, side := range []int{i % 2, 1 - i%2} {
			took[side] += round(b, servers[side])
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(b.N*writesPerRound)/took[0].Seconds(), "gateway/s")
	b.ReportMetric(float64(b.N*writesPerRound)/took[1].Seconds(), "hand-written/s")
	b.ReportMetric(took[1].Seconds()/took[0].Seconds(), "ratio")
}

func round(b *testing.B, s *httptest.Server) time.Duration {
	var clients sync.WaitGroup
	var sent atomic.Int64
	began := time.Now()
	for range 64 {
		clients.Go(func() {
			for n := sent.Add(1); n <= writesPerRound; n = sent.Add(1) {
				r, err := http.NewRequest(http.MethodPost, fmt.Sprint(s.URL, "/wallets/", n%1000, "/add"), strings.NewReader(`{"cents":250}`))
				check(err)
				r.Header.Set("Idempotency-Key", rand.Text())
				response, err := s.Client().Do(r)
				check(err)
				if _, err := io.Copy(io.Discard, response.Body); err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
					b.Errorf("%s, %v", response.Status, err)
				}
			}
		})
	}
	clients.Wait()
	return time.Since(began)
}
