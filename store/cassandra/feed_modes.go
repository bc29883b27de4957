package cassandra

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// markerFeed names the feed whose header is a type's feedMode. No entity publishes to it.
	markerFeed = "troupe.unpublished"

	// modeLease is how long a process relies on having read that a type's feeds are off.
	modeLease = 3 * time.Second
)

// A feedMode is what all processes must know about the feeds of a type, whatever their own URLs say.
//
// It is stored as the header of a feed. While the feeds are off, that feed is listed in troupe_heads and has one event
// that cannot be decoded. A reader that takes it for an ordinary feed therefore fails, and never counts as caught up.
type feedMode struct {
	feedHeader

	// Off is not 0 while events may be missing from the feeds. Each such period has its own random number.
	Off       int64 `json:"off,omitzero"`
	Restoring bool  `json:"restoring,omitzero"` // Index has begun to end that period, so commits must publish again
	Projected bool  `json:"projected,omitzero"` // a projection is registered, which excludes Off
	Deferred  bool  `json:"deferred,omitzero"`  // a commit may have returned before its events were published
}

// feedModes turns the feeds of types off and on.
type feedModes struct {
	db    *database
	turns cql.Turns
	known cql.Cache[driver.TypeID, knownMode]
}

type knownMode struct {
	off    bool
	readAt time.Time // when the read began
}

// isUsable reports whether the mode need not be read again. It is always safe to publish, so only off expires.
func (k knownMode) isUsable() bool {
	return !k.readAt.IsZero() && (!k.off || time.Since(k.readAt) < modeLease)
}

func (db *database) modePartition(r driver.TypeID) partition {
	return db.partition("feed", r, markerFeed)
}

// registry lists the types whose feeds may be off, so that Index knows them before it begins its pass.
func (m *feedModes) registry() partition { return m.db.partition("feedless", driver.TypeID{}, "") }

func (m *feedModes) wantsOff(typ string) bool {
	count, isSet := m.db.feedCounts[typ]
	return isSet && count == 0
}

// isOff reports whether a transaction may leave events unpublished. The caller must already have read the version
// on which that transaction is conditional; see beginRestore.
func (m *feedModes) isOff(ctx context.Context, r driver.TypeID) (bool, error) {
	if !m.wantsOff(r.Type) {
		return false, nil
	}
	p := m.db.modePartition(r)
	release, err := m.turns.Take(ctx, p.Partition)
	if err != nil {
		return false, err
	}
	defer release()
	known := m.known.Get(r)
	if known.isUsable() {
		return known.off, nil
	}
	if known.readAt.IsZero() {
		if err := m.turnOff(ctx, r); err != nil {
			return false, err
		}
	}
	var mode feedMode
	began := time.Now()
	version, err := p.ReadAt(ctx, m.db.Quorum, &mode)
	off := mode.Off != 0 && !mode.Restoring
	if err == nil && off { // the process that has turned them off may have crashed before this write
		err = heads{m.db, r}.put(ctx, markerFeed, mode.Head, version)
	}
	if err != nil {
		return false, err
	}
	m.known.Put(r, knownMode{off, began})
	return off, nil
}

// turnOff does nothing for a type with a projection. A retired one counts, because it can be resumed.
func (m *feedModes) turnOff(ctx context.Context, r driver.TypeID) error {
	all, err := projections{db: m.db}.registered(ctx, r.Cluster) // one that release 0.9.0 has registered has not set Projected
	if err != nil || slices.ContainsFunc(all, func(p driver.ProjectionState) bool { return p.Type == r.Type }) {
		return err
	}
	_, err = cql.Update(ctx, m.registry().Partition, func(rings *[]driver.TypeID) ([]cql.Statement, error) {
		if slices.Contains(*rings, r) {
			return nil, cql.ErrUnchanged
		}
		*rings = append(*rings, r)
		return nil, nil
	})
	if err != nil {
		return err
	}
	_, err = m.db.changeMode(ctx, r, func(mode *feedMode) bool {
		if mode.Off != 0 || mode.Projected {
			return false
		}
		marker := event{Entity: "events are missing: run troupe migrate of release 0.10.0 or later", Name: "troupe.unpublished", Time: time.Now().UnixMicro()}
		mode.Off, mode.feedHeader = newNonce(), feedHeader{Head: 1, Events: []event{marker}}
		return true
	})
	return err
}

