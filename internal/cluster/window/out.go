package window

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

// An Out keeps what one sender has sent to one receiver until it is confirmed. The
// zero Out is ready for use.
//
// It is moved by Tick, a few times a second while it keeps anything, so that
// nobody reads a clock for a message.
type Out[P any] struct {
	last  uint64    // the number of the last message
	kept  []Kept[P] // in order, from head on
	head  int       // all in front of it are let go of
	gone  int       // how many behind it are, and not cut out yet
	again uint64    // all that are kept from this number on have to be sent again; 0 for none

	quiet time.Time     // since when nothing goes on; zero: something has since the last Tick
	gap   time.Duration // from one question to the next
}

// Kept is a message that is not confirmed. There may be many, so it is small.
type Kept[P any] struct {
	Number uint64
	gone   bool
	at     int64 // when it was accepted, or a Tick later, as Unix time in ns; zero before the first
	Item   P
}

// Accepted returns the time of the first Tick after the message was added. Call it only after that Tick.
func (k *Kept[P]) Accepted() time.Time { return time.Unix(0, k.at) }

// Add keeps a message that is being sent, and numbers it. after is what
// the owner must have seen before.
func (o *Out[P]) Add(item P) (n, after uint64) {
	if o.head < len(o.kept) {
		after = o.last
	}
	o.last++
	o.kept = append(o.kept, Kept[P]{Number: o.last, Item: item})
	return o.last, after
}

// Len is how many are kept.
func (o *Out[P]) Len() int { return len(o.kept) - o.head - o.gone }

// Confirm notes that the messages of a range were handled. It gives each to confirmed.
func (o *Out[P]) Confirm(r Range, confirmed func(item P)) {
	for i := o.find(r.Lo); i < len(o.kept) && o.kept[i].Number <= r.Hi; i++ {
		k := &o.kept[i]
		if k.gone {
			continue
		}
		confirmed(k.Item)
		o.drop(i)
	}
	o.cut()
}

// Heard notes that the owner has said something, and whether anything has come of it.
func (o *Out[P]) Heard(progress bool) {
	if progress {
		o.quiet = time.Time{}
	}
}

// All yields the kept messages in order.
func (o *Out[P]) All(yield func(*Kept[P]) bool) {
	for i := o.head; i < len(o.kept); i++ {
		if !o.kept[i].gone && !yield(&o.kept[i]) {
			return
		}
	}
}

func (o *Out[P]) drop(i int) {
	o.kept[i] = Kept[P]{Number: o.kept[i].Number, at: o.kept[i].at, gone: true}
	o.gone++
}

// cut cuts out what is let go of: in front at once, the rest when it is half of all.
func (o *Out[P]) cut() {
	for o.head < len(o.kept) && o.kept[o.head].gone {
		o.head++
		o.gone--
	}
	const few = 32
	switch left := len(o.kept) - o.head; {
	case left == 0:
		o.kept, o.head = o.kept[:0], 0
		if cap(o.kept) > 128*few { // the memory of a busy time
			o.kept = nil
		}
	case o.gone > left/2:
		rest := slices.DeleteFunc(o.kept[o.head:], func(k Kept[P]) bool { return k.gone })
		o.kept, o.gone = o.kept[:o.head+len(rest)], 0
	case o.head > max(left, few):
		rest := copy(o.kept, o.kept[o.head:])
		clear(o.kept[rest:])
		o.kept, o.head = o.kept[:rest], 0
	}
}

// find gives the place of the first message with that number or a higher one.
func (o *Out[P]) find(n uint64) int {
	i, j := o.head, len(o.kept)
	if i < j { // numbers are usually consecutive
		if ahead := n - o.kept[i].Number; ahead < uint64(j-i) && o.kept[i+int(ahead)].Number == n {
			return i + int(ahead)
		}
	}
	for i < j {
		if m := int(uint(i+j) / 2); o.kept[m].Number < n {
			i = m + 1
		} else {
			j = m
		}
	}
	return i
}

// Again has all that are kept from a number on sent again, before anything new.
func (o *Out[P]) Again(from uint64) {
	if o.again == 0 || from < o.again {
		o.again = max(from, 1)
	}
}

// Next gives the first that has to be sent again, and what the owner must
// have seen before; nil if there is none. Sent must follow when it was.
func (o *Out[P]) Next() (k *Kept[P], after uint64) {
	if o.again == 0 {
		return nil, 0
	}
	i := o.find(o.again)
	for i < len(o.kept) && o.kept[i].gone {
		i++
	}
	if i == len(o.kept) {
		o.again = 0
		return nil, 0
	}
	for b := i - 1; b >= o.head; b-- {
		if !o.kept[b].gone {
			after = o.kept[b].Number
			break
		}
	}
	return &o.kept[i], after
}

// Sent notes that what Next gave was sent.
func (o *Out[P]) Sent(k *Kept[P]) { o.again = k.Number + 1 }

// First gives the first that is kept, nil if there is none.
func (o *Out[P]) First() *Kept[P] {
	if o.head == len(o.kept) {
		return nil
	}
	return &o.kept[o.head]
}

// Tick notes the time, and tells whether the owner should be asked what it has,
// because it has said nothing for a while: for first, then for twice as long each
// time up to longest.
func (o *Out[P]) Tick(now time.Time, first, longest time.Duration) (ask bool) {
	for i := len(o.kept) - 1; i >= o.head && o.kept[i].at == 0; i-- {
		o.kept[i].at = now.UnixNano()
	}
	if o.quiet.IsZero() || o.Len() == 0 {
		o.quiet, o.gap = now, first
		return false
	}
	if now.Before(o.quiet.Add(o.gap)) {
		return false
	}
	o.quiet = now
	o.gap = timing.Double(o.gap, longest)
	return true
}

// Span gives the first and the last that are not handled; ok is false if there is none.
func (o *Out[P]) Span() (first, last uint64, ok bool) {
	for i := o.head; i < len(o.kept); i++ {
		if k := &o.kept[i]; !k.gone {
			if !ok {
				first = k.Number
			}
			last, ok = k.Number, true
		}
	}
	return first, last, ok
}
