package demo

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
)

const (
	ecmpFile             = "ecmp.conf"
	directorAS, routerAS = 65010, 65000
	// BFD is ten times slower than by default, because all hosts may share one emulated CPU.
	bfdInterval, bfdMultiplier = 500 * time.Millisecond, 6
)

// Method is a value of lb_kind.
type Method string

// The forwarding methods. The lab supports TUN for IPv4 only.
const (
	DR  Method = "DR"
	TUN Method = "TUN"
	NAT Method = "NAT"
)

// Service is a virtual server of an ECMPLab, on TCP port 80.
type Service struct {
	VIP    netip.Addr
	Method Method
}

// String returns the VIP and the port.
func (s Service) String() string { return netip.AddrPortFrom(s.VIP, 80).String() }

// Server returns the address of real server rsN in the VIP's address family.
func (s Service) Server(n int) netip.Addr { return lanAddr(firstServer+n-1, s.VIP.Is6()) }

// Config returns a file for the lab's router and services. All VIPs are active-active, except with NAT.
func (l *ECMPLab) Config() string {
	var b strings.Builder
	fmt.Fprintf(&b, `cluster {
    bgp {
        local_as %d
        # The timers are slow, because the whole lab may run on one CPU.
        hold_time 30
        graceful_restart 30
        neighbor %s {
            remote_as %d
            bfd
            bfd_interval %g
            bfd_multiplier %d
        }
`, directorAS, routerAddr, routerAS, bfdInterval.Seconds(), bfdMultiplier)
	for _, s := range l.services {
		if s.Method != NAT {
			fmt.Fprintf(&b, "        active_active %s\n", s.VIP)
		}
	}
	b.WriteString("    }\n}\n")
	for _, s := range l.services {
		fmt.Fprintf(&b, `
virtual_server %s 80 {
    protocol TCP
    lb_algo mh
    mh-port
    mh-fallback
    lb_kind %s
    delay_loop 3
`, s.VIP, s.Method)
		for n := 1; n <= poolSize; n++ {
			fmt.Fprintf(&b, `    real_server %s 80 {
        TCP_CHECK {
            connect_timeout 2
        }
    }
`, s.Server(n))
		}
		b.WriteString("}\n")
	}
	return b.String()
}
