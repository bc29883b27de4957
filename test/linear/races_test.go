package linear

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A race is a schedule that random histories rarely have, and the planted bug that makes it illegal.
// The field bug is empty if no store can imitate that bug. TestBugsInTheSourceOfTransactionsAreFound then plants it.
type race struct {
	name, bug string
	restores  bool
	run       func(*stage)
}

// These bugs are planted in the store.
const (
	noRevocation      = "a revocation is not stored"
	noSecondMarker    = "a revocation is stored only once"
	uncheckedEpoch    = "a promise passes to the next owner"
	uncheckedSequence = "a promise holds for a lost state"
	uncheckedRevoked  = "a transaction commits without its revocation"
	misplacedMarker   = "a commit has another marker than its abort"
)

// Wallet 2 gives the promises. "find" takes no locks, so it sees the wallets while a commit is held back.
var (
	glance  = walletOp{Kind: "glance", From: 0, To: 2}
	raise   = walletOp{Kind: "deposit", From: 2, Sum: 8}
	findAll = walletOp{Kind: "find", From: 1}
)

var races = []race{
	{"a revocation overtakes a commit", noRevocation, false, func(s *stage) {
		s.overtakeGlance(raise, func() {})
	}},
	{"a move overtakes a commit", uncheckedEpoch, false, func(s *stage) {
		s.overtakeGlance(raise, s.move)
	}},
	{"a commit follows its abort", misplacedMarker, false, func(s *stage) {
		s.db.onNext(func(late func() error) error {
			s.db.onNext(func(repeated func() error) error {
				_ = late() // the history shows its outcome
				return repeated()
			})
			return store.ErrUnknown
		})
		s.record(s.t.Context(), walletOp{Kind: "transfer", From: 0, To: 2, Sum: 1}) // a key would hide a second effect
	}},
	{"a restore loses a promised state", uncheckedSequence, true, func(s *stage) {
		s.lose(func() {
			s.do(raise)
			s.obtainPromise(3)
		})
		s.do(glance)
	}},
	{"a restore loses a revocation", noSecondMarker, true, func(s *stage) {
		s.overtakeGlance(raise, func() { s.lose(func() { s.do(raise) }) })
	}},
	{"a restore falls between a revocation and its transaction", uncheckedRevoked, true, func(s *stage) {
		s.overtakeGlance(walletOp{Kind: "transfer", From: 1, To: 2, Sum: 4}, func() {
			restore := s.backUp()
			s.db.onNext(func(commit func() error) error {
				restore()
				return commit()
			})
		})
	}},
	{"a revocation is lost before its plain change", noSecondMarker, false, func(s *stage) {
		s.overtakeGlance(raise, func() { s.db.losesMarker.Store(true) })
	}},
	{"a writer shares its lock with a reader", "", false, (*stage).upgradeBesideAReader},
}

// A stagedStore lets a race replace the next commit of transactions.
type stagedStore struct {
	database
	bug      string
	next     atomic.Pointer[func(commit func() error) error]
	promises atomic.Int64
	markers  sync.Map // the keys of those that owners have sent
	tenures  sync.Map // by entity: that of its last plain write
	// losesMarker drops the next one. That is how a restore looks to a change that another writer commits.
	losesMarker atomic.Bool
}

func (s *stagedStore) onNext(f func(commit func() error) error) { s.next.Store(&f) }

func (s *stagedStore) Commit(ctx context.Context, b driver.Batch) error {
	dropped := func(r driver.Result) bool {
		if !strings.HasPrefix(r.Key, driver.CommitKey("")) {
			return false
		}
		_, repeated := s.markers.LoadOrStore(r.Key, nil)
		lost := s.losesMarker.Swap(false)
		planted := s.bug == noRevocation || s.bug == noSecondMarker && repeated
		return lost || planted
	}
	for i, w := range b.Writes {
		s.tenures.Store(w.Entity, w.Ownership)
		b.Writes[i].Results = slices.DeleteFunc(slices.Clone(w.Results), dropped)
	}
	return s.database.Commit(ctx, b)
}

func (s *stagedStore) CommitAll(ctx context.Context, b driver.Batch) error {
	commit := func() error {
		for i := range b.Writes {
			s.promises.Add(int64(len(b.Writes[i].Promises)))
			s.plant(&b.Writes[i])
		}
		return s.database.CommitAll(context.WithoutCancel(ctx), b)
	}
	replace := s.next.Swap(nil)
	if replace != nil {
		return (*replace)(commit)
	}
	return commit()
}

func (s *stagedStore) plant(w *driver.Write) {
	w.Promises, w.Results = slices.Clone(w.Promises), slices.Clone(w.Results)
	for i, p := range w.Promises {
		switch s.bug {
		case uncheckedSequence:
			w.Promises[i].Seq = 0
		case uncheckedEpoch:
			latest, _ := s.tenures.Load(p.Entity)
			w.Promises[i].Ownership = latest.(driver.Ownership)
		}
	}
	if s.bug == uncheckedRevoked {
		w.Revoked = nil
	}
	if s.bug != misplacedMarker {
		return
	}
	for i, r := range w.Results {
		if r.Key == driver.CommitKey(w.Transaction) {
			w.Results[i].Key += "!"
		}
	}
	w.Transaction += "!"
}

