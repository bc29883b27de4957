package troupe

import (
	"net"
	"testing"
)

func TestAdvertisedAddressIsNeverGuessed(t *testing.T) {
	for _, tt := range []struct {
		ips  []string
		want string
	}{
		{[]string{"127.0.0.1", "fe80::1"}, "127.0.0.1:0"},
		{[]string{"127.0.0.1", "192.0.2.1", "2001:db8::1"}, "192.0.2.1:0"},
		{[]string{"192.0.2.1", "192.0.2.2"}, ""},
		{[]string{"127.0.0.1", "fe80::1", "2001:db8::1"}, "[2001:db8::1]:0"},
		{[]string{"2001:db8::1", "2001:db8::2"}, ""},
		{[]string{"192.0.2.1", "192.0.2.2", "2001:db8::1"}, ""},
	} {
		var addrs []net.Addr
		for _, ip := range tt.ips {
			addrs = append(addrs, &net.IPNet{IP: net.ParseIP(ip)})
		}
		if got := soleAddress(addrs); got != tt.want {
			t.Errorf("%v: %q, want %q", tt.ips, got, tt.want)
		}
	}
}
