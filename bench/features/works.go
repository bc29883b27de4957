//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"
)

// outsideTime is the duration of a call to an outside service.
const outsideTime = 20 * time.Millisecond

// A work is one feature, with its implementations.
type work struct {
	name         string
	troupe, peer side
	credits      int64         // the cents that one operation adds to all balances
	pause        time.Duration // the intended part of its latency, which is not reported
}

// A side starts one instance of a service on a database.
type side func(url string) instance

// An instance is one replica of a service, with its own pool of connections.
type instance struct {
	run     func()                // performs one operation, and returns when it has had its effect
	balance func(id string) int64 // also creates the account
	stop    func()
}

func (p plan) works() []work {
	return []work{
		{"command", p.calling(p.command), p.sqlCommand(), 1, 0},
		{"logic", p.calling(p.command), p.sqlReadAndWrite(), 1, 0},
		{"transfer", p.calling(p.transfer), p.sqlTransfer(), 2, 0},
		{"reminder", p.calling(p.resetReminder), p.sqlDeadline(), 1, 0},
		{"signup", p.signingUp(), sqlSignUp(), 0, 0},
		{"message", p.calling(p.message), p.onRiver(false), 1, 0},
		{"task", p.calling(p.task), p.onRiver(true), 2, outsideTime},
		{"steps", p.running(threeSteps), p.onDBOS(dbosSteps, false), 0, 3 * outsideTime},
		// The first step runs while the caller waits to send the webhook.
		{"webhook", p.running(withWebhook), p.onDBOS(dbosWebhook, true), 0, p.webhookAfter + outsideTime},
		{"calls", p.running(threeCalls), p.onDBOS(dbosTransactions, false), 3, 0},
	}
}

func accountID(i int) string { return "account-" + strconv.Itoa(i) }

func (p plan) anyAccount() string { return accountID(rand.N(p.accounts)) }

func (p plan) twoAccounts() (from, to string) {
	i := rand.N(p.accounts)
	return accountID(i), accountID((i + 1 + rand.N(p.accounts-1)) % p.accounts)
}

func (p plan) threeAccounts() []string {
	return []string{p.anyAccount(), p.anyAccount(), p.anyAccount()}
}

func newKey() string { return fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()) }

func callOutside(context.Context) (int, error) {
	time.Sleep(outsideTime)
	return 1, nil
}

// unfinished has a channel for each operation that ends in the background, by its key.
// All instances share this process, so an operation may end on any of them.
var unfinished sync.Map

// await calls begin with a new key, and returns once finish has been called with that key.
func await(begin func(key string)) {
	key, done := newKey(), make(chan struct{})
	unfinished.Store(key, done)
	begin(key)
	select {
	case <-done:
	case <-time.After(time.Minute):
		panic("an operation has not finished within a minute")
	}
}

func finish(key string) {
	done, waiting := unfinished.LoadAndDelete(key)
	if waiting {
		close(done.(chan struct{}))
	}
}
