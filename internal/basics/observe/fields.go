package observe

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// WaitUnknownField is documented in package persist.
const WaitUnknownField member.WaitKind = "unknown field"

const (
	maxUnknownFields = 64
	unknownFieldTTL  = 24 * time.Hour // since it was last read
)

// UnknownFields lists the fields that this node has read with data and does not declare.
type UnknownFields struct {
	mu  sync.Mutex
	all []unknownField
}

type unknownField struct {
	typ, in, field string
	first, last    time.Time
}

// Add records fields of an entity type, and logs each new one. in says where they were.
func (u *UnknownFields) Add(log *slog.Logger, typ, in string, fields []string) {
	for _, field := range fields {
		if field = fmt.Sprintf("%.200s", field); u.add(unknownField{typ, in, field, time.Now(), time.Now()}) {
			log.Warn("data in an unknown field is ignored", slog.String("type", typ), slog.String("in", in), slog.String("field", field),
				slog.String("advice", "declare the field, or embed wire.Unknown in its struct so that a stored state or a message keeps it"))
		}
	}
}

func (u *UnknownFields) add(f unknownField) (added bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.IndexFunc(u.all, func(o unknownField) bool { return o.typ == f.typ && o.in == f.in && o.field == f.field }); i >= 0 {
		u.all[i].last = f.last
	} else if added = len(u.all) < maxUnknownFields; added {
		u.all = append(u.all, f)
	}
	return added
}

// Waits returns one entry for each field that was read recently.
func (u *UnknownFields) Waits() (waits []member.Wait) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all = slices.DeleteFunc(u.all, func(f unknownField) bool { return time.Since(f.last) > unknownFieldTTL })
	for _, f := range u.all {
		waits = append(waits, member.Wait{
			What: WaitUnknownField, About: member.About{Type: f.typ}, Since: f.first, Until: f.last.Add(unknownFieldTTL),
			Why: fmt.Sprintf("%s of type %q has data in field %q, which this version does not declare", f.in, f.typ, f.field),
			Act: "declare the field again, or give the renamed field its old key with a cbor tag. If a stored field was removed on purpose, " +
				"name it in entity.Removed",
		})
	}
	return waits
}
