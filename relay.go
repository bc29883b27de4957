package troupe

import (
	"cmp"
	"errors"

	"github.com/troupe-go/troupe/internal/storage/relay"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport"
)

// withRelay returns the configuration with what a [transport.Relay] implies, or unchanged for another transport.
func withRelay(c Config) (Config, error) {
	var links transport.Relay
	switch t := c.Transport.(type) {
	case transport.Relay:
		links = t
	case *transport.Relay:
		links = *t
	default:
		return c, nil
	}
	own, _ := c.Store.(driver.Relay)
	links.Store = cmp.Or(links.Store, own)
	c.Transport, c.Lanes, c.NoCrashDetection = links, cmp.Or(c.Lanes, 1), true
	c.Listen, c.Advertise, c.Seeds, c.Contacts = relay.NewAddress().String(), "", nil, nil
	switch {
	case c.Store == nil || links.Store == nil:
		return c, errors.New("transport.Relay needs a Store on PostgreSQL, or a store.Memory")
	case c.TLS != nil:
		return c, errors.New("transport.Relay gives a node no host name that a certificate could have: use Secret instead of TLS")
	}
	return c, nil
}
