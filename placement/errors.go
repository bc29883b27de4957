package placement

// An Error is a fixed reason, to be compared with errors.Is.
type Error string

// Error returns the text.
func (e Error) Error() string { return string(e) }

// The reasons for which an input is refused.
const (
	ErrVersionNotANumber  = Error("placement: a segment of the version is not a number")
	ErrVersionUnsupported = Error("placement: a version has at most three segments")
)
