package bootstrap

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/transport"
)

// An alias is a seed or contact whose node advertises another address, as when the seeds are host names
// and the nodes advertise IP addresses. The membership knows a node by one address only, so discovery
// replaces each alias by the addresses behind it. An address counts as an alias once a link to it
// has failed for that reason, so other configurations cause no further connections.

// An identifier is a transport.Endpoint that can find out which nodes an alias leads to. The keys of the
// result are the alias's IP addresses, and a value is zero if no node has answered there.
type identifier interface {
	Identify(ctx context.Context, alias member.Address) map[member.Address]member.Address
}

// aliases has the listed addresses, and what is known about those that are aliases.
type aliases struct {
	ctx      context.Context // ends the goroutines, of which each alias has one
	stop     context.CancelFunc
	watchers sync.WaitGroup

	mu     sync.Mutex
	listed []member.Address
	behind map[member.Address][]member.Address // has each watched alias, with nil until a node has answered

	translated member.Address // the last alias that has led to a node through a proxy or a translated address
}

// translate records the listed addresses, and returns them with the known aliases replaced.
func (a *aliases) translate(listed []member.Address) (all []member.Address) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.listed = listed
	if len(a.behind) == 0 {
		return listed
	}
	for _, address := range listed {
		if nodes := a.behind[address]; nodes != nil {
			all = append(all, nodes...)
		} else {
			all = append(all, address)
		}
	}
	sorting.Func(all, member.Address.Compare)
	return slices.Compact(all)
}

func (a *aliases) close() {
	a.mu.Lock() // so that no watcher starts afterwards
	a.stop()
	a.mu.Unlock()
	a.watchers.Wait()
}

// Misaddressed takes note that the node at an address is known by another. It reports whether discovery
// will find that node. Otherwise the address is of no use.
func (n *Discovery) Misaddressed(address member.Address) bool {
	if n.dynamic() && member.IPFamily(address) != 0 { // the second address of a node that is listed anyway
		return true
	}
	a := &n.aliases
	a.mu.Lock()
	defer a.mu.Unlock()
	endpoint, can := n.Endpoint.(identifier)
	if !can || a.ctx.Err() != nil || !slices.Contains(a.listed, address) || !isSameForAll(address, n.Self.Address) {
		return false
	}
	if _, watched := a.behind[address]; !watched {
		a.behind[address] = nil
		a.watchers.Go(func() { n.watchAlias(endpoint, address) })
	}
	return true
}

// isSameForAll is false for a seed such as localhost in a cluster of several machines. It would lead
// each node to itself, and each would bootstrap a cluster.
func isSameForAll(seed, self member.Address) bool { return !isLoopback(seed) || isLoopback(self) }

func isLoopback(a member.Address) bool {
	ip, _ := netip.ParseAddr(a.Host)
	return ip.IsLoopback() || strings.HasSuffix("."+a.Host, ".localhost")
}

// watchAlias follows an alias for as long as it is listed, because its node may restart at another address.
func (n *Discovery) watchAlias(endpoint identifier, alias member.Address) {
	ctx, pause := n.aliases.ctx, n.cfg.JoinRetry
	if n.cfg.CallOnly != nil { // it has no view, and so asks for ever
		pause = callerAsksEvery
	}
	_ = n.Submit(ctx, gossip.SeedLocked{Address: alias}) // its node may be a member; fails only at the end
	var answered []member.Address
	for ; ctx.Err() == nil && n.isStillListed(alias); wake.Sleep(ctx, pause) {
		if len(answered) > 0 && allAreHealthy(answered, n.View(), n.Endpoint.Stats().Links) {
			continue
		}
		try, cancel := context.WithTimeout(ctx, requestTimeout)
		found := endpoint.Identify(try, alias)
		cancel()
		var nodes []member.Address
		if answered, nodes = nodesBehind(found); len(answered) > 0 {
			n.setAlias(ctx, gossip.SeedIdentified{
				Seed: alias, Nodes: nodes, Detour: isDetour(found, n.Self.Address), Translated: isTranslated(found, n.Self.Address, isLocalIP),
			})
			n.lockUnlinked(ctx, answered)
		}
	}
}

const callerAsksEvery = 5 * time.Second

// isStillListed forgets an alias that is not.
func (n *Discovery) isStillListed(alias member.Address) bool {
	a := &n.aliases
	a.mu.Lock()
	defer a.mu.Unlock()
	listed := slices.Contains(a.listed, alias)
	if !listed {
		delete(a.behind, alias)
	}
	return listed
}

