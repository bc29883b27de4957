package main

import (
	"slices"

	"github.com/troupe-go/troupe/entity"
)

// A Tenant admits each turn, so it knows all chats that may hold its text. Once closed, it admits none.
type Tenant struct {
	Chats  []string
	Closed bool
}

const maxChats = 5000 // a deletion takes a step for each

const (
	errDeleted      = entity.Error("the tenant is deleted")
	errTooManyChats = entity.Error("the tenant has too many chats")
)

// The tenant's operations.
var (
	Tenants = entity.Stored[Tenant]("tenant")
	Admit   = entity.Method(Tenants, "admit", (*Tenant).admit)
	Close   = entity.Method(Tenants, "close", (*Tenant).close)
	Forget  = entity.Method(Tenants, "forget", (*Tenant).forget)
)

func (t *Tenant) admit(_ entity.Ctx, chat string) (none entity.None, _ error) {
	switch {
	case t.Closed:
		return none, errDeleted
	case slices.Contains(t.Chats, chat):
		return none, nil
	case len(t.Chats) >= maxChats:
		return none, errTooManyChats
	}
	t.Chats = append(t.Chats, chat)
	return none, nil
}

func (t *Tenant) close(entity.Ctx, entity.None) (chats []string, _ error) {
	t.Closed = true
	return t.Chats, nil
}

func (t *Tenant) forget(_ entity.Ctx, none entity.None) (entity.None, error) {
	t.Chats = nil
	return none, nil
}
