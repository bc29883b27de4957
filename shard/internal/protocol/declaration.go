package protocol

// A Declaration says how the sender declares the type and whether it was refused for that. Nodes
// exchange declarations only while one of them is refused.
type Declaration struct {
	Agree   string
	Refused bool
	Query   bool // the sender wants the receiver's Declaration
}

func (Declaration) kind() kind { return kindDeclaration }

func (m *Declaration) code(c *coder) { c.text(&m.Agree); c.flag(&m.Refused); c.flag(&m.Query) }
