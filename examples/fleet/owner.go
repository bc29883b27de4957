package main

import "github.com/troupe-go/troupe/entity"

const (
	quota    = 3
	errQuota = entity.Error("an owner has at most 3 devices")
)

// An Owner counts its devices.
type Owner struct{ Devices int }

// The owners, and the operation that moves a device between them.
var (
	Owners = entity.Stored[Owner]("owner")
	Count  = entity.Method(Owners, "count", (*Owner).count)
	Assign = entity.Transaction(Twins, "assign", (*Twin).assign)
)

func (o *Owner) count(_ entity.Ctx, change int) (int, error) {
	o.Devices += change
	if o.Devices > quota {
		return 0, errQuota
	}
	return o.Devices, nil
}

// assign changes the twin and both owners, or none of them. It returns how many devices the new owner has.
func (t *Twin) assign(c entity.Ctx, owner Label) (int, error) {
	if t.Owner != "" {
		_, err := Count(c, Owners, t.Owner, -1)
		if err != nil {
			return 0, err
		}
	}
	t.Owner = string(owner)
	t.changed(c)
	return Count(c, Owners, t.Owner, 1)
}
