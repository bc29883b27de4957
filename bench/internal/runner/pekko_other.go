//go:build !unix

package runner

import (
	"context"
	"errors"
)

// Pekko needs signals that this system lacks.
func Pekko(context.Context, string) (systems []System, stop func(), err error) {
	return nil, nil, errors.ErrUnsupported
}
