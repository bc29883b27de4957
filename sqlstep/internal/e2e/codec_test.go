//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

// awayCodec cannot encode, or cannot decode, until a time.
type awayCodec struct {
	sealed
	encodes bool
	until   atomic.Int64
}

func (c *awayCodec) away() bool { return time.Now().UnixNano() < c.until.Load() }

func (c *awayCodec) Append(dst []byte, v any) ([]byte, error) {
	if c.away() && !c.encodes {
		return dst, entity.ErrTemporary
	}
	return c.sealed.Append(dst, v)
}

func (c *awayCodec) Decode(data []byte, into any) error {
	if c.away() {
		return entity.ErrTemporary
	}
	return c.sealed.Decode(data, into)
}

func TestStepOutlastsACodecOutage(t *testing.T) {
	for _, encodes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			db, codec := open(t, false), &awayCodec{encodes: encodes}
			r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
				return sqlstep.Do(w, "insert", func(ctx context.Context, tx *sql.Tx) (string, error) {
					codec.until.CompareAndSwap(0, time.Now().Add(time.Minute).UnixNano())
					return insert(ctx, tx)
				}, entity.Attempts(1), entity.Timeout(time.Second))
			}, workflow.Codec(codec)))
			check(r.Start(t.Context(), "a", 0))
			time.Sleep(2 * time.Minute)
			equal(t, "result", outcome(t, r), "secret 1")
			equal(t, "effects", db.count("effects"), 1)
		})
	}
}
