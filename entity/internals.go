package entity

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/live"
)

// internals is the value of [extension.InternalsKey].
type internals struct{ call *call }

var _ interface {
	extension.Mail
	index.Resolver
	live.Binder
	observe.StatusFinder
} = internals{}

func (in internals) Post(typ, id string, m any) error {
	posted, err := in.call.post(func(tx transaction) error { return messagesOf(typ).Post(tx, id, m.(Message)) })
	if !posted {
		return ErrNotDurable
	}
	return err
}

func (internals) ReaderOf(x, in any) (*index.Reader, error) {
	return readerOf(x.(interface{ definition() *index.Definition }).definition(), untyped(in))
}

func (internals) HasUnique(in any) bool {
	c := untyped(in)
	return c != nil && slices.ContainsFunc(c.of.indexes, func(d *index.Definition) bool { return d.Unique })
}

func (internals) StatusesOf(in any) *observe.Statuses {
	if c := untyped(in); c != nil {
		return c.statuses
	}
	return nil
}

func (internals) Bind(typed any, operations []any) (*live.Binding, error) {
	return bindOperations(typed, operations)
}
