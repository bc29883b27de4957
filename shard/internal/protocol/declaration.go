package protocol

// A Declaration says how the sender declares the type and whether it was refused for that. Nodes
// exchange declarations only while one of them is refused.
type Declaration struct {
	Agree   string
	Refused bool
	Query   bool // the sender wants the receiver's Declaration
}

func (m *Declaration) code(c *coder) { c.text(&m.Agree); c.flag(&m.Refused); c.flag(&m.Query) }

// An Acceptance says how the sender declares the type and whether an authority has accepted that.
// A node that joins the type queries the members that may be younger.
type Acceptance struct {
	Agree    string
	Accepted bool
	Query    bool // the sender wants the receiver's Acceptance, and the other fields are empty
}

func (m *Acceptance) code(c *coder) { c.text(&m.Agree); c.flag(&m.Accepted); c.flag(&m.Query) }
