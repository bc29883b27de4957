package entity

import "github.com/troupe-go/troupe/internal/basics/structure"

// declarer is a type or a task.
type declarer interface {
	declaration() (structure.Declaration, error)
}

// checkHidden refuses an invalid declaration, and one with a field that only the tag json:"-" leaves out.
func checkHidden(d declarer) error {
	declared, err := d.declaration()
	if err != nil {
		return err
	}
	return declared.CheckHidden()
}
