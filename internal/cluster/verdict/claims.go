package verdict

import "slices"

// claims tracks the entries that claim a data center.
type claims struct {
	wanted string   // the data center that this node wants to claim, or ""
	known  []Entry  // the last that this node has read; a rewind reads them a second time
	fresh  []Entry  // those of them that TakeClaims has not returned yet
	lost   []string // the data centers whose claims the store may have lost
}

func (c *claims) add(e Entry) {
	if e.Claims == "" {
		return
	}
	c.lost = slices.DeleteFunc(c.lost, func(dataCenter string) bool { return dataCenter == e.Claims })
	if !slices.ContainsFunc(c.known, e.equal) {
		c.known = append(c.known[max(0, len(c.known)-maxRecent+1):], e)
		c.fresh = append(c.fresh, e)
	}
}

// doubt takes an entry that is about to be read again.
func (c *claims) doubt(e Entry) {
	if e.Claims != "" && !slices.Contains(c.lost, e.Claims) {
		c.lost = append(c.lost, e.Claims)
	}
}

// Claim makes this node write a claim on a data center, until it is called with "".
func (l *Log) Claim(dataCenter string) { l.claims.wanted = dataCenter }

// TakeClaims returns the claims that this node has read since the last call. Call it after each answer.
// It leaves out those from before the join.
func (l *Log) TakeClaims() (fresh []Entry) {
	fresh, l.claims.fresh = l.claims.fresh, nil
	return fresh
}

// LostClaim reports whether this node has read a claim on a data center that it no longer finds.
func (l *Log) LostClaim(dataCenter string) bool { return slices.Contains(l.claims.lost, dataCenter) }
