package listing

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// A Range selects runs by their markers. Its zero fields select all.
type Range struct {
	Statuses      []runlog.Status
	Prefix        string
	After, Before int64     // the Cursors of entries
	Since, Until  time.Time // when a run got its status; Until is exclusive
}

// Has reports whether an entry has the prefix, and lies between the times.
func (r Range) Has(e Entry) bool {
	return strings.HasPrefix(e.ID, r.Prefix) && !e.Since.Before(r.Since) && (r.Until.IsZero() || e.Since.Before(r.Until))
}

// Newest yields the markers of a range, the latest first. It also yields others that it passes on the
// way, so that a caller can stop at any time and has a cursor; see [Range.Has].
func (l Listing) Newest(ctx context.Context, r Range) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		only, err := lookUp(ctx, l, r.Prefix)
		var lists []*descent
		for _, status := range r.Statuses {
			whole := interval{after: r.After, upTo: cmp.Or(r.Before, math.MaxInt64) - 1}
			lists = append(lists, &descent{of: Listing{l.node, l.typ, only}, within: r, status: status, unread: []interval{whole}})
		}
		for more := true; more; {
			for _, d := range lists {
				if err == nil {
					err = d.fill(ctx)
				}
			}
			lists = slices.DeleteFunc(lists, func(d *descent) bool { return len(d.ready) == 0 })
			if err != nil {
				yield(Entry{}, err)
			}
			if err != nil || len(lists) == 0 {
				return
			}
			d := slices.MaxFunc(lists, func(a, b *descent) int { return cmp.Compare(a.ready[0].Cursor, b.ready[0].Cursor) })
			more, d.ready = yield(d.ready[0], nil), d.ready[1:]
		}
	}
}

// An interval has the cursors above after, up to and including upTo.
type interval struct {
	after, upTo int64
	stride      int64 // how far the search has jumped to reach after
}

// A descent reads the markers of one status backwards. A store lists only forwards, so the descent
// splits an interval until its upper part fits in a page. That takes a logarithmic number of pages.
type descent struct {
	of     Listing
	within Range
	status runlog.Status
	unread []interval // the highest is last
	ready  []Entry    // the latest is first
}

const (
	descentPage = 200
	disorder    = time.Minute // by which the times of markers may differ from the order of their cursors
)

// fill reads until an entry is ready, or none is left.
func (d *descent) fill(ctx context.Context) error {
	for len(d.ready) == 0 && len(d.unread) > 0 {
		top := d.unread[len(d.unread)-1]
		d.unread = d.unread[:len(d.unread)-1]
		page, next, err := d.of.PageOf(ctx, d.status, top.after, descentPage)
		if err != nil {
			return err
		}
		d.take(top, page, next)
		if err := d.of.addFailures(ctx, d.ready); err != nil {
			return err
		}
	}
	return nil
}

// take handles the first page of an interval. next is its last cursor, or -1 if no page follows.
func (d *descent) take(in interval, page []Entry, next int64) {
	all := func(is func(time.Time) bool) bool {
		return next >= 0 && len(page) > 0 && !slices.ContainsFunc(page, func(e Entry) bool { return !is(e.Since) })
	}
	if all(d.within.Since.Add(-disorder).After) {
		d.unread = nil // the lower intervals are older still
	}
	switch {
	case !d.within.Until.IsZero() && all(d.within.Until.Add(disorder).Before):
	case next < 0 || next >= in.upTo:
		d.ready = slices.DeleteFunc(page, func(e Entry) bool { return e.Cursor > in.upTo })
		slices.Reverse(d.ready)
	default:
		const growth = 16
		stride := max(in.stride, 1)
		if len(page) > 0 {
			stride = max(stride, next-page[0].Cursor)
		}
		stride = growth * min(stride, (in.upTo-next)/(2*growth))
		d.unread = append(d.unread, interval{in.after, next, 0}, interval{next, next + stride, stride}, interval{next + stride, in.upTo, stride})
	}
}
