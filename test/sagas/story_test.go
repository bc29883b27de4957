//go:build full || acceptance

package sagas

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const sec = time.Second

// A part is one statement of a saga. Its name begins with its kind:
//
//	charge    a Step at the bank, whose undo voids its key
//	call      a Call, whose undo is the opposite call
//	mail      a Step with a key and no undo
//	read      a Step without an effect
//	child     a Child that undoes its own parts if it fails; its parent undoes them after a later failure
//	each      three items, two at a time
//	loop      three items in a plain loop, whose steps and undos have the item in their names
//	parent    a Child without an undo, in a saga that has no other part; only that child has undos
//	race      its parts against a timeout, which fails the function
//	both      its parts in parallel
//	finally   a Finally with a Step
//	guarded   a Step at the bank, behind an OnFailure that voids all its keys
//	held      a Call, followed by an OnFailure with the opposite call
//	session   a WithoutCancel with two meters, a sleep between them, and perhaps a further part
//	meter     a Call without a compensation; the second of a session bills what the first has delivered
//	continue  the end of a turn, after which the earlier parts are no longer undone
//	wait, sleep
type part struct {
	kind, name    string
	parts         []*part
	interruptible bool
	undoneByChild bool
	change        string // what the deployment does to it: add, remove, rename or nothing
}

func (p *part) String() string {
	return fmt.Sprint(p.name, "<", p.change, ">", p.parts)
}

// A story is a saga and what happens to one run of it. Times count from the run's start.
type story struct {
	parts []*part
	named map[string]*part
	adds  bool // the deployment only adds a part

	start, signal, cancel time.Duration // cancel may be 0
	deadline              bool
	victim, trouble       string // a part that is declined, down, or loses its replies
	until                 time.Duration
	refundsDown           time.Duration
	looks                 []time.Duration // of the operator
	salt                  uint64
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func between(r *rand.Rand, from, to time.Duration) time.Duration {
	return from + time.Duration(r.Int64N(int64(to-from)))
}

// An author generates the parts of a story.
type author struct {
	*story
	r      *rand.Rand
	lists  []*[]*part // that a deployment may change
	leaves []string
}

func (a *author) part(kind string, depth int) *part {
	p := &part{kind: kind, name: fmt.Sprint(kind, "-", len(a.named)), interruptible: a.r.IntN(5) == 0, undoneByChild: a.r.IntN(8) == 0}
	a.named[p.name] = p
	inner := []string{"charge", "charge", "call", "call"}
	if depth < 2 {
		inner = append(inner, "child")
	}
	switch kind {
	case "parent":
		p.parts = []*part{a.part(pick(a.r, "charge", "call", "parent"), depth+1)}
		if p.parts[0].kind != "parent" {
			p.parts = append(p.parts, a.part("sleep", depth+1), a.part(pick(a.r, inner...), depth+1))
		}
	case "child", "race", "both":
		for i := range 1 + a.r.IntN(2) {
			if i > 0 && kind == "child" && a.r.IntN(3) == 0 {
				p.parts = append(p.parts, a.part(pick(a.r, "continue", "finally", "mail"), depth+1))
			}
			p.parts = append(p.parts, a.part(pick(a.r, inner...), depth+1))
		}
		a.lists = append(a.lists, &p.parts)
	case "each", "loop":
		p.parts = []*part{a.part(pick(a.r, append(inner, "guarded", "held")...), depth+1)}
	case "session":
		p.parts = []*part{a.part("meter", depth+1), a.part("sleep", depth+1), a.part("meter", depth+1)}
		if a.r.IntN(2) == 0 {
			p.parts = append(p.parts, a.part(pick(a.r, inner...), depth+1))
		}
	case "charge", "call", "mail", "read", "guarded", "held":
		a.leaves = append(a.leaves, p.name)
	}
	return p
}

func newStory(seed, index int) *story {
	r := rand.New(rand.NewPCG(uint64(seed), uint64(index)))
	s := &story{named: map[string]*part{}, salt: r.Uint64()}
	a := &author{story: s, r: r, lists: []*[]*part{&s.parts, &s.parts, &s.parts}}
	kinds := []string{pick(r, "charge", "call", "charge", "call", "guarded", "held")}
	for range 1 + r.IntN(3) {
		kinds = append(kinds, pick(r, "charge", "call", "child", "child", "each", "loop", "race", "both", "read", "mail", "sleep", "finally", "continue",
			"guarded", "held", "session", "session"))
	}
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	if r.IntN(2) == 0 {
		kinds = slices.Insert(kinds, 1+r.IntN(len(kinds)), "wait")
	}
	if r.IntN(8) == 0 { // a part after it would fail the saga, and nothing would undo the child
		kinds = []string{"parent"}
	}
	for _, kind := range kinds {
		s.parts = append(s.parts, a.part(kind, 0))
	}
	list := pick(r, a.lists...)
	change := pick(r, "add", "remove", "rename")
	switch {
	case kinds[0] == "parent": // nothing would undo its child after an added part has failed
	case change == "add":
		p := a.part(pick(r, "read", "read", "charge", "call"), 0)
		s.adds, p.change, *list = true, change, slices.Insert(*list, r.IntN(len(*list)+1), p)
	default:
		if p := pick(r, *list...); p.kind != "continue" {
			p.change = change
		}
	}
	s.start, s.signal, s.deadline = between(r, 0, 30*sec), between(r, 0, 50*sec), r.IntN(7) == 0
	if r.IntN(4) == 0 {
		s.cancel = between(r, time.Millisecond, 20*sec)
	}
	if r.IntN(5) < 3 {
		s.victim, s.trouble, s.until = pick(r, a.leaves...), pick(r, "declined", "down", "lost"), between(r, 10*sec, 70*sec)
	}
	if r.IntN(5) == 0 {
		s.refundsDown = between(r, 10*sec, 90*sec)
	}
	second := between(r, 10*sec, 60*sec)
	s.looks = []time.Duration{between(r, 0, 10*sec), second, second + between(r, 0, 6*sec), between(r, 100*sec, 120*sec)}
	return s
}
