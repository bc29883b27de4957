package batch

// Serial is embedded by a store that commits one batch at a time, so that further writers gain nothing.
type Serial struct{}

func (Serial) commitsSerially() {}

// IsSerial reports whether a store embeds [Serial].
func IsSerial(db any) bool {
	_, ok := db.(interface{ commitsSerially() })
	return ok
}
