package cassandra

import (
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// classOf returns the class for the hint of a new message.
func classOf(kind queueKind, due int64, now time.Time) string {
	switch {
	case kind == dead:
		return hint.DeadClass
	case due >= markertime.First:
		return hint.MarkerClass(due)
	case due > now.Add(hint.DueSoon).UnixMicro():
		return hint.TimedClass
	}
	return hint.ReadyClass
}

func queueOfHint(h hint.Hint) queueKind {
	if h.Class == hint.DeadClass {
		return dead
	}
	return queueOf(h.Position)
}

// mayApply reports whether the hint's transaction could still succeed.
func mayApply(h hint.Hint, e *entity) bool {
	conditional := h.Version != nil || h.Tail != nil
	return conditional && (h.Version == nil || *h.Version == e.version) && (h.Tail == nil || *h.Tail == e.tail)
}

// A target is the list in an entity's partition that a hint points into.
type target struct {
	typ, key string
	kind     queueKind // or one of the following
	index    string
}

const (
	outboxTarget = queueKinds + iota
	keyTarget
	indexTarget
)

func targetOf(h hint.Hint) target {
	switch {
	case h.Index != "":
		return target{h.Type, h.EntityKey, indexTarget, h.Index}
	case h.Due == hint.OutboxDue:
		return target{h.Type, h.EntityKey, outboxTarget, ""}
	case strings.HasPrefix(h.Class, hint.KeysClass):
		return target{h.Type, h.EntityKey, keyTarget, ""}
	}
	return target{h.Type, h.EntityKey, queueOfHint(h), ""}
}

// byTarget keeps the order within each group.
func byTarget(page []hint.Hint) (groups [][]hint.Hint) {
	places := map[target]int{}
	for _, h := range page {
		at, ok := places[targetOf(h)]
		if !ok {
			at, groups = len(groups), append(groups, nil)
			places[targetOf(h)] = at
		}
		groups[at] = append(groups[at], h)
	}
	return groups
}

func uniqueKeyOf(h hint.Hint) driver.UniqueKey {
	return driver.UniqueKey{Index: h.Index, Key: h.IndexKey}
}
