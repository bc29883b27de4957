package engine

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/driver"
)

// This file finds the stored result that makes a command a duplicate, and decides whether its key has expired.

func (c *command) keyTTL() time.Duration {
	return max(deliveryTTL, cmp.Or(c.KeyTTL, c.entity.gate.model.KeyTTL))
}

// findEarlier returns the result of an earlier command with the same identity, or the zero Result.
func (c *command) findEarlier() (earlier driver.Result, err error) {
	keys, mayExist := &c.entity.keys, false
	if c.branch == nil || c.Key != "" { // the actor's current message does not identify a participant's call
		c.resultKey, mayExist = c.identify(c.entity.gate.actor)
	}
	err = c.entity.gate.usable()
	stillNew := c.newKeyAt != 0 && c.newKeyAt == keys.admitted
	if err != nil || !mayExist || stillNew {
		return earlier, err
	}
	keys.admitted++
	earlier, err = c.lookupUnexpired(c.resultKey)
	if err == nil && earlier.Key == "" && c.aliased() {
		earlier, err = c.lookupUnexpired(c.aliasKey())
		if keys.isComplete() { // the second lookup may have read the stored keys, which lack the first one
			keys.add(c.entity.gate.seed, c.resultKey)
		}
	}
	if err == nil && earlier.Key == "" {
		c.newKeyAt = keys.admitted
	}
	return earlier, err
}

// lookupUnexpired is lookup without a result that the store has kept beyond its key's lifetime, if this command is a new
// use of that key. If it may be either, the error is inbox.ErrAmbiguousKey.
func (c *command) lookupUnexpired(key string) (driver.Result, error) {
	g := &c.entity.gate
	r, err := c.lookup(key, c.Key != "")
	mayHaveExpired := r.Key != "" && c.Key != "" && g.inbox != nil && r.TTL == 0 // only an uncommitted result has a TTL
	knownRepeat := c.isStored() && c.delivery.SavedResult(key).Key != ""
	if err != nil || !mayHaveExpired || knownRepeat {
		return r, err
	}
	times := c.keyTimes()
	end, err := c.expiryOf(r, key, times)
	if err != nil || end == 0 {
		return r, err
	}
	use := times.Classify(end - marker.KeyGrace.Microseconds())
	if use == inbox.Duplicate {
		return r, nil
	}
	if use == inbox.AmbiguousUse {
		return driver.Result{}, inbox.ErrAmbiguousKey
	}
	c.renews = true
	return driver.Result{}, nil
}

// expiryOf returns the end of a stored result's TTL in Unix microseconds, or 0 if the store does not reveal it. A store
// that can neither replace a result nor read the latest one must not be asked, because its keys cannot be renewed.
func (c *command) expiryOf(r driver.Result, key string, times inbox.KeyTimes) (end int64, err error) {
	switch can := c.entity.gate.optional.Capabilities; {
	case can.KeepsKeys:
		return r.Expiry, nil
	case can.KeepsTraces:
		trace, err := c.readTrace(key, times.Sent-marker.KeyGrace.Microseconds()) // a result can outlast its trace's time a little
		return trace.Expiry, err
	}
	return 0, nil
}

// readTrace returns the trace of a result that had not expired at a time, or the zero Result.
func (c *command) readTrace(key string, at int64) (driver.Result, error) {
	at = max(at, 1) // a message may lack its time, and 0 would ask for the result itself
	return c.read(driver.ResultQuery{Entity: c.entity.gate.entity, Key: key, TraceAt: at})
}

// read waits for the store's answer, and counts as a request towards the type's admission meanwhile.
func (c *command) read(q driver.ResultQuery) (driver.Result, error) {
	g := &c.entity.gate
	g.Admission.Store.Add(1)
	defer g.Admission.Store.Add(-1)
	return g.results.start(q)(g.actor)
}

// keyTimes takes the arrival of a call on this node for the time when it was sent, unless it carries one. Any other
// message without a time may have waited for any length of time, so it is a duplicate while its key is stored.
func (c *command) keyTimes() inbox.KeyTimes {
	if c.isStored() {
		return inbox.KeyTimesOf(c.delivery.Decoded)
	}
	waited, isCall := time.Duration(0), true
	if c.branch == nil {
		waited, isCall = admission.CellOf(c.entity.gate.actor).Waited()
	}
	if !isCall || c.Sent != 0 {
		return inbox.KeyTimes{Sent: c.Sent}
	}
	return inbox.KeyTimes{Sent: time.Now().Add(-waited).UnixMicro()}
}

// lookup also finds a result of which a stored message has a copy, or which has expired while the message waited.
func (c *command) lookup(key string, filtered bool) (driver.Result, error) {
	r, err := c.lookupCurrent(key, filtered)
	if err == nil && r.Key == "" && c.isStored() {
		r = c.delivery.SavedResult(key)
	}
	late := c.Key != "" && c.isStored() && c.delivery.MayOutliveKey(deliveryTTL) // KeyTTL may have been raised since
	if err == nil && r.Key == "" && late && c.entity.gate.optional.Capabilities.KeepsTraces {
		r, err = c.readTrace(key, c.delivery.Sent)
		r = resultOfTrace(key, r.Data, c.Answer != nil || c.delivery.ReplyTo != "")
	}
	return r, err
}

func (c *command) lookupCurrent(key string, filtered bool) (driver.Result, error) {
	g, keys := &c.entity.gate, &c.entity.keys
	if r, ok := keys.takeRead(g.seed, key); ok {
		return r, nil
	}
	if filtered && keys.due() && g.phase != inBranch {
		if err := g.sync(); err != nil {
			return driver.Result{}, err
		}
		keys.load(&g.stream)
	}
	isNew := filtered && keys.add(g.seed, key)
	held := driver.Result{}
	switch {
	case isNew:
	case c.branch != nil:
		held = resultIn(c.branch.write, key)
	default:
		held = g.heldResult(key)
	}
	if isNew || held.Key != "" {
		return held, nil
	}
	return c.read(driver.ResultQuery{Entity: g.entity, Key: key})
}
