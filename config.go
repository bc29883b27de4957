package troupe

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/netip"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/appversion"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/problems"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/downing"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/membership"
	"github.com/troupe-go/troupe/internal/cluster/node/bootstrap"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

// Config declares a node. The zero value is a working cluster of one on a free
// port of the loopback interface. It is read once, at [Start], and never
// changed.
type Config struct {
	// Name of the cluster; nodes of another name are refused. Letters, digits,
	// - and _. Default "troupe".
	Name string
	// NewCluster allows the cluster of that name to be created in a Store that has other clusters. Without
	// it, Start refuses that, because a changed Name would otherwise hide all stored data.
	NewCluster string
	// Scheme of the addresses that tools see, SCHEME://NAME@host:port.
	// Default "troupe".
	Scheme string
	// Listen is the host:port to bind; port 0 picks a free one. Default
	// "127.0.0.1:0". Without a host, as in ":25520", it binds all interfaces; Advertise then
	// defaults to the machine's IPv4 address, or without any to its IPv6 address. It is required if there
	// are several.
	Listen string
	// Advertise is the host:port that peers dial; port 0 stands for the one that was
	// bound. Default: what was bound.
	Advertise string
	// TLS secures links by certificates, read again while the node runs. Default:
	// none; see [transport.TLS].
	TLS *transport.TLS
	// Secret authenticates and encrypts links with a shared secret of at least 16 bytes. It can be
	// combined with TLS. Default: none.
	Secret transport.Secret
	// SecretFile is used instead of Secret so that the secret can be rotated. The file holds one
	// secret or a list, and is read again every second; see [transport.ReadSecrets]. Two nodes link
	// if they share a secret. A file that is invalid, or has none of the secrets in use, is ignored
	// and reported by [Node.Why].
	SecretFile string
	// Insecure allows links beyond the loopback interface without either: anybody
	// who reaches the port can join. It rules out TLS, Secret and SecretFile.
	Insecure bool
	// Seeds are the host:port addresses to join through. The first seed bootstraps a cluster if no
	// other answers. A seed may be a host name of a node that advertises its IP address. A node without seeds, contacts or a store forms its own cluster.
	Seeds []string
	// Contacts discovers nodes to join through, instead of Seeds. If none is in a cluster, they
	// elect one to bootstrap it. See RequiredContacts.
	Contacts discover.Seeds
	// RequiredContacts is how many nodes, including this one, are needed to bootstrap a cluster.
	// More than half of the started nodes rules out a second cluster. It defaults to a majority of
	// a [discover.Static] list and to 1 for a [discover.Registry], is required for other contacts,
	// and is unused with a Store.
	RequiredContacts int
	// CallOnly makes a node that calls the cluster's entities and workflows without becoming a member. It hosts
	// nothing, whatever it joins, and counts towards no majority. It needs a Store, Seeds or Contacts. It must
	// be able to dial every member, and they must be able to connect back. Its View stays empty, and it cannot use singletons, topics,
	// replicated data or package flow.
	CallOnly bool
	// Roles this node has: entity types and rules may ask for one. A role does
	// not start with "dc-" and has no space or comma. At most 64, of 255 bytes each.
	Roles []string
	// DataCenter this node is in. Default "default".
	DataCenter string
	// AppVersion of the program, for roll-outs: up to three dotted numbers and
	// perhaps a rest, as 1.2.3-rc1.
	AppVersion string
	// JoinAnyway admits this node although its cluster-wide settings, such as Downing, differ. Use
	// it while rolling out a change. By default the node stops and reports both values.
	JoinAnyway bool
	// MinMembers is how many members must have joined before the first become
	// Up. Default 1.
	MinMembers int
	// MinMembersOf is the same for members with a role. Default 0 for each.
	MinMembersOf map[string]int
	// Downing decides which side of a partition survives, and after how long;
	// it must agree in the cluster. The default strategy is
	// [sbr.KeepMajority], and with a Store [sbr.LeaseMajority], whose smaller side
	// asks 2 s later.
	Downing sbr.Settings
	// PhiThreshold is the level of [Node.Suspicion] at which this node marks a member as
	// unreachable: 8 to 16, default 8. Use 12 where heartbeats arrive unevenly, as on cloud
	// networks. Nodes may differ. The threshold does not delay fast failover, which follows
	// Times.AcceptablePause.
	PhiThreshold float64
	// NoCrashDetection draws no conclusion from refused or reset connections. Set it on all nodes if
	// a proxy or sidecar accepts connections for absent nodes, and so keeps the first seed from
	// bootstrapping. A cluster with a store then restarts about 20 s after a crash of all nodes,
	// instead of a second. No running member is ever removed because of a refused connection.
	NoCrashDetection bool
	// NoFastFailover keeps the other members from evicting this node. With a Store or Leases, they
	// otherwise do that once it has been silent for longer than Times.AcceptablePause, and at least 3 s.
	// Its work then waits for the downing margin after a crash, so prefer to raise that time. Nodes may differ.
	NoFastFailover bool
	// Leases holds the verdict log instead of Store, and likewise makes [sbr.LeaseMajority] the
	// default strategy. All nodes must use the same one. Package k8s has an implementation.
	Leases store.Leases
	// Store is the cluster's shared database. It holds entity state, and serves discovery,
	// bootstrap and the verdict log. The node does not close it. Default none. A node whose
	// database is not that of the members, such as a copy of it, stops with [ErrRefused].
	Store store.Store
	// PrivateStore lets nodes that all set it keep stored state although each has its own Store. What an
	// entity has stored is then lost when its shard moves. It is implied for a [*store.Memory].
	PrivateStore bool
	// Times are the membership's intervals and timeouts.
	Times Times
	// LeaveWithin bounds [Node.Leave]. It is at least 1 s. The default, 28 s, fits the usual 30 s
	// grace period of process supervisors.
	LeaveWithin time.Duration
	// Transport carries the links. Default [transport.TCP]. Use [transport.Relay] if the nodes cannot
	// connect to each other.
	Transport transport.Transport
	// Lanes is the number of data connections to each peer. An entity type uses one of them, and
	// more only while that one has a backlog. Nodes may differ. Default: half the CPUs, 1 to 16.
	// Each is dialed when it is first used.
	Lanes int
	// MaxFrame is the size limit, in bytes, of an encoded message or reply with its envelope: 64 KiB
	// to 1 GiB. Use the same value on all nodes. Default 16 MiB.
	MaxFrame int
	// Queue is how many bytes may wait in one lane to one peer. It must exceed MaxFrame. Default
	// 32 MiB, or twice MaxFrame if that is more.
	Queue int
	// Log is the node's logger. Default [slog.Default].
	Log *slog.Logger
	// DeadLetter is called with each message that no actor or entity of this node
	// handled; it must not block. They are counted in any case: see
	// [Node.System] and the regions of package shard.
	DeadLetter func(actor.DeadLetter)
	// Interceptors run around the sending, handling and committing of messages to entities.
	Interceptors []intercept.Interceptor
	// Roundtrip is a switch for tests: messages to local entities and singletons, their replies
	// and their errors are encoded, checked against MaxFrame and decoded, as remote ones are.
	Roundtrip bool
}

