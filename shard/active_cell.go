package shard

// ActiveCell returns the cell of an entity that takes messages on this node, or nil. That counts as a use of the
// entity. Package entity finds this method by a type assertion.
func (m *monitor) ActiveCell(id string) any {
	e, open := m.r.active.mailbox(id)
	if open == nil {
		return nil
	}
	e.uses.Count()
	m.r.countMessage(e.host)
	return e.cell()
}
