package jobs

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	fullPage  = 5000
	firstPage = 4 // before a remembered range, whose rows would be read in vain

	// settleTime is the age of a message from which none with a lower ID is expected to commit.
	settleTime = 15 * time.Second

	maxRememberedBytes = 32 << 20
	rowBytes           = 56 // without its strings
)

// A Scan lists the same part of the inbox again and again. It remembers long ranges of dormant
// messages, for which there is nothing to do, and does not read those again while they stay dormant.
type Scan struct {
	ranges [][]row // in the order of positions; each has consecutive messages
	since  time.Time
}

// A row is what driver.Inbox.Pending returns of a message.
type row struct {
	driver.Position
	typ, entity string
	sent        int64
}

func (r row) message() driver.Message {
	return driver.Message{Position: r.Position, Type: r.typ, Entity: r.entity, Sent: r.sent}
}

// A Listing says what one pass of a [Scan] reads.
type Listing struct {
	After  driver.Position
	MaxAge time.Duration // after which all messages are read again
	// Page is driver.Inbox.Pending.
	Page      func(ctx context.Context, after driver.Position, limit int) ([]driver.Message, error)
	IsDormant func(driver.Message) bool
	// Visit gets each message in order. A remembered one may have been deleted.
	Visit func(driver.Message) (more bool)
}

// Forget makes the next pass read all messages.
func (s *Scan) Forget() { s.ranges = nil }

// List makes one pass.
func (s *Scan) List(p *Pass, l Listing) error {
	if len(s.ranges) == 0 || time.Since(s.since) >= l.MaxAge {
		s.ranges, s.since = nil, time.Now()
	}
	ahead := stillDormant(s.ranges, l.IsDormant)
	var next rangeBuilder
	settled := time.Now().Add(-settleTime).UnixMicro()
	for after, limit := l.After, firstPage; ; {
		if len(ahead) == 0 {
			limit = fullPage
		}
		var page []driver.Message
		err := p.Query(func(ctx context.Context) (_ int, err error) {
			page, err = l.Page(ctx, after, limit)
			return len(page), err
		})
		if err != nil {
			return err
		}
		rows, reached := upTo(page, ahead)
		for _, r := range rows {
			more := l.Visit(r.message())
			if !more {
				return nil
			}
			next.add(r, r.sent <= settled && l.IsDormant(r.message()))
			after = r.Position
		}
		switch {
		case reached:
			ahead, limit = ahead[1:], firstPage
		case len(page) < limit:
			s.ranges = next.finish()
			return nil
		default:
			limit = min(4*limit, fullPage)
		}
	}
}

// upTo returns the rows of a page. If the page reaches the first of the ranges, it ends with that range instead.
// The range is left out if its first message is gone, because the others may be gone too.
func upTo(page []driver.Message, ranges [][]row) (rows []row, reached bool) {
	for _, m := range page {
		switch {
		case len(ranges) == 0 || m.Compare(ranges[0][0].Position) < 0:
			rows = append(rows, row{m.Position, m.Type, m.Entity, m.Sent})
		case m.Position == ranges[0][0].Position:
			return slices.Concat(rows, ranges[0]), true
		default:
			return rows, true
		}
	}
	return rows, false
}

func stillDormant(ranges [][]row, isDormant func(driver.Message) bool) [][]row {
	var b rangeBuilder
	for _, rows := range ranges {
		for _, r := range rows {
			b.add(r, isDormant(r.message()))
		}
		b.finish()
	}
	return b.ranges
}

// A rangeBuilder collects the ranges of more than FewRows dormant messages. Each range costs a
// query, so only the first may be shorter.
type rangeBuilder struct {
	ranges [][]row
	open   []row
	bytes  int
}

func (b *rangeBuilder) add(r row, dormant bool) {
	// New immediate messages appear between the last immediate one and the first timed one.
	beginsTimed := len(b.open) > 0 && b.open[0].Due == 0 && r.Due != 0
	keeps := dormant && b.bytes < maxRememberedBytes
	if beginsTimed || !keeps {
		b.finish()
	}
	if keeps {
		b.open = append(b.open, r)
		b.bytes += rowBytes + len(r.typ) + len(r.entity)
	}
}

// finish ends the open range, and returns all.
func (b *rangeBuilder) finish() [][]row {
	if len(b.open) > FewRows || len(b.ranges) == 0 && len(b.open) > 4*firstPage {
		b.ranges = append(b.ranges, b.open)
	}
	b.open = nil
	return b.ranges
}
