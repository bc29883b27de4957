package bootstrap

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/storage/relay"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// enrolledFor is how long a node's row in the runner table outlives the node.
	// Until then a cluster that crashed as a whole is bootstrapped again only on proof.
	registrationTTL = 12 * time.Second
	// relayedTTL replaces it on a node that pauses in half that time without the store, because its links need that.
	relayedTTL = registrationTTL / 2
	// enrolAgain is how often a row is refreshed.
	refreshEvery = registrationTTL / 4
	// vacantFor is how long nobody may be in the runner table before a cluster is
	// founded: after an outage of the store all rows have run out, and members
	// need a moment to be back. A node that has seen no sign of any other does not wait.
	vacantFor = 2 * refreshEvery
	// quickFoundFor is how long a founder has to register at its first attempt. Until then nobody
	// can found the cluster again, even after a clean leave. A founder that is too slow is refused.
	quickFoundFor = 400 * time.Millisecond
	// quickEvery replaces searchEvery for a second after a node's start or a challenge, and while
	// a challenge is running.
	quickEvery = 100 * time.Millisecond
)

// A registration is a node's row in the store's runner table, through which new nodes find members.
// If the table stays empty, one node may bootstrap the cluster. Discovery owns it.
type registration struct {
	n     *Discovery
	store store.Store

	row        driver.Runner
	own        member.ClusterID  // that this node proposes
	generation driver.Generation // zero: not in the table
	registered time.Time         // when the last answer to that was asked for
	vacant     time.Time         // since when the store has worked and the cluster may have had no member; zero if not
	looked     time.Time         // for members that are missing
	began      time.Time         // of the quick search
	cautious   bool              // another node was registered or configured, or the store has failed
	wasMember  bool              // this node has joined, and has not started over since
	submitted  bool              // the membership has been told to bootstrap the cluster with the ID own
	slow       bool              // this node was let found the cluster, and did not register in time

	silentSince time.Time // since when members are registered, and none answers

	challenge       challenge
	refusedByLiving bool      // a member has answered a challenge although its address refused
	watched         bool      // the store knows that this member answers challenges
	refreshAt       time.Time // when the row is due
}

func newRegistration(n *Discovery) *registration {
	own := newClusterID()
	return &registration{
		n: n, store: n.cfg.Store, own: own, began: time.Now(), silentSince: time.Now(),
		row: driver.Runner{Cluster: n.cfg.Name, ClusterID: own.String(), Address: n.Self.Address.String(), Incarnation: n.Self.UID},
	}
}

func newClusterID() member.ClusterID {
	var b [8]byte
	_, _ = crand.Read(b[:]) // never fails, by its documentation
	return member.ClusterID(binary.BigEndian.Uint64(b[:]) | 1)
}

// step does what is due, and gives the pause until it is again. At the node's
// end, unless that is a crash, it frees its place.
func (e *registration) step(ctx context.Context) time.Duration {
	var err error
	pause := searchEvery
	switch {
	case e.joined():
		e.wasMember = true
		pause, err = e.keep(ctx, e.n.View())
	case e.wasMember:
		pause, err = 0, e.startOver(ctx)
	default:
		err = e.enter(ctx)
		if e.cautious = e.cautious || err != nil; time.Now().Before(e.challenge.ends.Add(quickEvery)) {
			e.began = time.Now()
		}
		if time.Since(e.began) < searchEvery {
			pause = quickEvery
		}
	}
	if err == nil || ctx.Err() != nil {
		e.n.failure.Store(nil)
		return pause
	}
	e.n.report(err)
	return searchEvery
}

// startOver frees the row of a joining member that has lost its cluster. The row would keep that
// cluster alive, so that no node could bootstrap another.
func (e *registration) startOver(ctx context.Context) error {
	try, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := e.leave(try); err != nil {
		return err
	}
	*e = *newRegistration(e.n)
	e.cautious = true
	return nil
}

// keep refreshes a member's row when it is due or challenged, and returns the time until the next call.
func (e *registration) keep(ctx context.Context, v *member.View) (time.Duration, error) {
	if !time.Now().Before(e.refreshAt) || e.challenged(ctx) {
		e.refreshAt = time.Time{}
		if err := e.stay(ctx, v.Cluster); err != nil {
			return 0, err
		}
		e.refreshAt = time.Now().Add(e.n.rowTTL() / 4)
		e.markWatched(ctx)
	}
	return min(watchInterval(v), time.Until(e.refreshAt)), nil
}

// A storeFailure is an ongoing failure to update the runner table.
type storeFailure struct {
	since time.Time
	text  string // the last error
}