// changeMode stores the edited mode if edit returns true.
func (db *database) changeMode(ctx context.Context, r driver.TypeID, edit func(*feedMode) bool) (cql.Versioned[feedMode], error) {
	return cql.Update(ctx, db.modePartition(r).Partition, func(mode *feedMode) ([]cql.Statement, error) {
		if changed := edit(mode); !changed {
			return nil, cql.ErrUnchanged
		}
		return nil, nil
	})
}

// keepFeeds keeps a type's feeds from being turned off, or fails if they are off.
func (db *database) keepFeeds(ctx context.Context, r driver.TypeID) error {
	v, err := db.changeMode(ctx, r, func(mode *feedMode) bool {
		isFirst := mode.Off == 0 && !mode.Projected
		mode.Projected = true
		return isFirst
	})
	if err == nil && v.Header.Off != 0 {
		return feedsOffError(r)
	}
	return err
}

func feedsOffError(r driver.TypeID) error {
	return cql.Unsupported(fmt.Sprintf("feed for type %q: remove feeds=%[1]s:0 from all URLs, and then run troupe migrate, or call Store.Index", r.Type))
}

// restorations are the types whose feeds one call of Index turns on again.
type restorations map[driver.TypeID]cql.Versioned[feedMode]

// toRestore returns the types that [feedModes.beginRestore] would select. It changes nothing.
func (m *feedModes) toRestore(ctx context.Context) ([]driver.TypeID, error) {
	var rings []driver.TypeID
	if _, err := m.registry().Read(ctx, &rings); err != nil {
		return nil, err
	}
	return cql.FilterAll(rings, func(r driver.TypeID) (bool, error) {
		var mode feedMode
		_, err := m.db.modePartition(r).Read(ctx, &mode)
		return m.restores(r, &mode), err
	})
}

func (m *feedModes) restores(r driver.TypeID, mode *feedMode) bool {
	return mode.Restoring || mode.Off != 0 && !m.wantsOff(r.Type)
}

// beginRestore selects the types whose feeds are off although the URL does not ask for that, and waits until every
// lease on their mode has ended. A transaction that leaves events unpublished is then conditional on a version that
// already exists. So once Index has changed an entity's version, no such transaction can apply to it.
func (m *feedModes) beginRestore(ctx context.Context) (restorations, error) {
	var rings []driver.TypeID
	if _, err := m.registry().Read(ctx, &rings); err != nil {
		return nil, err
	}
	begun := restorations{}
	for _, r := range rings {
		v, err := m.db.changeMode(ctx, r, func(mode *feedMode) bool {
			mode.Restoring = m.restores(r, mode)
			return mode.Restoring
		})
		if err != nil {
			return nil, err
		}
		if v.Header.Restoring {
			begun[r] = v
		}
	}
	if len(begun) > 0 {
		wake.Sleep(ctx, modeLease+time.Second)
	}
	return begun, ctx.Err()
}

// endRestore follows a complete pass. It leaves a type whose feeds were turned on and off again meanwhile.
func (m *feedModes) endRestore(ctx context.Context, begun restorations) error {
	for r, v := range begun {
		if err := (heads{m.db, r}).remove(ctx, markerFeed, v.Version); err != nil {
			return err
		}
		_, err := m.db.changeMode(ctx, r, func(mode *feedMode) bool {
			isSamePeriod := mode.Off == v.Header.Off
			mode.Off, mode.Restoring, mode.feedHeader = 0, false, feedHeader{}
			return isSamePeriod
		})
		if err != nil {
			return err
		}
	}
	return nil
}
