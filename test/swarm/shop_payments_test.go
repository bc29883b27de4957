//go:build full || acceptance

package swarm

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	wallets = 3
	bugText = "a bug of this release"
)

// Paid is a wallet's only event.
type Paid struct{ Payment string }

type paymentsAPI struct {
	wallets recordType
	pay     recordOp
}

// joinPayments joins wallets, which log each payment and have a task charge it at the bank.
func (s *shop) joinPayments() error {
	l := s.life
	options := []entity.Option{entity.Event[Paid]("paid"), entity.KeyTTL(keyTTL), entity.Codec(s.codec)}
	options = append(options, [][]entity.Option{nil, {entity.RetryFor(time.Hour)}, {entity.Attempts(2)}, {entity.Attempts(3)}}[l.seed%4]...)
	t := entity.EventSourced("wallet", func(r *Record, e any) { r.Entries = append(r.Entries, e.(Paid).Payment) }, options...)
	task, charged := entity.NewTask[string, none]("charge"), entity.Method(t, "charged", (*Record).ignoreResult)
	s.pay = entity.Method(t, "pay", func(_ *Record, c entity.Ctx, id string) (none, error) {
		c.Emit(Paid{id})
		entity.Start(c, task, id, charged)
		switch s.code.bug {
		case "panic":
			panic(bugText)
		case "temporary":
			return none{}, fmt.Errorf("%w: %s", entity.ErrTemporary, bugText)
		}
		return none{}, nil
	})
	charge := func(ctx context.Context, id string) (none, error) {
		key := entity.TaskKey(ctx)
		if l.on["restores"] { // as the page on backups advises
			key = id
		}
		l.locked(func() { l.bank.book(key, id, "charge") })
		return none{}, sleep(ctx, 50*time.Millisecond)
	}
	err := errors.Join(task.Join(s.node, charge, s.sharding), s.wallets.join(s, t))
	projects := l.readModel != nil && s.index < l.nodes && !l.postponed.Load()
	if err == nil && projects {
		config := projection.Config{Name: "sales", Workers: 1, Handler: projection.ExactlyOnce(l.readModel, l.addSales, clearSales)}
		_, err = projection.Join(s.node, s.wallets.Client, config)
	}
	return err
}

// A payment is what its sender knows.
type payment struct {
	id, wallet, key    string
	first              time.Time
	accepted, possible bool
	outlastsKey        bool // an attempt is due after its key may have expired
}

func (l *lifetime) pay(random *rand.Rand) {
	p := &payment{id: fmt.Sprintf("pay-%08x", random.Uint32()), wallet: fmt.Sprint("w", random.IntN(wallets)), first: time.Now()}
	p.key = pick(random, "", p.id, p.id, `"`+p.id+`"`, p.id+"\xff\x00", p.id+strings.Repeat("-", 1500))
	l.locked(func() { l.payments = append(l.payments, p) })
	l.sendPayment(random, p)
}

// repeatPayments sends some payments again, within the KeyTTL of their first attempts.
func (l *lifetime) repeatPayments(random *rand.Rand) {
	var all []*payment
	l.locked(func() { all = slices.Clone(l.payments) })
	for _, p := range all {
		if p.key != "" && time.Since(p.first) < keyTTL-2*patience && random.IntN(3) == 0 {
			own := rand.New(rand.NewPCG(random.Uint64(), 0))
			l.clients.Go(func() { l.sendPayment(own, p) })
		}
	}
}

func (l *lifetime) sendPayment(random *rand.Rand, p *payment) {
	form, delay, dead := pick(random, "Call", "CallDurable", "SendDurable", "SendDurable", "SendAt"), pick(random, 3*time.Second, longDelay), false
	l.locked(func() { p.outlastsKey = p.outlastsKey || p.key != "" && form == "SendAt" && delay > keyTTL })
	outcome := l.request(random, p.id, form, p.key, func(ctx context.Context, s *shop) (err error) {
		switch form {
		case "Call":
			_, err = s.pay(ctx, s.wallets.Client, p.wallet, p.id)
		case "CallDurable":
			_, err = s.pay.CallDurable(ctx, s.wallets.Client, p.wallet, p.id)
			dead = dead || errors.Is(err, deliver.ErrDeadLetter)
		case "SendDurable":
			err = s.pay.SendDurable(ctx, s.wallets.Client, p.wallet, p.id)
		default:
			err = s.pay.SendAt(ctx, s.wallets.Client, p.wallet, time.Now().Add(delay), p.id)
		}
		return err
	})
	l.locked(func() {
		p.accepted = p.accepted || outcome == entity.Succeeded
		p.possible = p.possible || p.accepted || dead || outcome == entity.Unknown
	})
}

