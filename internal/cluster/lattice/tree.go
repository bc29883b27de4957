package lattice

import (
	"iter"
)

// A tree is an immutable sorted map; nil is empty. It is a treap whose priorities are hashes of the
// keys, so versions of one tree share most subtrees and can be combined in logarithmic time.
type tree[V any] struct {
	key         string
	value       V
	left, right *tree[V]
	priority    uint32
	size        int32
}

// priority is FNV-1a with a final mix, which decorrelates consecutive keys.
func priority(key string) uint32 {
	h := uint64(0xcbf29ce484222325)
	for i := range len(key) {
		h = (h ^ uint64(key[i])) * 0x100000001b3
	}
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	return uint32((h ^ h>>33) * 0xc4ceb9fe1a85ec53 >> 32)
}

func leaf[V any](key string, value V) *tree[V] {
	return &tree[V]{key: key, value: value, priority: priority(key), size: 1}
}

func (t *tree[V]) len() int {
	if t == nil {
		return 0
	}
	return int(t.size)
}

func (t *tree[V]) with(left *tree[V], value V, right *tree[V]) *tree[V] {
	return &tree[V]{t.key, value, left, right, t.priority, int32(left.len() + 1 + right.len())}
}

func (t *tree[V]) get(key string) (value V, ok bool) {
	for t != nil {
		switch {
		case key == t.key:
			return t.value, true
		case key < t.key:
			t = t.left
		default:
			t = t.right
		}
	}
	return value, false
}

func (t *tree[V]) has(key string) bool {
	_, ok := t.get(key)
	return ok
}

func (t *tree[V]) put(key string, value V) *tree[V] { return t.insert(leaf(key, value)) }

func (t *tree[V]) insert(n *tree[V]) *tree[V] {
	switch {
	case t == nil:
		return n
	case n.priority >= t.priority:
		left, _, right := t.split(n.key)
		return n.with(left, n.value, right)
	case n.key < t.key:
		return t.with(t.left.insert(n), t.value, t.right)
	}
	return t.with(t.left, t.value, t.right.insert(n))
}

func (t *tree[V]) delete(key string) *tree[V] {
	switch {
	case t == nil:
		return nil
	case key == t.key:
		return t.left.concat(t.right)
	case key < t.key:
		return t.with(t.left.delete(key), t.value, t.right)
	}
	return t.with(t.left, t.value, t.right.delete(key))
}

// split returns the entries below key, the value at key if any, and the entries above it.
func (t *tree[V]) split(key string) (left *tree[V], at *V, right *tree[V]) {
	switch {
	case t == nil:
		return nil, nil, nil
	case key == t.key:
		return t.left, &t.value, t.right
	case key < t.key:
		left, at, right = t.left.split(key)
		return left, at, t.with(right, t.value, t.right)
	}
	left, at, right = t.right.split(key)
	return t.with(t.left, t.value, left), at, right
}

// concat requires that all keys of t are below those of u.
func (t *tree[V]) concat(u *tree[V]) *tree[V] {
	switch {
	case t == nil:
		return u
	case u == nil:
		return t
	case t.priority >= u.priority:
		return t.with(t.left, t.value, t.right.concat(u))
	}
	return u.with(t.concat(u.left), u.value, u.right)
}

// combine returns the entries that f keeps. A side that lacks the key is nil. Subtrees that t and u
// share are kept without calling f.
func (t *tree[V]) combine(u *tree[V], f func(key string, a, b *V) (V, bool)) *tree[V] {
	if t == u {
		return t
	}
	root := t
	if t == nil || u != nil && u.priority > t.priority {
		root = u
	}
	tl, a, tr := t.split(root.key)
	ul, b, ur := u.split(root.key)
	left := tl.combine(ul, f)
	value, keep := f(root.key, a, b)
	right := tr.combine(ur, f)
	if !keep {
		return left.concat(right)
	}
	return root.with(left, value, right)
}

// compare calls f for each key that is not in a subtree which t and u share. A side that lacks the key is nil.
func (t *tree[V]) compare(u *tree[V], f func(key string, a, b *V)) {
	if t == u {
		return
	}
	root := t
	if t == nil || u != nil && u.priority > t.priority {
		root = u
	}
	tl, a, tr := t.split(root.key)
	ul, b, ur := u.split(root.key)
	tl.compare(ul, f)
	f(root.key, a, b)
	tr.compare(ur, f)
}

// rewrite maps and filters the entries in order.
func (t *tree[V]) rewrite(f func(key string, value V) (V, bool)) *tree[V] {
	return t.combine(nil, func(key string, a, _ *V) (V, bool) { return f(key, *a) })
}

func (t *tree[V]) all(yield func(string, V) bool) { t.walk(yield) }

func (t *tree[V]) keys() iter.Seq[string] {
	return func(yield func(string) bool) { t.walk(func(k string, _ V) bool { return yield(k) }) }
}

func (t *tree[V]) walk(yield func(string, V) bool) bool {
	return t == nil || t.left.walk(yield) && yield(t.key, t.value) && t.right.walk(yield)
}

// push adds a leaf above all keys, in place. It is for trees that are not shared yet.
func (t *tree[V]) push(n *tree[V]) *tree[V] {
	if t == nil || n.priority > t.priority {
		n.left, n.size = t, int32(t.len()+1)
		return n
	}
	t.right = t.right.push(n)
	t.size++
	return t
}