// Times holds the membership protocol's intervals and timeouts. Each field is a [time.Duration],
// and zero selects the default. Intervals are at least 10 ms.
//
//	InitialDelay      1 s     from joining to the first periodic task
//	Gossip            1 s     gossip interval
//	LeaderActions     1 s     interval of the leader's status changes
//	Reaper            1 s     interval of failure detector checks
//	GossipTTL         2 s     gossip queued for longer is dropped
//	JoinRetry         1 s     retry interval for seeds and joins
//	SeedTimeout       5 s     until the first seed bootstraps a cluster
//	JoinTimeout       10 s    until an unanswered join starts over
//	GiveUp            never   until a node that cannot join stops
//	WeaklyUpAfter     7 s     without convergence, until joiners are WeaklyUp; negative disables
//	QuarantineAfter   5 s     from a graceful removal to closing its links
//	TombstonesFor     24 h    retention of removed nodes; must exceed any partition
//	Heartbeat         1 s     heartbeat interval
//	AcceptablePause   3 s     tolerated gap in heartbeats
//	MinStdDeviation   100 ms  lower bound for the deviation of heartbeat intervals
//	ExpectedResponse  1 s     until the first heartbeat response
//	Isolation         500 ms  to find out whether an address refuses connections; at least 100 ms
//
// Its methods are:
//
//	WithDefaults() Times  returns a copy with the defaults in place of zero fields
//	Validate() error      reports all invalid values and combinations
type Times = gossip.Times

