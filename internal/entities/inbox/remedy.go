package inbox

import "fmt"

// WithRemedy wraps the error for a capability that the store lacks. The error's own text cannot change,
// because it identifies the error between nodes.
func WithRemedy(missing error) error {
	return fmt.Errorf("%w (on Cassandra, add features=all to the URL or call OpenFull)", missing)
}
