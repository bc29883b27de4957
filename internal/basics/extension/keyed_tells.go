package extension

// A Node holds the components that packages share.
type Node interface {
	Component(key any, create func() any) any
}

type keyedTells string

// DeclareKeyedTells states that the tells to an entity type have idempotency keys and end in a
// fenced commit, so that its node may redeliver local ones. It must precede the type's join.
func DeclareKeyedTells(n Node, typ string) { n.Component(keyedTells(typ), func() any { return true }) }

// HasKeyedTells reports whether [DeclareKeyedTells] was called for a type.
func HasKeyedTells(n Node, typ string) bool {
	return n.Component(keyedTells(typ), func() any { return false }).(bool)
}
