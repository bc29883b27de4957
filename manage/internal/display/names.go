package display

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/listing"
)

// A Namer has the parts of a member's URI, scheme://cluster@host:port, that all members share. A
// *troupe.Node is one.
type Namer interface {
	Name() string   // of the cluster
	Scheme() string // of addresses
}

// URIOf returns a function that writes an address as the URI of a member of n's cluster.
func URIOf(n Namer) func(member.Address) string {
	scheme, cluster := n.Scheme(), n.Name()
	return func(a member.Address) string { return a.URI(scheme, cluster) }
}

// ExactText returns an ID in a form that JSON and terminals keep, and that no other ID has. IDs are
// arbitrary bytes, so it quotes those that are empty or unprintable, and those that look quoted
// already.
func ExactText(id string) string {
	if id == "" || id[0] == '"' || !utf8.ValidString(id) || strings.ContainsFunc(id, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(id)
	}
	return id
}

// ShardNamed returns the words that follow the name of a type in a text about one of its shards, or
// "" for no shard.
func ShardNamed(shard string) string {
	if shard == "" {
		return ""
	}
	return ", shard " + shard
}

// UnreadableFailure describes a run whose history cannot be decoded as if it had failed with that
// error, so that searches and counts show it.
func UnreadableFailure(e listing.Entry, err error) listing.Failure {
	cause, _ := console.Cause(err.Error(), e.ID, "")
	return listing.Failure{Error: err.Error(), Cause: cause}
}
