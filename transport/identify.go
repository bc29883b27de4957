package transport

import (
	"context"
	"crypto/x509"
	"errors"
	"math"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// Identify finds out which nodes of this cluster an address leads to, such as a host name that no node
// advertises. The result has an entry for each IP address of the host: the address that the node there
// advertises, or zero if none has answered. It makes no link.
func (e *endpoint) Identify(ctx context.Context, alias member.Address) map[member.Address]member.Address {
	places, _ := e.places(ctx, alias) // the link to the alias reports a failed lookup
	advertised := make([]member.Address, len(places))
	var all sync.WaitGroup
	for i, place := range places {
		all.Go(func() { advertised[i] = e.advertisedAt(ctx, place, alias) })
	}
	all.Wait()
	found := map[member.Address]member.Address{}
	for i, place := range places {
		found[place] = advertised[i]
	}
	return found
}

// advertisedAt accepts a certificate for either the IP address or the alias.
func (e *endpoint) advertisedAt(ctx context.Context, place, alias member.Address) member.Address {
	if place == e.self.Address {
		return place
	}
	err := e.provokeRefusal(ctx, place, place)
	if namesOtherHost(err) {
		err = e.provokeRefusal(ctx, place, alias)
	}
	if r, ok := errors.AsType[*peerlink.RefusedError](err); ok && (r.Reason == peerlink.RefusedAddress || r.Reason == peerlink.RefusedIncarnation) {
		return r.Peer.Address // both reasons imply that the cluster's name and the secret have matched
	}
	return member.Address{}
}

// provokeRefusal asks for an incarnation that does not exist. The refusal names its sender, and unlike
// the end of an accepted connection, it does not look like a crash to the peer.
func (e *endpoint) provokeRefusal(ctx context.Context, place, as member.Address) error {
	to := member.ID{Address: as, UID: math.MaxInt64}
	conn, _, err := e.dialThrough(ctx, place, to, peerlink.Control, 0)
	if err == nil {
		hangUp(conn)
	}
	return err
}

// An aliasHandler is a [peerlink.Handler] that learns of addresses whose node has a certificate for another host.
type aliasHandler interface{ Misaddressed(member.Address) }

// reportAlias tells the handler of a failure that [endpoint.Identify] may explain.
func (e *endpoint) reportAlias(to member.ID, err error) {
	if h, ok := e.handler.(aliasHandler); ok && to.UID == 0 && namesOtherHost(err) {
		h.Misaddressed(to.Address)
	}
}

func namesOtherHost(err error) bool {
	_, is := errors.AsType[x509.HostnameError](err)
	return is
}
