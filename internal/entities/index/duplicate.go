package index

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// ErrDuplicate is entity.ErrDuplicate.
const ErrDuplicate = actor.Error("entity: duplicate key")

// Duplicate returns the error of a command that could not get all of these keys. It names no key and no
// entity, because it may reach another user.
func Duplicate(keys []driver.UniqueKey) error {
	var names []string
	for _, k := range keys {
		name, _, _ := strings.Cut(k.Index, suffixMark)
		names = append(names, strconv.Quote(name))
	}
	return fmt.Errorf("%w in index %s", ErrDuplicate, strings.Join(slices.Compact(names), " or "))
}

var duplicateText = regexp.MustCompile(string(ErrDuplicate) + ` in index "([\w.-]+)"( or )?`)

// NameIn returns the one index that an error of [Duplicate] names, or "". Only its text is stored and sent.
func NameIn(err error) string {
	if found := duplicateText.FindStringSubmatch(err.Error()); found != nil && found[2] == "" {
		return found[1]
	}
	return ""
}

// Refused returns the error for one of a commit's writes, after store.ErrKeyTaken. It reads the store to name the index.
func Refused(db store.Store, writes []driver.Write, refused int) error {
	w := &writes[refused]
	return rejection(db, w.TypeID(), w.UniqueKeys(), func(k driver.UniqueKey, owner string) bool {
		replaces := func(e driver.IndexEntries) bool { return e.Index == k.Index && !e.ValueOnly }
		return slices.ContainsFunc(writes, func(other driver.Write) bool {
			return other.Entity == owner && other.TypeID() == w.TypeID() && slices.ContainsFunc(other.Entries, replaces)
		})
	})
}

// Refused is the function [Refused] for the write of one command.
func (c *Commands) Refused(id string, keys []driver.UniqueKey) error {
	c.clashed.Store(time.Now().UnixNano())
	return rejection(c.store, c.ring, keys, func(_ driver.UniqueKey, owner string) bool { return owner == store.EntityKey(id) })
}

// rejection is temporary if a rollback may have outdated the owner's row. replaced tells the rows that were not in the way.
func rejection(db store.Store, r driver.TypeID, keys []driver.UniqueKey, replaced func(k driver.UniqueKey, owner string) bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), compareTimeout)
	defer cancel()
	if keys[0].Index != keys[len(keys)-1].Index {
		owners, _ := db.KeyOwners(ctx, r, keys) // without them, the error names each possible index
		for i, owner := range owners {
			if owner != "" && !replaced(keys[i], owner) {
				keys = keys[i : i+1]
				break
			}
		}
	}
	s, err := newCatalog(db, r).get(ctx, keys[0].Index)
	if err == nil && !s.built {
		return postponed(keys[0].Index, "it is being built")
	}
	return Duplicate(keys)
}

// postponed returns an error after which a transaction or a durable message runs again, and uses no attempt.
func postponed(index, why string) error {
	return engine.Portable(fmt.Errorf("index %q cannot check a new key yet: %s%.0w", index, why, inbox.ErrGaveWay), true)
}