// retryPromptly retries the dead letters, unless the seed's operator leaves them until the end.
func (l *lifetime) retryPromptly(random *rand.Rand) {
	if l.on["promptRetries"] {
		l.retryDeadLetters(random)
	}
}

func (l *lifetime) retryDeadLetters(random *rand.Rand) {
	l.member(random).operate("pay-", http.MethodPut, "/dead-letters?type=wallet", "operation=Retry", nil)
}

// isLateRepeat reports whether a dead letter is that of a repeat which was sent before its key expired, and was
// due afterwards. Its payment must have been made, and a bulk retry must leave it out.
func (l *lifetime) isLateRepeat(m driver.Message) (late bool) {
	l.locked(func() {
		late = slices.ContainsFunc(l.payments, func(p *payment) bool { return p.outlastsKey && strings.Contains(m.Key, p.id) })
	})
	return late && strings.Contains(m.Error, "was due after that")
}

// discardLateRepeats does what an operator must decide: the shop never uses a key for a second payment.
func (l *lifetime) discardLateRepeats() {
	for _, m := range l.deadLetters() {
		if l.isLateRepeat(m) {
			l.count("late repeats")
			l.mustAnswer("a dead letter", func(ctx context.Context) error { return deliver.Discard(ctx, l.cluster.Node(0), m.ID) })
		}
	}
}

// checkPayments checks that no payment is lost, invented or repeated, in the wallets and at the bank.
func (l *lifetime) checkPayments(s *shop) {
	stored := slices.Concat(l.messages(), slices.DeleteFunc(l.deadLetters(), l.isLateRepeat))
	paid := l.paid(s)
	for _, p := range l.payments {
		waits := slices.ContainsFunc(stored, func(m driver.Message) bool { return m.Entity == p.wallet })
		n, charges := occurrences(paid, p.id), l.balance(p.id, "charge").made
		switch {
		case n > 1, charges > 1:
			l.failf("twice: %s is paid %d times, and charged %d times", p.id, n, charges)
		case n == 1 && !p.possible:
			l.failf("outcome: %s is paid, although every attempt was refused", p.id)
		case !waits && (p.accepted && n == 0 || charges < n):
			l.failf("lost: %s is paid %d times, and charged %d times", p.id, n, charges)
		}
	}
	if l.readModel != nil {
		l.checkReadModel(s)
	}
}

func (l *lifetime) paid(s *shop) (all []string) {
	for i := range wallets {
		all = append(all, l.entriesOf(s.wallets, fmt.Sprint("w", i))...)
	}
	slices.Sort(all)
	return all
}

// checkReadModel waits until the read model equals the wallets. After a restore, the operator rebuilds it if /why says so.
func (l *lifetime) checkReadModel(s *shop) {
	var got, want string
	equal := l.await(settleTimeout, time.Second, func() bool {
		if l.restored && strings.Contains(l.waits(), "rebuild") {
			l.restored = s.operate("", http.MethodPut, "/projections/sales", "operation=Rebuild", nil) != http.StatusOK
		}
		want = strings.Join(l.paid(s), ",")
		err := l.readModel.QueryRowContext(l.ctx, `SELECT coalesce(group_concat(id ORDER BY id), '') FROM sales`).Scan(&got)
		return err == nil && got == want
	})
	if !equal {
		l.failf("projection: it differs from the wallets, with %d payments for %d; %s", strings.Count(got, "-"), strings.Count(want, "-"), l.waits())
	}
}

// addSales fails or panics at its first attempt with some payments, which may be in the middle of a batch.
func (l *lifetime) addSales(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
	for _, e := range events {
		isFirst := l.firstTime("sale " + e.Value.(Paid).Payment)
		if isFirst && e.Seq%6 == 2 {
			return errDefect
		}
		if isFirst && e.Seq%6 == 5 {
			panic("a planned panic")
		}
		if _, err := tx.ExecContext(ctx, `INSERT INTO sales VALUES (?)`, e.Value.(Paid).Payment); err != nil {
			return err
		}
	}
	return nil
}

func clearSales(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM sales`)
	return err
}
