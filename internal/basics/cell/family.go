package cell

import (
	"container/list"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/printable"
)

// A Family is a cell's place in the tree of its system: its parent, its children and its watchers.
//
// The tree's root is a core without a typed part, which belongs to the [Runtime]. It is Running until
// the system stops, Unwinding until its last child has left, and then Ended.
type Family struct{ Core *Core }

// links are a core's pointers into that tree.
type links struct {
	parent         *Core      // nil for the root; it never changes
	older, younger *Core      // the neighbors in the parent's list of children, which the parent's mutex guards
	relatives      *relatives // nil until it is needed, as most actors never do; the core's mutex guards it
}

// relatives are the cells and goroutines that depend on a cell.
type relatives struct {
	youngest *Core // the head of the list of children
	// children counts those that have joined and not finished leaving. It can exceed the length of that
	// list, because a child frees its name before it notifies its watchers, and its parent waits for both.
	children int
	names    map[string]*Core // the children whose names were chosen by the user
	watchers list.List        // of func()
	line     list.List        // of Waiter; see Intake
	drain    *drainContext    // nil until Incarnation.UntilDrain is called
}

func (l *links) relativesLocked() *relatives {
	if l.relatives == nil {
		l.relatives = new(relatives)
	}
	return l.relatives
}

// Parent returns the cell's parent, or nil for the root.
func (f Family) Parent() *Core { return f.Core.links.parent }

// Address is [Typed.Address] for any cell.
func (f Family) Address() string {
	c := f.Core
	if c.Monitor == nil {
		return ""
	}
	return c.Kind.Typed.Address(c)
}

// Path names the cell in logs and errors. It is the cell's address if that has one, and otherwise its
// name behind the path of its parent. It may be called with or without the mutex.
func (f Family) Path() string {
	if address := f.Address(); address != "" {
		return address
	}
	if f.Parent() == nil {
		return f.Core.Name
	}
	return Family{f.Parent()}.Path() + "/" + printable.ID(f.Core.Name)
}

// A JoinResult says whether a cell has become a child of its parent.
type JoinResult uint8

// The results of [Family.Join].
const (
	Joined         JoinResult = iota
	ParentStopping            // the parent has already stopped its children, and would miss this one
	NameTaken                 // a sibling has the name
)

// Join adds a new cell to the children of its parent. With isNamed, its name must be unique among
// them. Other names need no entry in a table, because a counter or a routing package keeps them apart.
func (f Family) Join(isNamed bool) JoinResult {
	c, parent := f.Core, f.Parent()
	parent.Mu.Lock()
	defer parent.Mu.Unlock()
	if parent.phase >= Unwinding {
		return ParentStopping
	}
	r := parent.links.relativesLocked()
	if isNamed {
		if r.names[c.Name] != nil {
			return NameTaken
		}
		if r.names == nil {
			r.names = make(map[string]*Core)
		}
		r.names[c.Name], c.isNamed = c, true
	}
	if sibling := r.youngest; sibling != nil {
		c.links.older, sibling.links.younger = sibling, c
	}
	r.youngest = c
	r.children++
	c.isNewChild = c.Monitor == nil && parent.links.parent != nil
	return Joined
}

// Leave is the runner's last call for a cell that has ended. Its name is freed first, so that a watcher
// can spawn a successor with that name. Its parent goes on last, so that a system has stopped only when
// all watchers have been notified.
func (f Family) Leave() {
	f.unlink()
	f.announce()
	Family{f.Parent()}.childLeft()
}

// unlink removes the cell from its parent's list and table of names.
func (f Family) unlink() {
	c, parent := f.Core, f.Parent()
	parent.Mu.Lock()
	defer parent.Mu.Unlock()
	r, older, younger := parent.links.relatives, c.links.older, c.links.younger
	if c.isNamed {
		delete(r.names, c.Name)
	}
	if older != nil {
		older.links.younger = younger
	}
	if younger != nil {
		younger.links.older = older
	} else {
		r.youngest = older
	}
	c.links.older, c.links.younger = nil, nil
}

