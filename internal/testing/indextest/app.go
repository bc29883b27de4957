package indextest

import (
	"time"

	"github.com/troupe-go/troupe/entity"
)

// A user is the state of an entity. The zero value is a deleted one.
type user struct {
	Version      int
	Group, Email string
}

// A kind is one entity type in one version of the program.
type kind struct {
	typ     *entity.Type[user]
	client  *entity.Client[user]
	set     entity.Op[user, user, entity.None]
	get     entity.ViewOp[user, entity.None, user]
	indexes []*entity.Index[user, user] // one for each of fields; none in the old version
}

const (
	stored = iota
	eventSourced
	expiring
	kinds

	expireAfter = 300 * time.Millisecond
)

var fields = []func(user) string{func(u user) string { return u.Group }, func(u user) string { return u.Email }}

func declare(which int, indexed bool) *kind {
	k := &kind{typ: entity.Stored[user]("stored", entity.StrictFind())}
	switch which {
	case eventSourced:
		k.typ = entity.EventSourced("sourced", func(u *user, event any) { *u = event.(user) }, entity.Event[user]("set"), entity.StrictFind())
	case expiring:
		k.typ = entity.Stored[user]("expiring", entity.Expire(expireAfter), entity.StrictFind())
	}
	k.set = entity.Method(k.typ, "set", func(u *user, c entity.Ctx, next user) (entity.None, error) {
		switch {
		case next == user{}:
			c.Delete()
		case which == eventSourced:
			c.Emit(next)
		default:
			*u = next
		}
		return entity.None{}, nil
	})
	k.get = entity.View(k.typ, "get", func(u *user, _ entity.None) (user, error) { return *u, nil })
	if indexed {
		k.indexes = append(k.indexes, entity.NewIndex(k.typ, "group", by(fields[0])), entity.NewIndex(k.typ, "email", by(fields[1])).Unique())
	}
	return k
}

func by(field func(user) string) func(*user) ([]entity.IndexKey, user) {
	return func(u *user) ([]entity.IndexKey, user) { return []entity.IndexKey{{field(*u)}}, *u }
}
