package main

import "github.com/troupe-go/troupe/entity"

// A Tenant admits each turn. Once closed, it admits none.
type Tenant struct {
	Chats  []string // only an earlier version has added IDs, which a deletion must erase too
	Closed bool
}

const errDeleted = entity.Error("the tenant is deleted")

// The tenant's operations.
var (
	Tenants = entity.Stored[Tenant]("tenant")
	Admit   = entity.Method(Tenants, "admit", (*Tenant).admit)
	Opened  = entity.Method(Tenants, "opened", (*Tenant).opened)
	Close   = entity.Method(Tenants, "close", (*Tenant).close)
	Forget  = entity.Method(Tenants, "forget", (*Tenant).forget)
)

func (t *Tenant) admit(_ entity.Ctx, _ string) (none entity.None, _ error) {
	if t.Closed {
		return none, errDeleted
	}
	return none, nil
}

// opened follows a chat's first commit. If the tenant has closed since it admitted that chat, the
// deletion may not have listed it, and is repeated.
func (t *Tenant) opened(c entity.Ctx, chat string) (none entity.None, _ error) {
	if !t.Closed {
		return none, nil
	}
	return none, Deletions.Start(c, chat, none)
}

func (t *Tenant) close(entity.Ctx, entity.None) (chats []string, _ error) {
	t.Closed = true
	return t.Chats, nil
}

func (t *Tenant) forget(_ entity.Ctx, none entity.None) (entity.None, error) {
	t.Chats = nil
	return none, nil
}
