package live

import (
	"cmp"
	"slices"
)

// An admissionQueue has the connections that wait for the admission function: first the returning
// ones and then the new ones, each oldest first. An entry is outdated once its connection has left
// the table or reached another stage.
type admissionQueue []queuedAdmission

type queuedAdmission struct {
	agedHandle
	stage Stage
}

func (q *admissionQueue) add(h handle, c Connection) {
	added := queuedAdmission{agedHandle{h, c.Since}, c.Stage}
	i, _ := slices.BinarySearchFunc(*q, added, func(a, b queuedAdmission) int {
		return cmp.Or(cmp.Compare(b.stage, a.stage), byAge(a.agedHandle, b.agedHandle))
	})
	*q = slices.Insert(*q, i, added)
}

// first returns the next connection to admit, and drops the outdated entries before it.
func (q *admissionQueue) first() (_ queuedAdmission, found bool) {
	for i, queued := range *q {
		if c, exists := queued.connection(); exists && c.Stage == queued.stage {
			*q = (*q)[i:]
			return queued, true
		}
	}
	*q = nil
	return queuedAdmission{}, false
}
