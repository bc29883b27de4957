package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// The text of an actor.Error is its identity on the wire: rewording one breaks errors.Is between
// versions. Drop reasons and wait kinds appear in replies and in the HTTP API.
func TestExportedConstants(t *testing.T) {
	for _, c := range exported {
		if got := reflect.ValueOf(c.value).String(); got != c.released {
			t.Errorf("%T constant is %q; the release has %q", c.value, got, c.released)
		}
	}
}

// Unexported constants travel too; the list also has the errors of 0.2.0 and 0.3.0. They may move
// or be renamed, so the test searches the source.
func TestUnexportedConstants(t *testing.T) {
	tier.Need(t, tier.Full)
	released, err := os.ReadFile("testdata/constants.txt")
	if err != nil {
		t.Fatal(err)
	}
	found := stringLiterals(t)
	for line := range strings.Lines(string(released)) {
		if text := strings.TrimSpace(line); !found[strconv.Quote(text)] {
			t.Errorf("the released constant %q is gone; wrap an error instead of rewording it", text)
		}
	}
}

// stringLiterals returns the quoted strings in the repository's Go files, excluding tests.
func stringLiterals(t *testing.T) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == ".git" || d.Name() == "bin" || d.Name() == "testdata"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
				found[lit.Value] = true
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

var exported = []struct {
	value    any
	released string
}{
	{actor.ErrBadDuration, "actor: negative duration"},
	{actor.ErrBadName, "actor: name contains a slash, or begins with $"},
	{actor.ErrBadOption, "actor: option out of range"},
	{actor.ErrFull, "actor: mailbox full"},
	{actor.ErrHandled, "actor: the message was handled"},
	{actor.ErrNameTaken, "actor: name taken"},
	{actor.ErrNoBehavior, "actor: start returned no behavior"},
	{actor.ErrNoMessage, "actor: no message in hand"},
	{actor.ErrNoReply, "actor: stopped without a reply"},
	{actor.ErrNotHandled, "actor: the message was not handled"},
	{actor.ErrNotWatchable, "actor: only local actors can be watched"},
	{actor.ErrStashFull, "actor: stash full"},
	{actor.ErrStopped, "actor: stopped"},
	{actor.ErrUnhandled, "actor: message not handled"},
	{shard.DropDisagree, "nodes disagree on the shard"},
	{shard.DropEnded, "node ended"},
	{shard.DropExpired, "ask expired while it waited"},
	{shard.DropFull, "buffer full"},
	{shard.DropHomeless, "no home known in time"},
	{shard.DropMessage, "message not understood"},
	{shard.DropPoison, "not confirmed by any of too many owners"},
	{shard.DropStart, "entity did not start"},
	{shard.DropUnconfirmed, "not confirmed by its owner"},
	{shard.DropUnsent, "could not be sent"},
	{shard.ErrComputed, "shard: a ring computes where shards live"},
	{shard.ErrDisagree, "shard: nodes disagree on Shards, ShardOf or Ring"},
	{shard.ErrEnded, "shard: this node has ended"},
	{shard.ErrEnvelope, "shard: envelope not understood"},
	{shard.ErrHomeless, "shard: no home of its shard was known in time"},
	{shard.ErrJoined, "shard: type already joined on this node"},
	{shard.ErrNoID, "shard: empty entity id"},
	{shard.ErrNoShard, "shard: no such shard"},
	{shard.ErrNoStore, "shard: the node has no store"},
	{shard.ErrNotEntity, "shard: the actor is not an entity"},
	{shard.ErrNotJoined, "shard: type not joined there"},
	{shard.ErrPoison, "shard: ten owners have ended with the message"},
	{shard.ErrRememberFull, "shard: no more entities can be remembered in the shard"},
	{shard.ErrRememberLong, "shard: the id is too long to be remembered"},
	{shard.ErrRemembered, "shard: entities are remembered by another division into shards"},
	{shard.ErrShardNumber, "shard: number of the shard out of range"},
	{shard.ErrUnconfirmed, "shard: its owner has not confirmed it in time"},
	{shard.ErrUndecided, "shard: nobody decides where shards live now"},
	{shard.ErrUnfit, "shard: the node cannot take it"},
	{shard.ErrUnsettled, "shard: it has no home to leave"},
	{shard.WaitDecider, "decider"},
	{shard.WaitEnd, "end"},
	{shard.WaitHandOver, "hand-over"},
	{shard.WaitHome, "home"},
	{singleton.DropEnded, "node ended"},
	{singleton.DropExpired, "ask expired while it waited"},
	{singleton.DropFull, "buffer full"},
	{singleton.DropMessage, "message not understood"},
	{singleton.DropPatience, "no instance in time"},
	{singleton.DropUnsent, "could not be sent"},
	{singleton.ErrEnded, "singleton: this node has ended"},
	{singleton.ErrJoined, "singleton: already joined on this node"},
	{singleton.ErrNoOwner, "singleton: no instance took the message in time"},
	{store.ErrBadArgument, "store: bad argument"},
	{store.ErrConflict, "store: revision conflict"},
	{store.ErrHeld, "store: lease held by another"},
	{store.ErrLeaseLost, "store: lease lost"},
	{store.ErrOtherCluster, "store: cluster has another id"},
	{store.ErrRunnerGone, "store: runner not registered"},
	{store.ErrStaleEpoch, "store: stale epoch"},
	{store.ErrUnknown, "store: outcome unknown"},
	{transport.ErrFull, "transport: queue full"},
	{transport.ErrInsecure, "transport: plain link beyond loopback"},
	{transport.ErrTooLarge, "transport: frame too large"},
	{troupe.ErrDowned, "troupe: this node was downed"},
	{troupe.ErrDownRefused, "troupe: this node may not know all members of that data center"},
	{troupe.ErrEnding, "troupe: the node is ending"},
	{troupe.ErrKilled, "troupe: this node was killed"},
	{troupe.ErrLeft, "troupe: this node has left"},
	{troupe.ErrNotServed, "troupe: no actor is served under this name"},
	{troupe.ErrPeerRemoved, "troupe: the node asked was removed from the cluster"},
	{troupe.ErrRefused, "troupe: the cluster refused this node"},
	{wire.ErrNotAsked, "wire: message takes no reply here"},
	{wire.ErrNotNamed, "wire: message has no wire name"},
	{wire.ErrUndecodable, "wire: message cannot be decoded"},
	{wire.ErrUnencodable, "wire: message cannot be encoded"},
	{wire.ErrUnknownFields, "wire: unknown fields skipped"},
	{wire.ErrUnknownName, "wire: unknown message name"},
}
