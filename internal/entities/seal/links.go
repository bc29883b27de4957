package seal

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/wire"
)

var errOpenRelay = errors.New("links through the database need a secret if a codec encrypts, because any process that can write to " +
	"the database could otherwise join the cluster: set -secret-file, TROUPE_SECRET or Config.Secret on all nodes")

// CheckLinks refuses a codec that encrypts, or may do so, on a node whose links trust the database. value is a
// type that the codec accepts.
func CheckLinks(node any, c wire.Codec, value erased.Type) error {
	s := New(c)
	if s == nil || !observe.Of(node).TrustsStore {
		return nil
	}
	encrypts, err := s.Encrypts(func() ([]byte, error) {
		codec, err := value.NewCodec("probe", c)
		if err != nil {
			return nil, err
		}
		return codec.Append(nil, value.New())
	})
	switch {
	case err != nil:
		return fmt.Errorf("cannot tell whether codec %q encrypts (%w); %w", s.name, err, errOpenRelay)
	case encrypts:
		return errOpenRelay
	}
	return nil
}
