package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// patience is how long a caller waits. It does not try again.
const patience = 2 * time.Second

// A target is a running service.
type target struct {
	addresses []string // of its processes
	client    http.Client
}

func newTarget(address string) *target {
	return &target{[]string{address}, http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}}
}

// deposit makes a keyed call to one of a million wallets.
func (t *target) deposit() error {
	return t.post(fmt.Sprintf("/wallets/%d/deposit", rand.N(1_000_000)))
}

func (t *target) post(path string) error { return t.send(http.MethodPost, path, "1") }

func (t *target) send(method, path, body string) error {
	r, err := http.NewRequestWithContext(context.Background(), method, "http://"+t.addresses[rand.N(len(t.addresses))]+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Idempotency-Key", fmt.Sprint(rand.Uint64()))
	response, err := t.client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return errors.New(response.Status)
	}
	return err
}

// capacityFor returns the rate of 32 callers that each wait for their last call.
func capacityFor(call func() error, length time.Duration) float64 {
	var callers sync.WaitGroup
	var succeeded atomic.Int64
	began := time.Now()
	for range 32 {
		callers.Go(func() {
			for time.Since(began) < length {
				if err := call(); err == nil {
					succeeded.Add(1)
				}
			}
		})
	}
	callers.Wait()
	return float64(succeeded.Load()) / time.Since(began).Seconds()
}

// A summary describes the calls that were due in the measured time.
type summary struct {
	rate   float64       // of the successful ones, a second
	p99    time.Duration // of those, from when they were due
	failed int
}

// offer starts calls at a fixed rate, whether or not earlier ones have ended. It returns once the last has started.
func offer(call func() error, rate float64, length, warmUp time.Duration) (result func() summary) {
	var calls sync.WaitGroup
	began, took := time.Now(), make([]time.Duration, int(rate*length.Seconds()))
	for i := range took {
		due := began.Add(time.Duration(float64(i) / rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		calls.Go(func() {
			if err := call(); err == nil {
				took[i] = time.Since(due)
			}
		})
	}
	return func() summary {
		calls.Wait()
		measured := took[int(rate*warmUp.Seconds()):]
		good := slices.DeleteFunc(measured, func(d time.Duration) bool { return d == 0 })
		s := summary{rate: float64(len(good)) / (length - warmUp).Seconds(), failed: len(measured) - len(good)}
		slices.Sort(good)
		if len(good) > 0 {
			s.p99 = good[len(good)*99/100]
		}
		return s
	}
}

// awaitNormal goes on at a low rate. It returns the time until the first second in which no call fails, and the p99 is
// at most twice the normal one. It gives up after a minute.
func (t *target) awaitNormal(rate float64, normal time.Duration) (after time.Duration) {
	var seconds []func() summary
	for after < time.Minute {
		seconds = append(seconds, offer(t.deposit, rate, time.Second, 0))
		if len(seconds) <= int(patience/time.Second) { // asking earlier could pause the load
			continue
		}
		if s := seconds[0](); s.failed == 0 && s.p99 <= 2*normal {
			break
		}
		seconds, after = seconds[1:], after+time.Second
	}
	return after
}
