package engine

import "sync/atomic"

// An intake has the commits that no writer has yet. It takes no lock.
type intake struct{ latest atomic.Pointer[commit] }

// push reports whether the intake was empty. The caller must then drain it.
func (in *intake) push(one *commit) (first bool) {
	for {
		before := in.latest.Load()
		one.link = before
		pushed := in.latest.CompareAndSwap(before, one)
		if pushed {
			return before == nil
		}
	}
}

// drain empties the intake, and yields its commits, oldest first.
func (in *intake) drain(yield func(*commit) bool) {
	var oldest *commit
	for one := in.latest.Swap(nil); one != nil; {
		before := one.link
		one.link = oldest
		oldest, one = one, before
	}
	for more := true; more && oldest != nil; {
		one := oldest
		oldest, one.link = one.link, nil
		more = yield(one)
	}
}