// report keeps the store's last error for who asks, and logs each new one.
func (n *Discovery) report(err error) {
	now := storeFailure{time.Now(), err.Error()}
	before := n.failure.Load()
	if before != nil {
		now.since = before.since
	}
	if before == nil || before.text != now.text {
		n.Log.Warn("cannot update the membership in the store", slog.Any("error", err))
	}
	n.failure.Store(&now)
}

// storeWaits reports a failing store.
func (n *Discovery) storeWaits() []member.Wait {
	t := n.failure.Load()
	if t == nil {
		return nil
	}
	return []member.Wait{{
		What: member.WaitStore, Since: t.since,
		Why: "cannot update the membership in the store: " + t.text,
		Act: "see that the database runs, can be reached from here and takes writes: until then members keep running, and no cluster can be bootstrapped",
	}}
}

// enter looks for members to join, or founds the cluster.
func (e *registration) enter(ctx context.Context) error {
	read := time.Now()
	t, err := e.read(ctx)
	// Members that pause before their rows expire need no time after that, except to return from an outage.
	hasOtherMode := slices.ContainsFunc(t.runners(), func(r driver.Runner) bool { return !relay.IsAddress(idOf(r).Address) })
	mayBeVacant := len(t.live) == 0 || e.n.rowTTL() == relayedTTL && !hasOtherMode
	if err == nil && mayBeVacant {
		e.askLapsed(t.lapsed)
		err = e.tryWriting(ctx)
	}
	crashed := false
	if err == nil {
		crashed, err = e.proveCrash(ctx, t, read)
	}
	if err != nil || e.challenge.runners == nil {
		e.challenge = challenge{}
		e.n.refused.Store(nil)
	}
	e.explainSilence(t.live)
	switch now := time.Now(); {
	case e.joined(): // meanwhile, through a member that has no row
	case e.memberAnswers(t.live): // this node joins it or is refused, once its database is known
		e.vacant, e.cautious = time.Time{}, true
	case crashed:
		return e.replace(ctx, t)
	case err != nil || !mayBeVacant:
		e.vacant, e.cautious = time.Time{}, true
	case len(t.live) > 0:
		e.vacant, e.cautious = cmp.Or(e.vacant, now), true
	case !e.cautious:
		return e.found(ctx)
	case e.vacant.IsZero():
		e.vacant = now
	case now.Sub(e.vacant) >= vacantFor:
		return e.found(ctx)
	}
	return err
}

// memberAnswers reports whether a cluster answers that the live rows do not rule out.
func (e *registration) memberAnswers(live []driver.LiveRunner) bool {
	id := e.n.cfg.Answering()
	return id != 0 && (len(live) == 0 || live[0].ClusterID == id.String())
}

func (e *registration) joined() bool { return e.n.Joined() }

// read returns the rows, and passes the live ones on to the membership. It reads the expired ones
// last, so that it misses none that expires in between.
func (e *registration) read(ctx context.Context) (t table, err error) {
	if t.live, err = e.find(ctx); err != nil {
		return t, err
	}
	try, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	t.lapsed, err = e.store.Lapsed(try, e.row.Cluster)
	return t, err
}

// askLapsed asks those whose rows have run out whether they are members still: they
// may have lost nothing but the store. The membership joins whoever says so. The
// question is for that very incarnation and makes no contact of its address, so
// that a stranger who has it by now neither lets this node in nor turns it away.
func (e *registration) askLapsed(lapsed []driver.Runner) {
	question := gossip.InitJoin{Cluster: e.row.Cluster, Settings: e.n.cfg.Agreed}
	for _, r := range lapsed {
		if a, bad := member.ParseAddress(r.Address); bad == nil && a != e.n.Self.Address {
			e.cautious = true
			if sameMode(a, e.n.Self.Address) {
				e.n.cfg.Send(gossip.Packet{To: member.ID{Address: a, UID: r.Incarnation}, Msg: question})
			}
		}
	}
}

// tryWriting takes a lease and gives it back. A store that answers and takes
// nothing, for want of room or of a primary, is away for the members too: it says
// nothing about them that their rows have run out.
func (e *registration) tryWriting(ctx context.Context) error {
	try, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name, owner := "troupe.founding/"+e.row.Cluster, e.n.Self.String()
	got, err := e.store.Acquire(try, name, owner, refreshEvery)
	if errors.Is(err, store.ErrHeld) {
		return nil // so somebody else could write just now
	}
	if err != nil {
		return err
	}
	return e.store.Release(try, name, owner, got.Token)
}

