package projection

import (
	"context"
	"fmt"
	"iter"

	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// consecutive returns an entity's records after a cursor, and ends with ErrGap where one is missing.
//
// It also reads the cursor's own record. A deletion removes that one too, so its presence
// distinguishes a reader that has caught up from one whose entity was deleted.
func consecutive(ctx context.Context, feed *persist.Feed, id string, after int64) iter.Seq2[store.Record, error] {
	return func(yield func(store.Record, error) bool) {
		from, last := after, after
		if after > 0 {
			from--
		}
		var count, bytes int
		for r, err := range feed.Records(ctx, id, from) {
			count, bytes = count+1, bytes+len(r.Data)
			switch {
			case err == nil && r.Seq == after:
				continue
			case err == nil && last > 0 && r.Seq != last+1:
				err = gapAfter(id, last)
			}
			if last = r.Seq; !yield(r, err) || err != nil {
				return
			}
		}
		onePage := count > 0 && count < store.MaxPage && bytes < store.PageBytes
		if last == 0 || onePage {
			return
		}
		if err := checkEnd(ctx, feed, id, last); err != nil {
			yield(store.Record{}, err)
		}
	}
}

// checkEnd returns ErrGap if a read may have ended at last only because the events are gone.
func checkEnd(ctx context.Context, feed *persist.Feed, id string, last int64) error {
	for oldest, err := range feed.Records(ctx, id, 0) {
		if err == nil && oldest.Seq-1 > last {
			err = gapAfter(id, last)
		}
		return err
	}
	return gapAfter(id, last)
}

func gapAfter(id string, seq int64) error {
	return fmt.Errorf("%w: entity %.80q, cursor %d: read from 0 for the events that are still stored", ErrGap, id, seq)
}
