package app

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

func withMemoryStore() (c Config) {
	c.Node.Store = store.NewMemory()
	return c
}

func TestStartRequestsAndBackgroundWorkCarryTheNode(t *testing.T) {
	var startReturned atomic.Bool
	finalSum := make(chan string, 1)
	n, stop, wait := run(t, withMemoryStore(), func(ctx context.Context, n *Node) (http.Handler, error) {
		defer startReturned.Store(true)
		n.Go("consumer", func(ctx context.Context) error {
			if !startReturned.Load() {
				t.Error("the function began before the start function had returned")
			}
			<-ctx.Done()
			for !strings.Contains(n.Why().String(), `the shutdown waits for "consumer"`) {
				time.Sleep(time.Millisecond)
			}
			time.Sleep(200 * time.Millisecond) // a node that did not wait would have left
			finalSum <- fmt.Sprint(add(context.WithoutCancel(ctx), counters, "a", 100))
			return nil
		})
		if _, err := counters.Join(n.Node); err != nil {
			return nil, err
		}
		_, err := add(ctx, counters, "a", 1)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sum, err := add(r.Context(), counters, "a", 10)
			fmt.Fprint(w, sum, err)
		}), err
	})
	if got := get(n.URL); !strings.HasPrefix(got, "200 11 <nil>") {
		t.Errorf("the request got %s; want 11", got)
	}
	stop()
	if err := wait(); err != nil || len(finalSum) == 0 {
		t.Fatalf("Run returned %v, and the function has sent %d results; want nil and 1", err, len(finalSum))
	}
	if got := <-finalSum; got != "111 <nil>" {
		t.Errorf("the call during the shutdown got %s; want 111", got)
	}
}

func TestFailedBackgroundWorkIsReportedAndRestarted(t *testing.T) {
	var attempts, finished atomic.Int32
	third := make(chan time.Duration, 1)
	began := time.Now()
	n, stop, _ := run(t, withMemoryStore(), func(_ context.Context, n *Node) (http.Handler, error) {
		n.Go("once", func(context.Context) error {
			finished.Add(1)
			return nil
		})
		n.Go("consumer", func(ctx context.Context) error {
			switch attempts.Add(1) {
			case 1:
				began = time.Now()
				panic("a bug")
			case 2:
				return errors.New("the broker is down")
			}
			third <- time.Since(began)
			<-ctx.Done()
			return ctx.Err()
		})
		return nil, nil
	})
	defer stop()
	if took := <-third; took < 300*time.Millisecond {
		t.Errorf("the third attempt began after %v; want delays of 100 and 200 ms", took)
	}
	if why := n.Why().String(); !strings.Contains(why, `"consumer" is restarted after a failure: the broker is down`) || strings.Contains(why, `"once"`) {
		t.Errorf("want only the consumer's failure in:\n%s", why)
	}
	if finished.Load() != 1 {
		t.Errorf("a function that returned nil ran %d times", finished.Load())
	}
}

func TestBackgroundWorkRunsNeitherInACheckNorAfterAFailedStart(t *testing.T) {
	errRefused := errors.New("refused")
	start := func(ctx context.Context, n *Node) (http.Handler, error) {
		n.Go("consumer", func(context.Context) error {
			t.Error("the function has run")
			return nil
		})
		entity.Provide(n.Node, errRefused)
		time.Sleep(50 * time.Millisecond)
		return nil, entity.Get[error](ctx)
	}
	if _, err := Check(t.Context(), onFreePorts(t, withMemoryStore()), start); !errors.Is(err, errRefused) {
		t.Errorf("Check: %v; want %v", err, errRefused)
	}
	if err := Run(t.Context(), onFreePorts(t, withMemoryStore()), start); !errors.Is(err, errRefused) {
		t.Errorf("Run: %v; want %v", err, errRefused)
	}
}

func TestTheShutdownGivesUpOnBackgroundWorkThatHangs(t *testing.T) {
	c, release, running := withMemoryStore(), make(chan struct{}), make(chan struct{})
	defer close(release)
	c.GracePeriod = 5 * time.Second
	_, stop, wait := run(t, c, func(_ context.Context, n *Node) (http.Handler, error) {
		n.Go("deaf", func(context.Context) error {
			close(running)
			<-release
			return nil
		})
		return nil, nil
	})
	<-running
	stop()
	if err := wait(); err != nil {
		t.Errorf("Run: %v; want a graceful leave", err)
	}
}
