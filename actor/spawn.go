package actor

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// Host is a place where actors can be spawned: a System, a node, or the Ctx of an actor that becomes their parent.
type Host interface{ Home() Home }

// Home identifies the parent of the actors that are spawned at a [Host]. It is opaque.
type Home struct{ parent *cell.Core }

// System returns the system that owns the actors at this home; nil for the zero Home.
func (h Home) System() *System {
	if h.parent == nil {
		return nil
	}
	return systemOf(h.parent)
}

// Spawn starts an actor as a child of h and returns its ref. An empty name is replaced by a
// generated one. Start runs on the caller's goroutine and is not retried. The errors are
// ErrNameTaken, ErrBadName, ErrBadOption, ErrStopped if h is stopping, and that of Start.
func Spawn[M any](h Host, name string, start Start[M], opts ...Option) (Ref[M], error) {
	if strings.Contains(name, "/") || strings.HasPrefix(name, generatedPrefix) {
		return Ref[M]{}, fmt.Errorf("spawn %q: %w", name, ErrBadName)
	}
	c, err := newCell(h.Home(), name, start, opts)
	if err == nil {
		err = joinNamed(&c.core)
	}
	if err == nil {
		err = (*runner[M])(c).launch()
	}
	if err != nil {
		return Ref[M]{}, fmt.Errorf("spawn: %w", err)
	}
	return Ref[M]{door: c}, nil
}

// generatedPrefix begins the name of an actor that was given none. A counter makes such names unique, so
// the parent need not remember them.
const generatedPrefix = "$"

// joinNamed is join for a spawned cell. It generates a name if the cell has none.
func joinNamed(c *cell.Core) error {
	isNamed := c.Name != ""
	if !isNamed {
		c.Name = string(strconv.AppendUint([]byte(generatedPrefix), systemOf(c).anonymous.Add(1), 10))
	}
	return join(c, isNamed)
}

// join makes a new cell a child of its parent.
func join(c *cell.Core, isNamed bool) error {
	family := cell.Family{Core: c}
	switch family.Join(isNamed) {
	case cell.ParentStopping:
		return &refusal{to: family.Parent(), err: ErrStopped}
	case cell.NameTaken:
		return &refusal{to: c, err: ErrNameTaken}
	default:
		return nil
	}
}

func pathOf(c *cell.Core) string { return cell.Family{Core: c}.Path() }

// Option varies one spawn.
type Option interface{ apply(*options) }

// options are the kind that a cell will have, while each Option is applied to it.
type options struct {
	cell.Kind
	bad error // about the first option that was out of range
}

// kindWith returns plain if there are no options, and otherwise a changed copy.
func kindWith(plain *cell.Kind, opts []Option) (*cell.Kind, error) {
	if len(opts) == 0 {
		return plain, nil
	}
	o := &options{Kind: *plain}
	for _, opt := range opts {
		opt.apply(o)
	}
	return &o.Kind, o.bad
}

type optionFunc func(*options)

func (f optionFunc) apply(o *options) { f(o) }

// defaultStash is the bound of a stash that has no option.
const defaultStash = 10_000

// Mailbox limits the queued messages, to at least 1; beyond it Tell returns ErrFull. The batch of
// up to 64 being handled does not count, nor do the actor's own ticks and results. The default is
// Config.Mailbox.
func Mailbox(n int) Option {
	return optionFunc(func(o *options) {
		o.Mailbox = n
		o.require(n >= 1, "Mailbox(%d): at least 1", n)
	})
}

// StashLimit bounds the stashed messages; default 10,000. Zero forbids stashing.
func StashLimit(n int) Option {
	return optionFunc(func(o *options) {
		o.Stash = n
		o.require(n >= 0, "StashLimit(%d): not negative", n)
	})
}

func (o *options) require(ok bool, format string, args ...any) {
	if !ok && o.bad == nil {
		o.bad = fmt.Errorf("%w: %s", ErrBadOption, fmt.Sprintf(format, args...))
	}
}
