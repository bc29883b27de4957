package shard

import (
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// mailboxOf takes an entity's cell.
func mailboxOf(c *cell.Core) extension.Cell {
	return extension.Open((*actor.System)(nil)).View(c.Handle)
}

// ActiveCell returns the cell of an entity that takes messages on this node, or nil. That counts as a use of the
// entity. It implements shardhook.Region.
func (m *monitor) ActiveCell(id string) extension.Cell {
	e, open := m.r.hosts.Mailbox(id)
	if open == nil {
		return nil
	}
	e.CountUse()
	if cell := e.Cell(); cell != nil {
		return mailboxOf(cell)
	}
	return nil
}
