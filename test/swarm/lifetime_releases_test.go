//go:build full || acceptance

package swarm

import (
	"slices"

	"github.com/troupe-go/troupe/wire"
)

// A shopRelease is one version of the shop's code.
type shopRelease struct {
	bug           string // "panic", "temporary", "result" or none
	debit, charge string // the names of a call and a step
	index         string // "plain", "unique" or none
	coupons       bool   // it has that type
	encrypts      bool   // its keyring does
	item          itemSchema
}

func (l *lifetime) firstRelease() shopRelease {
	r := shopRelease{debit: "debit", charge: "charge", index: pick(l.random, "", "plain", "unique", "unique"), coupons: true, encrypts: l.oneIn(2)}
	r.item = itemSchema{"plain", pick(l.random, "cbor", "json")}
	if l.on["cipher"] {
		r.item.codec = "keyring"
	}
	return r
}

// nextRelease returns a rollback, or the latest release with some changes.
func (l *lifetime) nextRelease() shopRelease {
	r := l.releases[len(l.releases)-1]
	if len(l.releases) > 1 && (r.bug != "" || l.oneIn(4)) {
		return l.releases[len(l.releases)-2]
	}
	if l.on["badReleases"] {
		r.bug = pick(l.random, "panic", "temporary", "result")
	}
	if l.on[renames] {
		r.debit = pick(l.random, "debit", "debit again")
		r.charge = pick(l.random, "charge", "charge again")
	}
	otherIndexes := map[string][]string{"": {"plain", "unique"}, "plain": {"", "unique", "unique", "unique"}, "unique": {"", "plain", "plain", "plain"}}
	if !l.oneIn(5) {
		r.index = pick(l.random, otherIndexes[r.index]...)
	}
	r.coupons, r.encrypts = !l.oneIn(3), l.oneIn(2)
	item := itemSchema{pick(l.random, "plain", "tagged", "renamed", "pointer", "wider"), r.item.codec}
	if l.oneIn(6) {
		item.codec = pick(l.random, "cbor", "json", "keyring")
	}
	breaks := func(old shopRelease) bool {
		return !l.schemaAccepts(old.item, item) || !l.schemaAccepts(item, old.item)
	}
	if l.on["stock"] && !slices.ContainsFunc(l.releases, breaks) {
		r.item = item
	}
	return r
}

// publish makes a release the one with which nodes start.
func (l *lifetime) publish(r shopRelease) {
	l.eventf("", "RELEASE %d: %+v", len(l.releases), r)
	l.count("releases")
	l.locked(func() {
		l.releases = append(l.releases, r)
		l.indexBuilt = l.indexBuilt && r.index != ""
	})
	l.release.Add(1)
}

func (l *lifetime) replaceNodes(first, count int) {
	for i := range count {
		l.replace((first + i) % l.nodes)
	}
}

// anyNode reports whether the release of some member has a property.
func (l *lifetime) anyNode(has func(shopRelease) bool) bool {
	for i := range l.nodes {
		if has(l.cluster.App(i).shop.code) {
			return true
		}
	}
	return false
}

// A keyring reads both plain and encrypted data, so that a release can adopt encryption.
type keyring struct {
	cipher
	encrypts bool
}

func (k keyring) Append(dst []byte, v any) ([]byte, error) {
	if k.encrypts {
		return k.cipher.Append(dst, v)
	}
	return wire.CBOR.Append(dst, v)
}

func (k keyring) Decode(data []byte, into any) error {
	if hasNonce := len(data) > 8 && data[0] == 0; hasNonce {
		return k.cipher.Decode(data, into)
	}
	return wire.CBOR.Decode(data, into)
}
