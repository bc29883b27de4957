package engine

// This file keeps the empty lists and maps that OnActivate makes under omitempty from causing a write.

// acceptedEmpties has two encodings of one state, of which only the first is in the store. It applies only while
// position.saved equals the second, so it needs no undo.
type acceptedEmpties struct{ stored, accepted string }

// AcceptEmpties makes the state's present empty lists and maps count as stored, so that they are not a change of the next
// command. Removing them again is no change either. The caller must have checked that the state differs from the stored one
// in nothing else.
func (e *Entity) AcceptEmpties() {
	m, im := e.gate.model, &e.image
	if m.Apply != nil || m.encodeExact == nil && !m.state.HasEmpties() {
		return
	}
	data, err := m.encodeState(im.state)
	if err != nil || m.sameState(data, im.saved) { // after an error, the next command stores them
		return
	}
	stored, differs := storedWithoutEmpties(e)
	if !differs {
		stored = im.saved
	}
	im.saved = string(data)
	weightOf(e).empties = &acceptedEmpties{stored, im.saved}
}

// storedWithoutEmpties returns the encoded state in the store, if that differs from position.saved by accepted empties.
func storedWithoutEmpties(e *Entity) (stored string, differs bool) {
	if w := e.weight; w != nil && w.empties != nil && w.empties.accepted == e.image.saved {
		return w.empties.stored, true
	}
	return "", false
}

// forgetEmpties follows a save, which stores whatever empties the state has.
func forgetEmpties(e *Entity) {
	if e.weight != nil {
		e.weight.empties = nil
	}
}