// allAreHealthy reports whether each address has a reachable member, to which no link is failing. A
// failing link is the earlier sign of a restart.
func allAreHealthy(addresses []member.Address, view *member.View, links []transport.LinkStats) bool {
	return !slices.ContainsFunc(addresses, func(a member.Address) bool {
		m, isMember := view.At(a)
		fails := slices.ContainsFunc(links, func(l transport.LinkStats) bool { return l.Peer == m.ID && l.Failures > 0 })
		return !isMember || !view.Reachable(m.ID) || fails
	})
}

// nodesBehind returns the nodes that have answered at the IP addresses of an alias, and those together
// with the silent addresses that may be further nodes. Nodes that cannot reach each other must not each
// take the alias for their own. A silent address of another kind than any that has answered, such as the
// IPv6 address beside an IPv4 one, is taken for a second address of the same host.
func nodesBehind(found map[member.Address]member.Address) (answered, possible []member.Address) {
	type kind struct {
		family   int
		loopback bool
	}
	kindOf := func(a member.Address) kind { return kind{member.IPFamily(a), isLoopback(a)} }
	inUse := map[kind]bool{}
	for place, node := range found {
		if !node.IsZero() {
			answered, inUse[kindOf(place)] = append(answered, node), true
		}
	}
	possible = slices.Clone(answered)
	for place, node := range found {
		if node.IsZero() && inUse[kindOf(place)] {
			possible = append(possible, place)
		}
	}
	sorting.Func(answered, member.Address.Compare)
	sorting.Func(possible, member.Address.Compare)
	return slices.Compact(answered), slices.Compact(possible)
}

// isDetour reports whether this node has answered, but not at the address that it advertises.
func isDetour(found map[member.Address]member.Address, self member.Address) bool {
	return found[self] != self && slices.Contains(slices.Collect(maps.Values(found)), self)
}

// isTranslated reports whether some node has answered only through a proxy or a translated address.
// isLocal reports whether an IP address belongs to this machine.
//
// This node may answer at any address of its machine. Of another node only the advertised address is known,
// and a host name says nothing about that node's IP addresses.
func isTranslated(found map[member.Address]member.Address, self member.Address, isLocal func(host string) bool) bool {
	isDirect := map[member.Address]bool{}
	for place, node := range found {
		direct := place == node || member.IPFamily(node) == 0 && place.Port == node.Port
		if node == self {
			direct = place == self || place.Port == self.Port && isLocal(place.Host) && !isLoopback(self)
		}
		isDirect[node] = isDirect[node] || direct || node.IsZero()
	}
	return slices.Contains(slices.Collect(maps.Values(isDirect)), false)
}

func isLocalIP(host string) bool {
	ip := net.ParseIP(host)
	own, _ := net.InterfaceAddrs() // after an error, only loopback addresses count
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, isIP := a.(*net.IPNet)
		return isIP && network.IP.Equal(ip)
	})
}

// onlyTranslated reports whether the only listed address leads to its nodes through a proxy or a translated address.
func (a *aliases) onlyTranslated() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.listed) == 1 && a.listed[0] == a.translated
}

// setAlias tells the membership of a change. With a store or contacts, their next lookup does that.
func (n *Discovery) setAlias(ctx context.Context, found gossip.SeedIdentified) {
	a, alias, nodes := &n.aliases, found.Seed, found.Nodes
	a.mu.Lock()
	changed := !slices.Equal(a.behind[alias], nodes)
	a.behind[alias] = nodes
	if found.Translated {
		a.translated = alias
	}
	a.mu.Unlock()
	if changed {
		n.Log.Info("a seed is known by another address", slog.Any("seed", alias), slog.Any("addresses", nodes))
		_ = n.Submit(ctx, found) // fails only at the end
	}
}

// lockUnlinked keeps this node from bootstrapping while a node that may be a member answers under its
// alias, but not at the address that it advertises.
func (n *Discovery) lockUnlinked(ctx context.Context, answered []member.Address) {
	links := n.Endpoint.Stats().Links
	for _, a := range answered {
		if !slices.ContainsFunc(links, func(l transport.LinkStats) bool { return l.Peer.Address == a && l.State == "up" }) {
			_ = n.Submit(ctx, gossip.SeedLocked{Address: a}) // fails only at the end
		}
	}
}
