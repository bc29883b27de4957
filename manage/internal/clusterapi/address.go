package clusterapi

import (
	"net/http"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// parseNode reads scheme://cluster@host:port or cluster@host:port. It refuses another scheme or
// cluster, so that a command for one cluster cannot hit a member of another at the same address.
func parseNode(n display.Namer, written string) (member.Address, bool) {
	rest, hasScheme := strings.CutPrefix(written, n.Scheme()+"://")
	if !hasScheme && strings.Contains(written, "://") {
		return member.Address{}, false
	}
	hostPort, ok := strings.CutPrefix(rest, n.Name()+"@")
	if !ok {
		return member.Address{}, false
	}
	a, err := member.ParseAddress(hostPort)
	return a, err == nil
}

// parseDestination reads a node as [parseNode] does, and also accepts host:port.
func parseDestination(n display.Namer, written string) (member.Address, bool) {
	if a, ok := parseNode(n, written); ok {
		return a, true
	}
	a, err := member.ParseAddress(written)
	return a, err == nil && !strings.Contains(written, "@")
}

// find returns the member that a path names. The error quotes the address as it was sent, which
// tools expect.
func (a *API) find(r *http.Request) (troupe.Member, error) {
	m, ok := find(a.Node, a.Node.View(), web.Wildcard(r, "address"))
	if !ok {
		hint := "name a member of /cluster/members as " + a.Node.Name() + "@HOST:PORT, or by its whole URI"
		return m, web.WithHint(http.StatusNotFound, "Member ["+web.SentWildcard(r, "address")+"] not found", hint)
	}
	return m, nil
}
