//go:build full || acceptance

package sagas

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
)

const errDeclined = entity.Error("declined")

var errLost = errors.New("no reply")

// An effect is a line of the ledger. Key is set for a charge. Round is the item of a loop, and begins its steps' names.
type effect struct{ Order, Item, Part, Key, Round string }

func (e effect) withKey(key string) effect {
	e.Key = key
	return e
}

func (e effect) String() string { return e.Order + "/" + e.Item + e.Part }

// A balance counts how often an effect is in force, and has the extremes of that count.
type balance struct{ Now, Least, Most int }

func (b *balance) add(n int) {
	b.Now += n
	b.Least, b.Most = min(b.Least, b.Now), max(b.Most, b.Now)
}

// An order is one run of a story, with its account at the bank.
type order struct {
	*story
	id, operator              string
	began                     time.Time
	restarts, refusals, skips int
	lastRestart               error
	repeatsVouched            bool // its operator has had it go back although its compensations had not run
	skipsVouched              bool // its operator has accepted a difference that may repeat or abandon an effect

	mu       sync.Mutex
	diary    []string
	attempts map[string]int
	answers  map[string]error // by idempotency key
	paid     map[string]balance
	unvoided map[string]int // the charges that voidAll would refund
}

func (o *order) String() string {
	return fmt.Sprintf("%s %v, %s %s\n%s", o.id, o.parts, o.victim, o.trouble, strings.Join(o.diary, "\n"))
}

func (o *order) notef(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.diary = append(o.diary, fmt.Sprintf("%6.1f ", time.Since(o.began).Seconds())+fmt.Sprintf(format, args...))
}

func (o *order) troubleOf(e effect) string {
	if e.Part == o.victim && time.Since(o.began) < o.until && !strings.HasPrefix(e.Item, "0") {
		return o.trouble
	}
	return ""
}

func (o *order) book(e effect, n int) {
	b := o.paid[e.String()]
	b.add(n)
	o.paid[e.String()] = b
}

func (o *order) charge(ctx context.Context, e effect) error {
	trouble := o.troubleOf(e)
	return o.request(ctx, e.Item+e.Part, trouble, func() error {
		if trouble == "declined" {
			return errDeclined
		}
		o.book(e, 1)
		o.unvoided[e.String()]++
		return nil
	})
}

// void refunds the charge with the effect's key. If there was none, the bank declines that key from now on.
func (o *order) void(ctx context.Context, e effect) error {
	trouble := ""
	if time.Since(o.began) < o.refundsDown {
		trouble = []string{"down", "lost"}[o.salt%2]
	}
	return o.request(ctx, "void "+e.Item+e.Part, trouble, func() error {
		if answer, seen := o.answers[e.Key]; !seen {
			o.answers[e.Key] = errDeclined
		} else if answer == nil {
			o.book(e, -1)
		}
		return nil
	})
}

// voidAll refunds all charges of an effect, as an OnFailure must, because it does not know their keys.
func (o *order) voidAll(ctx context.Context, e effect) error {
	return o.request(ctx, "void all "+e.Item+e.Part, "", func() error {
		o.book(e, -o.unvoided[e.String()])
		delete(o.unvoided, e.String())
		return nil
	})
}

// request takes up to 2 s, and one in ten is lost on either way. A repeated key gets its first answer.
func (o *order) request(ctx context.Context, what, trouble string, apply func() error) error {
	o.mu.Lock()
	o.attempts[what]++
	r := rand.New(rand.NewPCG(o.salt+uint64(o.attempts[what]), uint64(crc32.ChecksumIEEE([]byte(what)))))
	o.mu.Unlock()
	key, way, luck := entity.TaskKey(ctx), between(r, sec/20, sec), r.IntN(20)
	if err := pause(ctx, way); err != nil || trouble == "down" || luck == 0 {
		return errLost
	}
	o.mu.Lock()
	answer, seen := o.answers[key]
	if !seen {
		answer = apply()
		o.answers[key] = answer
	}
	o.mu.Unlock()
	o.notef("%s with the key %.4s: %v %s", what, key, answer, trouble)
	if err := pause(ctx, way); err != nil || trouble == "lost" || luck == 1 {
		return errLost
	}
	return answer
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
