package actor

import "github.com/troupe-go/troupe/internal/basics/extension"

// peek returns the value of [extension.NextKey].
func (c *Cell[M]) peek() any {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range [...]*chunk[M]{c.hand, c.box.first} {
		if k != nil && k.r < k.w {
			return extension.Next{Message: k.slots[k.r].m, Receipt: k.slots[k.r].with}
		}
	}
	return nil
}
