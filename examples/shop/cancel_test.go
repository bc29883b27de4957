package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A silentBank takes each payment, but its answers are lost until a given time.
type silentBank struct {
	until time.Time
	mu    sync.Mutex
	paths []string
}

func (b *silentBank) RoundTrip(r *http.Request) (*http.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.paths = append(b.paths, r.URL.Path)
	if time.Now().Before(b.until) {
		return nil, errors.New("connection reset")
	}
	return httptest.NewRecorder().Result(), nil
}

// The test is not parallel, because it replaces the transport of paymentClient.
func TestAnOrderThatIsStoppedDuringItsChargeIsRefunded(t *testing.T) {
	defer func() { paymentClient.Transport = nil }()
	for _, cancels := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b := &silentBank{until: time.Now().Add(3 * time.Minute)}
			paymentClient.Transport = b
			sandbox := entity.NewStrictSandbox()
			defer sandbox.Close()
			s := shop{payments: "http://bank.invalid", confirmWithin: time.Hour}
			orders, err := workflow.New("checkout", s.checkout, workflow.Version(checkoutVersion), workflow.Deadline(2*time.Minute)).In(sandbox)
			if err := errors.Join(err, orders.Start(t.Context(), "1", Order{})); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if cancels {
				if err := orders.Cancel(t.Context(), "1"); err != nil {
					t.Fatal(err)
				}
			}
			_, err = orders.Result(t.Context(), "1")
			got := slices.Compact(b.paths)
			if !errors.Is(err, workflow.ErrCancelled) || !slices.Equal(got, []string{"/charge", "/refund"}) {
				t.Errorf("cancelled: %t; the order has ended with %v after %v", cancels, err, got)
			}
		})
	}
}
