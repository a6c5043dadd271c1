package clients

import (
	"net/netip"
	"slices"
	"time"
)

// Beside returns the address that shares every prefix with a client's, other than the one of full length.
func Beside(client netip.Addr) netip.Addr {
	b := client.AsSlice()
	b[len(b)-1] ^= 1
	beside, _ := netip.AddrFromSlice(b)
	return beside
}

// Struggling returns the clients that used to be served, and whose last attempt in some aspect has failed.
func (o *Observer) Struggling(now time.Duration) (list []Client) {
	for c, h := range o.served {
		if failedAt := h.failedAt(); failedAt != 0 && now-failedAt < failureLife {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, Client.compare)
	return list
}

// KnowsOthers reports whether a client's VIP has served another address too.
func (o *Observer) KnowsOthers(c Client) bool {
	for other := range o.served {
		if other.Service.Addr() == c.Service.Addr() && other.Addr != c.Addr {
			return true
		}
	}
	return false
}

// Ban treats a client as one that has always been refused, until it is served again.
func (o *Observer) Ban(c Client) {
	h := o.served[c]
	if h == nil {
		return
	}
	delete(o.served, c)
	if len(o.strangers) < maxStrangers {
		o.strangers[c] = &history{runs: h.runs, refused: true}
	}
}
