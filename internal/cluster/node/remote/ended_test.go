//go:build full || acceptance

package remote_test

import (
	"errors"
	"testing"

	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/shard"
)

func TestAnAskThatEndsWithItsNodeMatchesTheErrorOfEntities(t *testing.T) {
	err := remote.EndedError()
	if !errors.Is(err, shard.ErrEnded) || err.Error() != "troupe: this node has ended" {
		t.Errorf("got %q, which should keep its text and match %q", err, shard.ErrEnded)
	}
}
