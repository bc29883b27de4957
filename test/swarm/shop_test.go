//go:build full || acceptance

package swarm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

const patience = 30 * time.Second // for which a client retries

type none = entity.None

type lifetimeApp struct{ shop *shop }

// A shop is the program of one node in a lifetime. Each feature's file has its code, its clients and its check.
type shop struct {
	*process
	life       *lifetime
	code       shopRelease
	keyring    keyring
	codec      wire.Codec
	sharding   entity.Sharding
	management http.Handler

	paymentsAPI
	ordersAPI
	peopleAPI
	itemsAPI
	timersAPI
}

func (l *lifetime) joinShop(a *app, n *troupe.Node) (err error) {
	s := &shop{process: a.process, life: l, codec: wire.CBOR, sharding: entity.Sharding{Shards: l.shards}}
	a.shop = s
	l.locked(func() { s.code = l.releases[a.version] })
	s.keyring = keyring{cipher{a}, s.code.encrypts}
	if l.on["cipher"] {
		s.codec = s.keyring
	}
	if l.on["ring"] {
		s.sharding.Ring = &shard.Ring{Lazy: l.seed%2 == 0}
	}
	joins := map[string]func() error{
		"payments": s.joinPayments, "orders": s.joinOrders, "people": s.joinPeople, "stock": s.joinStock, "coupons": s.joinCoupons, "ticker": s.joinTicker,
	}
	s.management, err = manage.Handler(n, manage.Options{Token: token, AllowRepairs: true, OpenReads: true})
	for _, feature := range l.enabled(shopFeatures) {
		err = errors.Join(err, joins[feature]())
	}
	return errors.Join(err, s.joinAlarms())
}

// member returns the program of a random member, which may have stopped.
func (l *lifetime) member(random *rand.Rand) *shop { return l.cluster.App(random.IntN(l.nodes)).shop }

// request makes a request through random nodes, and repeats it for as long as OutcomeOf says that this is safe and
// useful. key may be empty. It returns Unknown if no attempt has succeeded, but one may have had an effect.
func (l *lifetime) request(random *rand.Rand, subject, what, key string, send func(context.Context, *shop) error) entity.Outcome {
	result := entity.NotHandled
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		s := l.member(random)
		if outsider := l.outsider.Load(); random.IntN(2) == 0 && outsider != nil {
			s = outsider
		}
		if s.conn.Dead.Load() {
			continue
		}
		ctx, cancel := context.WithTimeout(entity.WithKey(l.ctx, key), 5*time.Second)
		err := send(ctx, s)
		cancel()
		l.eventf(subject, "%s through node %d: %v", what, s.index, err)
		outcome := entity.OutcomeOf(err)
		if outcome == entity.Succeeded || result != entity.Unknown {
			result = outcome
		}
		repeats := outcome == entity.NotHandled || outcome == entity.Unknown && key != ""
		if !repeats || strings.Contains(err.Error(), bugText) {
			break
		}
	}
	return result
}

// operate sends a request to the management API, and returns its status. It decodes the response unless into is nil.
func (s *shop) operate(subject, method, target, body string, into any) (status int) {
	if s.conn.Dead.Load() {
		return http.StatusServiceUnavailable
	}
	r := httptest.NewRequestWithContext(s.life.ctx, method, "http://localhost"+target, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if json.Valid([]byte(body)) {
		r.Header.Set("Content-Type", "application/json")
	}
	w := httptest.NewRecorder()
	s.management.ServeHTTP(w, r)
	s.life.eventf(subject, "%s %s %s: %d %s", method, r.URL.Path, body, w.Code, strings.Join(strings.Fields(w.Body.String()), " "))
	s.life.count(fmt.Sprint(method, " ", r.URL.Path, " ", w.Code))
	var err error
	if into != nil {
		err = json.Unmarshal(w.Body.Bytes(), into)
	}
	if malformed := w.Code >= http.StatusBadRequest && w.Code <= http.StatusForbidden; malformed || err != nil {
		s.life.failf("operator: %s %s: %d %s, %v", method, target, w.Code, w.Body, err)
	}
	return w.Code
}

// A Record is the state of most of the shop's types.
type Record struct{ Entries []string }

// A recordType is a joined type whose state is a Record.
type recordType struct {
	*entity.Client[Record]
	entries entity.ViewOp[Record, none, []string]
}

func (r *recordType) join(s *shop, t *entity.Type[Record]) (err error) {
	r.entries = entity.View(t, "entries", func(r *Record, _ none) ([]string, error) { return r.Entries, nil })
	r.Client, err = t.Join(s.node, s.sharding)
	return err
}

func (l *lifetime) entriesOf(t recordType, id string) (entries []string) {
	l.mustAnswer(id, func(ctx context.Context) (err error) {
		entries, err = t.entries(ctx, t.Client, id, none{})
		return err
	})
	return entries
}

// A recordOp is a method of a Record.
type recordOp = entity.Op[Record, string, none]

func (r *Record) add(_ entity.Ctx, entry string) (none, error) {
	r.Entries = append(r.Entries, entry)
	return none{}, nil
}

func (*Record) ignoreResult(entity.Ctx, entity.Result[none]) (none, error) { return none{}, nil }

func occurrences(entries []string, of string) (n int) {
	for _, entry := range entries {
		if entry == of {
			n++
		}
	}
	return n
}
