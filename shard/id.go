package shard

import "fmt"

// MaxID is the maximum length of an entity ID in bytes. [Type.Remember] has a lower limit.
const MaxID = 256 << 10

// checkID returns [ErrNoID] or [ErrLongID] if no entity can have the ID. Every tell and ask makes
// this check.
func checkID(id string) error {
	switch {
	case id == "":
		return ErrNoID
	case len(id) > MaxID:
		return fmt.Errorf("%w: %d bytes, at most %d are allowed", ErrLongID, len(id), MaxID)
	}
	return nil
}
