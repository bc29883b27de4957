package troupe

import (
	"net"
	"strings"
)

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
	return "0.0.0.0" + listen, advertise
}

// soleAddress returns the only routable IPv4 address with port 0, the loopback address if there is
// no routable address at all, and otherwise "".
func soleAddress(addrs []net.Addr) string {
	var v4 []string
	routable := false
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			routable = true
			if n.IP.To4() != nil {
				v4 = append(v4, n.IP.String())
			}
		}
	}
	switch {
	case !routable:
		return defaultListen
	case len(v4) == 1:
		return v4[0] + ":0"
	default:
		return ""
	}
}
