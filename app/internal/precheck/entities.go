package precheck

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store/driver"
)

const sampleSize = 5000

// A journal is an *engine.Journal.
type journal interface {
	Check(ctx context.Context, id string) (kept []string, _ error)
}

// checkEntities loads a uniform sample of those entities that it can list in time.
func (c *checker) checkEntities(ctx context.Context, typ string, j journal) error {
	p := c.report.begin(kindEntities, typ, "declare the stored state and events again, or read them with an entity.Upcast")
	var sample []string
	began := time.Now()
	err := engine.ScanIDs(ctx, c.db, driver.TypeID{Cluster: c.node.Name(), Type: typ}, "", "", func(id string, _ error) bool {
		p.Stored++
		if len(sample) < sampleSize {
			sample = append(sample, id)
		} else if i := rand.N(p.Stored); i < sampleSize {
			sample[i] = id
		}
		c.progress(p)
		p.More = time.Since(began) > scanLimit
		return !p.More
	})
	c.each(ctx, p, sample, scanLimit, func(ctx context.Context, id string) outcome {
		kept, err := j.Check(ctx, id)
		if err != nil && !errors.Is(err, engine.ErrNotCompared) { // its owner may have deleted events between two reads
			kept, err = j.Check(ctx, id)
		}
		return outcome{problem: err, kept: kept}
	})
	return err
}

// firstEntities returns some stored IDs of a type, which the build need not join, and their number up to sampleSize.
func (c *checker) firstEntities(ctx context.Context, typ string) (found group, _ error) {
	err := engine.ScanIDs(ctx, c.db, driver.TypeID{Cluster: c.node.Name(), Type: typ}, "", "", func(id string, _ error) bool {
		found.add(id)
		return found.Count < sampleSize
	})
	return found, err
}
