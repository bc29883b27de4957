//go:build full || acceptance

package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type customer struct {
	Email   string
	Balance int64
}

// customers is a release of a type, with or without its unique index.
type customers struct {
	*entity.Type[customer]
	register, refuse, pay entity.Op[customer, string, string]
	deposit               entity.Op[customer, int64, int64]
	byEmail               *entity.Index[customer, int64]
}

func newCustomers(indexed bool, options ...entity.Option) *customers {
	options = append(options, entity.StrictFind()) // which Cassandra demands of a type with an index
	k := &customers{Type: entity.Stored[customer]("customer", options...)}
	k.register = entity.Method(k.Type, "register", func(s *customer, c entity.Ctx, email string) (string, error) {
		s.Email = email
		if email == "" {
			c.Delete()
		}
		return email, nil
	})
	k.refuse = entity.Method(k.Type, "refuse", func(*customer, entity.Ctx, string) (string, error) { return "", entity.Error("refused") })
	k.deposit = entity.Method(k.Type, "deposit", func(s *customer, _ entity.Ctx, n int64) (int64, error) {
		s.Balance += n
		return s.Balance, nil
	})
	k.pay = entity.Transaction(k.Type, "pay", func(s *customer, c entity.Ctx, to string) (string, error) {
		s.Balance--
		_, err := k.deposit(c, k.On(c), to, 1)
		return "", err
	})
	entity.Method(k.Type, "later", func(_ *customer, c entity.Ctx, n int64) (bool, error) {
		k.deposit.Remind(c, "bonus", deliver.After(time.Minute), n)
		return true, nil
	})
	entity.CallerView(k.Type, "whose", func(_ *customer, u clerk, _ entity.None) (clerk, error) { return u, nil })
	if indexed {
		k.byEmail = entity.NewIndex(k.Type, "email", func(s *customer) ([]entity.IndexKey, int64) {
			if s.Email == "" {
				return nil, 0
			}
			return []entity.IndexKey{{s.Email}}, s.Balance
		}).PlainKeys().Unique()
	}
	return k
}

type clerk struct{ Name, Role string }

func (c clerk) CallerName() string { return c.Name }

func lookUpClerk(ctx context.Context, name string) (context.Context, error) {
	return entity.WithCaller(ctx, map[string]clerk{"eve": {"eve", "auditor"}}[name])
}

// A damagingStore changes chosen records when they are read. One that loses its name is left out.
type damagingStore struct {
	*store.Memory
	damage    sync.Map // recordID to func(*driver.Record)
	committed atomic.Pointer[func()]
}

type recordID struct {
	entity string
	seq    int64
}

func addByte(r *driver.Record) { r.Data = append(r.Data, 0) }

func (s *damagingStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	found, err := s.Memory.Load(ctx, r, queries)
	for i := range found {
		change := func(r *driver.Record) {
			if f, ok := s.damage.Load(recordID{queries[i].Entity, r.Seq}); ok {
				f.(func(*driver.Record))(r)
			}
		}
		change(&found[i].Snapshot.Record)
		for j := range found[i].Events {
			change(&found[i].Events[j])
		}
		found[i].Events = slices.DeleteFunc(found[i].Events, func(r driver.Record) bool { return r.Name == "" })
	}
	return found, err
}

func (s *damagingStore) Commit(ctx context.Context, b driver.Batch) error {
	err := s.Memory.Commit(ctx, b)
	if f := s.committed.Swap(nil); f != nil {
		(*f)()
	}
	return err
}

// A repairCluster allows repairs, and runs the CLI against itself.
type repairCluster struct {
	*cluster
	store  store.Store
	memory *damagingStore // nil on a real database
	nodes  *troupetest.Cluster[context.Context]
	ctx    context.Context // of node 0

	mu  sync.Mutex
	log strings.Builder
}

func (d *repairCluster) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.log.Write(p)
}

func (d *repairCluster) logged(text string, want int) {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.equal(text, strings.Count(d.log.String(), text), want)
}