// find tells the membership who is in the table. Members that say they are of
// another cluster than the table says are not joined.
func (e *registration) find(ctx context.Context) ([]driver.LiveRunner, error) {
	in := gossip.JoinContacts{Contacts: slices.Clone(e.n.listed(ctx))} // the membership may still read the last one
	other := func(a member.Address) bool { return a != e.n.Self.Address }
	e.cautious = e.cautious || e.n.lastError != "" || slices.ContainsFunc(in.Contacts, other)
	try, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	live, err := e.n.live(try)
	for _, r := range live {
		a, bad := member.ParseAddress(r.Address)
		id, badID := member.ParseClusterID(r.ClusterID)
		err = errors.Join(err, bad, badID)
		if bad == nil && badID == nil && sameMode(a, e.n.Self.Address) {
			in.Contacts, in.ID = append(in.Contacts, a), id
		}
	}
	_ = e.n.Submit(ctx, in) // fails only at the end
	return live, err
}

// found asks the store to let this node found the cluster. Its row is there
// before the cluster is, so that no other node can be told the same.
//
// Each ID is used for one bootstrap only. A node can give up its new cluster before step has seen it
// as a member, and other nodes may still have that cluster's state.
func (e *registration) found(ctx context.Context) error {
	if e.submitted {
		return e.startOver(ctx)
	}
	sent, ttl := time.Now(), quickFoundFor
	if e.slow {
		ttl = e.n.rowTTL()
	}
	switch err := e.propose(ctx, ttl); {
	case errors.Is(err, store.ErrOtherCluster):
		return nil // somebody else founds, and will be in the table soon
	case err != nil:
		return err
	}
	e.generation = 0 // a row of an earlier attempt may be gone
	if err := e.register(ctx); err != nil {
		e.slow = true
		return err
	}
	e.markWatched(ctx) // before the first answer, after which a crash may follow at once
	e.began = time.Now()
	if took := time.Since(sent); took > e.n.rowTTL()/2 {
		return fmt.Errorf("it took %v to let this node found the cluster, which may be too late: it asks again", took)
	}
	e.submitted = true
	return e.n.Submit(ctx, gossip.Found{ID: e.own})
}

// stay keeps a member in the table. One that the table does not know any more has
// no right to what the others take for theirs, and ends. But if its row had run
// out, for want of a store that answers, that only means that somebody has tidied
// up; and a cluster that was there before it had a store becomes known to it now.
func (e *registration) stay(ctx context.Context, id member.ClusterID) error {
	if own := id.String(); own != e.row.ClusterID {
		e.row.ClusterID, e.generation = own, 0
	}
	err := e.register(ctx)
	switch ranOut := time.Since(e.registered) > e.n.rowTTL(); {
	case errors.Is(err, store.ErrRunnerGone) && ranOut:
		e.generation = 0
		err = e.register(ctx)
	case errors.Is(err, store.ErrOtherCluster) && e.registered.IsZero():
		if err = e.propose(ctx, e.n.rowTTL()); err == nil {
			err = e.register(ctx)
		}
	}
	if errors.Is(err, store.ErrRunnerGone) || errors.Is(err, store.ErrOtherCluster) {
		return e.n.Submit(ctx, gossip.Void{Text: fmt.Sprintf("the store says that this node of cluster %v is no member any more: %v", id, err)})
	}
	if err == nil && time.Since(e.looked) >= recheckEvery {
		e.looked = time.Now()
		_, err = e.find(ctx)
	}
	return err
}

// propose asks the store to take the row's id for the cluster's; it is an
// ErrOtherCluster when there is another.
func (e *registration) propose(ctx context.Context, ttl time.Duration) error {
	try, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	id, err := e.store.Bootstrap(try, e.row.Cluster, e.row.ClusterID, ttl)
	if err == nil && id != e.row.ClusterID {
		err = fmt.Errorf("%w: it is %s", store.ErrOtherCluster, id)
	}
	return err
}

// register enters this node in the table, or makes its row last longer.
func (e *registration) register(ctx context.Context) (err error) {
	sent := time.Now()
	try, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if e.generation != 0 {
		err = e.store.Refresh(try, e.row, e.generation, e.n.rowTTL())
	} else {
		e.generation, err = e.store.Register(try, e.row, e.n.rowTTL())
	}
	if err == nil {
		e.registered = sent
		e.n.registered.Store(&sent)
	}
	return err
}

// leave takes this node out of the table.
func (e *registration) leave(ctx context.Context) error {
	if e.generation == 0 {
		return nil
	}
	return e.store.Remove(ctx, e.row, e.generation)
}