// announce notifies the watchers. Later ones find the phase Announced, and are notified at once.
func (f Family) announce() {
	c := f.Core
	c.Mu.Lock()
	c.phase = Announced
	var all []func()
	for r := c.links.relatives; r != nil && r.watchers.Len() > 0; {
		all = append(all, r.watchers.Remove(r.watchers.Front()).(func()))
	}
	c.Mu.Unlock()
	for _, notify := range all {
		notify()
	}
}

// childLeft lets a cell that is unwinding go on once its last child has left.
func (f Family) childLeft() {
	c := f.Core
	c.Mu.Lock()
	c.links.relatives.children--
	wasLast := !f.hasChildrenLocked()
	c.Mu.Unlock()
	switch {
	case !wasLast:
	case f.Parent() == nil:
		f.endRootIfAlone()
	default:
		c.poke()
	}
}

// children returns the cells that have joined and are not yet unlinked, youngest first.
func (f Family) children() []*Core {
	c := f.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	r := c.links.relatives
	if r == nil {
		return nil
	}
	all := make([]*Core, 0, r.children)
	for child := r.youngest; child != nil; child = child.links.older {
		all = append(all, child)
	}
	return all
}

func (f Family) hasChildrenLocked() bool {
	r := f.Core.links.relatives
	return r != nil && r.children > 0
}

// Watch calls notify when the cell has ended and freed its name, and returns the entry for Unwatch.
// If that has already happened, it calls notify at once and returns nil.
func (f Family) Watch(notify func()) *list.Element {
	c := f.Core
	c.Mu.Lock()
	if c.phase != Announced {
		defer c.Mu.Unlock()
		return c.links.relativesLocked().watchers.PushBack(notify)
	}
	c.Mu.Unlock()
	notify()
	return nil
}

// Unwatch removes an entry of Watch. It does nothing if the watcher is already being notified.
func (f Family) Unwatch(entry *list.Element) {
	c := f.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.links.relatives.watchers.Remove(entry)
}

// Watchers returns the number of entries of Watch.
func (f Family) Watchers() int {
	c := f.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.links.relatives == nil {
		return 0
	}
	return c.links.relatives.watchers.Len()
}

// stopRoot refuses new children of the root, and stops the existing ones.
func (f Family) stopRoot() {
	root := f.Core
	root.Mu.Lock()
	if root.phase == Running {
		root.phase = Unwinding
	}
	root.Mu.Unlock()
	for _, child := range f.children() {
		child.End(Requested)
	}
	f.endRootIfAlone()
}

// endRootIfAlone closes the scheduler once a stopping system has no actor left that could be enqueued.
func (f Family) endRootIfAlone() {
	root := f.Core
	root.Mu.Lock()
	ends := root.phase == Unwinding && !f.hasChildrenLocked()
	if ends {
		root.phase = Ended
	}
	root.Mu.Unlock()
	if ends {
		root.Runtime().scheduler.Close()
	}
}

// appendBlockers appends a description of each descendant that has no children itself. During a stop,
// all other cells wait for those.
func (f Family) appendBlockers(all []string) []string {
	children := f.children()
	for _, child := range children {
		all = Family{child}.appendBlockers(all)
	}
	if len(children) == 0 && f.Parent() != nil {
		all = append(all, f.Path()+" "+f.activity())
	}
	return all
}

// activity says what keeps a cell without children from ending.
func (f Family) activity() string {
	c := f.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	switch {
	case c.phase == Looping:
		return "(in its loop)"
	case c.phase == Starting:
		return "(in its start)"
	case c.phase == Running && c.queued:
		return "(in its behavior)"
	case c.tasks > 0:
		return fmt.Sprintf("(%d Go functions)", c.tasks)
	default:
		return "(cleaning up)"
	}
}