// A stage runs one race, and records its history.
type stage struct {
	t       *testing.T
	app     *walletApp
	cluster *walletCluster
	db      *stagedStore
	backUp  func() (restore func())
	clock   atomic.Int64

	mu      sync.Mutex
	history []porcupine.Operation
}

func (s *stage) do(op walletOp) {
	s.record(entity.WithKey(s.t.Context(), fmt.Sprint(s.clock.Add(1))), op)
}

func (s *stage) record(ctx context.Context, op walletOp) {
	o := porcupine.Operation{Input: op, Call: s.clock.Add(1)}
	o.Output = s.app.settle(ctx, s.cluster, op)
	o.Return = s.clock.Add(1)
	if o.Output == nil {
		s.t.Errorf("%v has no outcome", op)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history = append(s.history, o)
}

func (s *stage) until(what string, try func() bool) {
	for range 500 {
		done := try()
		if done {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	s.t.Fatal("there is no", what)
}

func (s *stage) obtainPromise(reader int) {
	s.until("promise", func() bool {
		s.do(walletOp{Kind: "glance", From: reader, To: 2})
		return s.db.promises.Load() > 0
	})
}

// overtakeGlance holds back a commit that depends on a promise. After first, it changes the promised
// result, and has another transaction see that change without the glance.
func (s *stage) overtakeGlance(change walletOp, first func()) {
	s.obtainPromise(0)
	held, resume := make(chan struct{}), make(chan struct{})
	s.db.onNext(func(commit func() error) error {
		close(held)
		<-resume
		return commit()
	})
	var reader sync.WaitGroup
	reader.Go(func() { s.do(glance) })
	defer reader.Wait()
	defer close(resume)
	<-held
	first()
	s.do(change)
	s.do(findAll)
}

// upgradeBesideAReader has a transfer view wallet 2 and then deposit there, while a peek still shares the lock.
// The deposit must wait for an exclusive lock, because an entity discards what has changed under a shared one.
//
// The peek commits first. In the other order the store would refuse it, and the wallet would reload its state, which
// would hide a discarded deposit from the final view.
func (s *stage) upgradeBesideAReader() {
	held, committed := make(chan struct{}), make(chan struct{})
	s.db.onNext(func(commitPeek func() error) error {
		defer close(committed)
		close(held)
		time.Sleep(20 * time.Millisecond) // the transfer makes its calls meanwhile
		return commitPeek()
	})
	var reader sync.WaitGroup
	reader.Go(func() { s.do(walletOp{Kind: "peek", From: 0, To: 2}) })
	<-held
	s.db.onNext(func(commitTransfer func() error) error {
		<-committed
		return commitTransfer()
	})
	s.do(walletOp{Kind: "transfer", From: 1, To: 2, Sum: 3}) // with a multiple of 3, it begins with a view
	reader.Wait()
	s.do(walletOp{Kind: "view", From: 2})
}

func (s *stage) move() {
	region := s.app.types[0].From(s.cluster.App(0)).Region()
	shard := region.ShardOf("2")
	old, _ := region.Home(shard)
	to := (s.cluster.Index(old) + 1) % s.cluster.Size()
	s.until("new home", func() bool {
		_ = region.Move(s.t.Context(), shard, s.cluster.Address(to)) // it may be moving already
		s.do(walletOp{Kind: "view", From: 2})
		home, _ := region.Home(shard)
		return s.cluster.Index(home) == to
	})
}

// lose removes some operations from the database and from the history. No other may end meanwhile.
func (s *stage) lose(operations func()) {
	restore, kept := s.backUp(), len(s.history)
	operations()
	restore()
	s.history = s.history[:kept]
}

func (r race) isLegal(t *testing.T, db database, backUp func() func(), bug string) bool {
	s := &stage{t: t, app: newWalletApp(""), db: &stagedStore{database: db, bug: bug}, backUp: backUp}
	s.cluster = startWallets(t, s.app, s.db, joinQuickly)
	defer db.Close()
	defer s.cluster.Close()
	for i := range 4 {
		s.do(walletOp{Kind: "deposit", From: i, Sum: 4})
	}
	s.do(findAll)
	r.run(s)
	s.do(walletOp{Kind: "audit"})
	return porcupine.CheckOperations(walletModel, s.history)
}

// check gives the bug several tries, because a node may notice a restore before the race.
func (r race) check(t *testing.T, isLegal func(bug string) bool) {
	legal := isLegal("")
	if !legal {
		t.Fatal("the history is not serializable")
	}
	if r.bug == "" {
		return
	}
	for try := 0; legal && try < 8; try++ {
		legal = isLegal(r.bug)
	}
	if legal {
		t.Errorf("no history shows that %s", r.bug)
	}
}

func TestRacesAreStrictlySerializable(t *testing.T) {
	for _, r := range races {
		if r.restores {
			continue
		}
		t.Run(r.name, func(t *testing.T) {
			r.check(t, func(bug string) (legal bool) {
				synctest.Test(t, func(t *testing.T) {
					t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits end
					legal = r.isLegal(t, store.NewMemory(), nil, bug)
				})
				return legal
			})
		})
	}
}