const (
	defaultName       = "troupe"
	defaultListen     = "127.0.0.1:0"
	defaultDataCenter = "default"
	defaultMaxFrame   = 16 << 20
	maxLanes          = 64
)

func defaultLanes() int { return min(max(1, runtime.GOMAXPROCS(0)/2), 16) }

func defaultStrategy(s store.Leases) sbr.Strategy {
	if s == nil {
		return sbr.KeepMajority{}
	}
	return sbr.LeaseMajority{AcquireDelay: 2 * time.Second}
}

// settings is a Config with the defaults filled in and the texts parsed.
type settings struct {
	Config
	listen, advertise member.Address
	seeds             []member.Address
	ownLeases         bool   // Leases was set
	release           string // of Troupe
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]*$`)

// Validate reports the problems that [Start] would find before it reads a file or binds a port.
func (c Config) Validate() error {
	_, err := c.resolve()
	return err
}

// resolve fills in the defaults and reports all problems together.
func (c Config) resolve() (settings, error) {
	ownLeases := c.Leases != nil
	published, links := release.Resolve(c.Transport)
	c.Transport = cmp.Or[transport.Transport](links, transport.TCP{})
	c, relayErr := withRelay(c)
	c.Name = cmp.Or(c.Name, defaultName)
	c.Scheme = cmp.Or(c.Scheme, defaultName)
	c.Listen = cmp.Or(c.Listen, defaultListen)
	c.Listen, c.Advertise = expandListen(c.Listen, c.Advertise)
	c.DataCenter = cmp.Or(c.DataCenter, defaultDataCenter)
	c.Lanes = cmp.Or(c.Lanes, defaultLanes())
	c.MaxFrame = cmp.Or(c.MaxFrame, defaultMaxFrame)
	c.Queue = cmp.Or(c.Queue, 2*min(max(c.MaxFrame, defaultMaxFrame), math.MaxInt/2))
	c.Log = cmp.Or(c.Log, slog.Default())
	c.Roles = slices.Compact(slices.Sorted(slices.Values(c.Roles)))
	c.Leases = cmp.Or[store.Leases](c.Leases, c.Store)
	c.Downing.Strategy = cmp.Or(c.Downing.Strategy, defaultStrategy(c.Leases))
	c.LeaveWithin = cmp.Or(c.LeaveWithin, defaultLeaveWithin)
	c.MinMembersOf = maps.Clone(c.MinMembersOf)
	s := settings{Config: c, ownLeases: ownLeases, release: published}
	found := problems.List{relayErr}
	name := func(field, text string) {
		found.Check(namePattern.MatchString(text), "%s %q: use letters, digits, - and _", field, text)
	}
	name("Name", c.Name)
	name("Scheme", c.Scheme)
	name("DataCenter", c.DataCenter)
	address := func(field, text string, into *member.Address) {
		var err error
		*into, err = member.ParseAddress(text)
		found.Wrap(field, err)
	}
	address("Listen", c.Listen, &s.listen)
	if c.Advertise != "" {
		address("Advertise", c.Advertise, &s.advertise)
	} else if allInterfaces(s.listen) {
		found.Addf("Listen %s binds all interfaces: set Advertise to the host:port that peers can dial", c.Listen)
	}
	for _, seed := range c.Seeds {
		var a member.Address
		address("Seeds", seed, &a)
		s.seeds = append(s.seeds, a)
	}
	checkDialable("Seeds", c.Seeds, &found)
	c.checkRoles(&found)
	c.checkVersion(&found)
	c.resolveContacts(&s, &found)
	c.checkDowning(&found)
	c.checkPhiThreshold(&found)
	found.Check(c.LeaveWithin >= time.Second, "LeaveWithin is %v: use 1 s or more, or none for %v", c.LeaveWithin, defaultLeaveWithin)
	found.Wrap("Times", c.Times.Validate())
	found.Check(c.Lanes >= 1 && c.Lanes <= maxLanes, "Lanes is %d: use 1 to %d", c.Lanes, maxLanes)
	return s, errors.Join(found...)
}

func allInterfaces(a Address) bool {
	ip, err := netip.ParseAddr(a.Host)
	return err == nil && ip.IsUnspecified()
}

// checkDialable finds addresses that can be bound, but that no node is known by.
func checkDialable(field string, addresses []string, found *problems.List) {
	for _, text := range addresses {
		if a, err := member.ParseAddress(text); err == nil && (a.Port == 0 || allInterfaces(a)) {
			found.Addf("%s: cannot dial %s: use the host and port that the node advertises", field, text)
		}
	}
}

// checkVersion refuses what would be put in order as a text, where v1.10 is older
// than v1.9: a roll-out would give new shards to the nodes that are about to go.
func (c Config) checkVersion(found *problems.List) {
	ordered := func(text string) bool {
		_, err := appversion.Parse(text)
		return err == nil && strings.IndexFunc(text, unicode.IsDigit) == 0
	}
	switch bare := strings.TrimPrefix(c.AppVersion, "v"); {
	case c.AppVersion == "", ordered(c.AppVersion):
	case ordered(bare):
		found.Addf("AppVersion %q does not begin with a number: write %q", c.AppVersion, bare)
	default:
		found.Addf("AppVersion %q cannot be ordered: use up to three numbers, such as 1.2.3 or 1.2.3-rc1", c.AppVersion)
	}
}

// checkRoles checks the roles, and how many members there must be, also of a role.
func (c Config) checkRoles(found *problems.List) {
	name := func(field, role string) {
		switch {
		case role == "", strings.HasPrefix(role, "dc-"):
			found.Addf("%s: %q is not a role name (empty, or reserved by the prefix dc-)", field, role)
		case strings.ContainsFunc(role, unicode.IsSpace), strings.Contains(role, ","):
			found.Addf("%s: %q has a space or a comma: make an entry for each role, or use - or _", field, role)
		}
	}
	for _, role := range c.Roles {
		name("Roles", role)
	}
	if err := gossip.CheckSizes(c.Roles, c.DataCenter, c.AppVersion); err != nil {
		found.Addf("Roles, DataCenter, AppVersion: %w: use fewer or shorter ones", err)
	}
	found.Check(c.MinMembers >= 0, "MinMembers is %d: use 1 or more", c.MinMembers)
	for _, role := range sorting.Keys(c.MinMembersOf) {
		name("MinMembersOf", role)
		if least := c.MinMembersOf[role]; least < 0 {
			found.Addf("MinMembersOf[%q] is %d: use 0 or more", role, least)
		}
	}
}

// resolver returns the settings of the split brain resolver.
func (c Config) resolver() downing.Settings {
	resolver := extension.Open(c.Downing).ForResolver(c.Downing)
	resolver.Detection = gossip.Detection(c.Times.WithDefaults())
	return resolver
}

// checkDowning checks what decides that a member is dead.
func (c Config) checkDowning(found *problems.List) {
	if membership.UsesLog(c.resolver().Strategy) && c.Leases == nil {
		found.Addf("Downing.Strategy is %s, which needs a database that all sides can reach: set Store, or use sbr.KeepMajority or sbr.StaticQuorum, or set Leases", c.Downing.Strategy.Name())
	}
	found.Wrap("Downing", c.resolver().Validate())
	found.Check(!c.NoCrashDetection || c.Times.Isolation == 0,
		"Times.Isolation is %v, and NoCrashDetection disables it: leave one of them out", c.Times.Isolation)
}

// Phi reaches these thresholds when a heartbeat is overdue by 5.2 and 7.1 standard deviations.
const (
	minPhiThreshold = 8
	maxPhiThreshold = 16
)

func (c Config) checkPhiThreshold(found *problems.List) {
	inRange := c.PhiThreshold >= minPhiThreshold && c.PhiThreshold <= maxPhiThreshold // false for NaN
	found.Check(c.PhiThreshold == 0 || inRange, "PhiThreshold is %v: use %d to %d", c.PhiThreshold, minPhiThreshold, maxPhiThreshold)
}

// resolveContacts checks the ways to find the cluster against each other.
func (c Config) resolveContacts(s *settings, found *problems.List) {
	static, isStatic := c.Contacts.(discover.Static)
	switch {
	case c.RequiredContacts < 0:
		found.Addf("RequiredContacts is %d: use more than half of the nodes that are started", c.RequiredContacts)
	case c.RequiredContacts > 0 && c.Contacts == nil:
		found.Addf("RequiredContacts is %d, and there are no Contacts to count: set them, or leave it out", c.RequiredContacts)
	case c.RequiredContacts > 0 && c.Store != nil:
		found.Addf("RequiredContacts is %d, and the Store chooses the bootstrap node: leave it out", c.RequiredContacts)
	case bootstrap.Complete(c.Contacts):
		s.RequiredContacts = max(c.RequiredContacts, 1)
	case c.RequiredContacts == 0 && c.Contacts != nil && c.Store == nil && !isStatic:
		found.Addf("RequiredContacts must say how many nodes are needed to bootstrap: use more than half of those that are started")
	case isStatic:
		s.RequiredContacts = max(c.RequiredContacts, 1) // the membership asks for more than half of the list
	}
	if findsNobody := c.Store == nil && c.Contacts == nil && len(c.Seeds) == 0; c.CallOnly && findsNobody {
		found.Addf("CallOnly needs a way to find the members: set Store, Seeds or Contacts")
	}
	found.Check(c.Contacts == nil || len(c.Seeds) == 0, "Seeds and Contacts are both set: use one of them")
	checkDialable("Contacts", static, found)
	found.Check(!isStatic || len(static) > 0, "Contacts is an empty list: name the nodes, or leave it out for a cluster of one")
	if v, ok := c.Contacts.(interface{ Validate() error }); ok {
		found.Wrap("Contacts", v.Validate())
	}
}

// defaultLeaveWithin is below the 30 s after which supervisors of processes
// tend to lose patience.
const defaultLeaveWithin = 28 * time.Second

// agreement lists the settings that all nodes of a cluster must agree on, since
// nodes that differ in them draw different conclusions from the same facts. The
// names are those of [Config]'s fields.
func (s settings) agreement() []gossip.Setting {
	times := s.Times.WithDefaults()
	leases := ""
	if s.ownLeases {
		leases = " with Config.Leases" // two sides must not ask in different places
	}
	return []gossip.Setting{
		{Name: release.ProtocolSetting, Value: release.Protocol},
		{Name: "Downing.Strategy", Value: fmt.Sprintf("%s%+v", s.Downing.Strategy.Name(), s.Downing.Strategy) + leases},
		{Name: "Downing.StableAfter", Value: orElse(s.Downing.StableAfter, "by size", "at once")},
		{Name: "Downing.DownAllWhenUnstable", Value: orElse(s.Downing.DownAllWhenUnstable, "by StableAfter", "never")},
		{Name: "NoCrashDetection", Value: fmt.Sprint(s.NoCrashDetection)},
		{Name: "Times.Isolation", Value: times.Isolation.String()},
		{Name: "Times.Heartbeat", Value: times.Heartbeat.String()},
		{Name: "Times.AcceptablePause", Value: times.AcceptablePause.String()},
		{Name: "Times.MinStdDeviation", Value: times.MinStdDeviation.String()},
		{Name: "Times.Reaper", Value: times.Reaper.String()},
	}
}

func orElse(d time.Duration, zero, negative string) string {
	switch {
	case d == 0:
		return zero
	case d < 0:
		return negative
	default:
		return d.String()
	}
}

// expandListen turns ":port" into the address of all interfaces, and chooses the address to
// advertise if that is unset and there is no doubt about it.
func expandListen(listen, advertise string) (string, string) {
	if strings.LastIndexByte(listen, ':') != 0 {
		return listen, advertise
	}
	if advertise == "" {
		if addrs, err := net.InterfaceAddrs(); err == nil {
			advertise = soleAddress(addrs)
		}
	}
	if strings.HasPrefix(advertise, "[") {
		return "[::]" + listen, advertise
	}
	return "0.0.0.0" + listen, advertise
}

// soleAddress returns the only routable address with port 0, the loopback address if there is none,
// and otherwise "". IPv6 addresses count only on a machine without an IPv4 address.
func soleAddress(addrs []net.Addr) string {
	var v4, v6 []string
	for _, a := range addrs {
		switch n, ok := a.(*net.IPNet); {
		case !ok || !n.IP.IsGlobalUnicast():
		case n.IP.To4() != nil:
			v4 = append(v4, n.IP.String())
		default:
			v6 = append(v6, n.IP.String())
		}
	}
	switch {
	case len(v4)+len(v6) == 0:
		return defaultListen
	case len(v4) == 1:
		return v4[0] + ":0"
	case len(v4) == 0 && len(v6) == 1:
		return net.JoinHostPort(v6[0], "0")
	default:
		return ""
	}
}
