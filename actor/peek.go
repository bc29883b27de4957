package actor

import "github.com/troupe-go/troupe/internal/basics/extension"

// peek returns the value of [extension.NextKey], or of accepts unless that is nil.
func (c *Cell[M]) peek(accepts extension.QueuedKey) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range [...]*chunk[M]{c.hand, c.box.first} {
		for ; k != nil; k = k.next {
			for i := k.r; i < k.w; i++ {
				if accepts == nil || accepts(k.slots[i].m) {
					return extension.Next{Message: k.slots[i].m, Receipt: k.slots[i].with}
				}
			}
		}
	}
	return nil
}