func useToken(t *testing.T) {
	t.Setenv("TROUPE_ADDR", "0")
	t.Setenv("TROUPE_TOKEN", token)
}

func withRepairCluster(t *testing.T, test func(*repairCluster)) {
	useToken(t)
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Hour) })
		db := &damagingStore{Memory: store.NewMemory()}
		test(&repairCluster{cluster: &cluster{t: t}, store: db, memory: db})
	})
}

func repairClusterOn(t *testing.T, url string) *repairCluster {
	d := &repairCluster{cluster: &cluster{t: t}}
	kind, _, _ := strings.Cut(url, ":")
	db, err := drivers.Stores[kind].Open(t.Context(), url)
	d.check(err)
	t.Cleanup(func() { _ = db.Close() })
	d.store = db
	return d
}

func (d *repairCluster) stop() {
	for i := len(d.handlers) - 1; i >= 0; i-- {
		d.check(d.nodes.Leave(i))
	}
	d.handlers = nil
}

// deploy replaces all nodes.
func (d *repairCluster) deploy(nodes int, declarations ...entity.Joinable) {
	d.stop()
	d.nodes = troupetest.New(d.t, nodes, func(n *troupe.Node) (context.Context, error) {
		return entity.Join(d.t.Context(), n, entity.Sharding{Shards: 4}, declarations...)
	}, func(_ int, c *troupe.Config) {
		c.Name, c.Store, c.Log = "repairs", d.store, slog.New(slog.NewTextHandler(d, nil))
	})
	for i := range nodes {
		h, err := manage.Handler(d.nodes.Node(i), manage.Options{Token: token, AllowCalls: true, AllowRepairs: true, Caller: lookUpClerk, OpenReads: true})
		d.check(err)
		d.handlers = append(d.handlers, h)
	}
	d.ctx = d.nodes.App(0)
}

func (d *repairCluster) equal(what string, got, want any) {
	d.t.Helper()
	if !reflect.DeepEqual(got, want) {
		d.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func (d *repairCluster) is(err, want error) {
	d.t.Helper()
	if !errors.Is(err, want) {
		d.t.Errorf("got the error %v, want %v", err, want)
	}
}

func (d *repairCluster) set(typeAndID, file string, code int, texts ...string) {
	d.t.Helper()
	d.input = file
	d.want("state set -y "+typeAndID+" -", code, texts...)
}

func (d *repairCluster) request(method, path, body string) int {
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	d.handlers[0].ServeHTTP(w, r)
	return w.Code
}

// await repeats a command until it prints a text.
func (d *repairCluster) await(line, text string) {
	d.t.Helper()
	for began := time.Now(); time.Since(began) < 3*time.Minute; time.Sleep(100 * time.Millisecond) {
		var out strings.Builder
		run(d.t.Context(), d, strings.Fields(line), nil, &out, io.Discard)
		if strings.Contains(out.String(), text) {
			return
		}
	}
	d.want(line, 0, text)
}

// owners lists an index's entries, in the order of their keys.
func (d *repairCluster) owners(k *customers) (ids []string) {
	for e, err := range k.byEmail.Find(d.ctx, k.From(d.ctx), entity.IndexQuery{}) {
		d.check(err)
		ids = append(ids, e.ID)
	}
	return ids
}

// A vault is a codec with a random nonce, whose key service can be away.
type vault struct{ away atomic.Bool }

func (*vault) Name() string { return "vault" }

func (v *vault) Append(dst []byte, x any) ([]byte, error) {
	plain, err := wire.CBOR.Append(nil, x)
	return hex.AppendEncode(append(dst, rand.Text()[:8]...), plain), err
}

func (v *vault) Decode(data []byte, into any) error {
	if v.away.Load() {
		return entity.ErrTemporary
	}
	plain, err := hex.DecodeString(string(data[8:]))
	return errors.Join(err, wire.CBOR.Decode(plain, into))
}
