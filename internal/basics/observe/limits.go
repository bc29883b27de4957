package observe

// LimitStats describes one limit on one node.
type LimitStats struct {
	Name, Numbers string
	Held, Waiting int // attempts of this node
}

// Limits lists the limits that have joined a node. Their functions must not block.
type Limits struct{ Registry[func() LimitStats] }

// Read returns the limits in the order in which they have joined.
func (l *Limits) Read() (all []LimitStats) {
	for _, source := range l.Sources() {
		all = append(all, source())
	}
	return all
}
