package ipvs

import (
	"fmt"
	"strings"
)

var (
	protocolNames = map[Protocol]string{TCP: "tcp", UDP: "udp", SCTP: "sctp"}
	forwardNames  = map[Forward]string{NAT: "nat", Direct: "direct", Tunnel: "tunnel"}
	encapNames    = map[EncapType]string{IPIP: "ipip", GUE: "gue", GRE: "gre"}
	roleNames     = map[SyncRole]string{SyncMaster: "master", SyncBackup: "backup"}
	opNames       = map[OpKind]string{AddService: "add-service", EditService: "edit-service",
		DeleteService: "delete-service", AddDestination: "add-destination", EditDestination: "edit-destination",
		DeleteDestination: "delete-destination", MoveDestination: "move-destination"}
	checksumOptions = map[Checksum]string{NoChecksum: "--tun-nocsum", FullChecksum: "--tun-csum",
		RemoteChecksum: "--tun-remcsum"}
)

// nameOf returns the name of a constant, or "kind(N)" if it has none.
func nameOf[T ~uint8](names map[T]string, v T, kind string) string {
	if name, ok := names[v]; ok {
		return name
	}
	return fmt.Sprintf("%s(%d)", kind, uint8(v))
}

// String returns "tcp", "udp" or "sctp".
func (p Protocol) String() string { return nameOf(protocolNames, p, "protocol") }

// String returns "nat", "direct" or "tunnel".
func (f Forward) String() string { return nameOf(forwardNames, f, "forward") }

// String returns "ipip", "gue" or "gre".
func (t EncapType) String() string { return nameOf(encapNames, t, "tunnel") }

// String returns "master" or "backup".
func (r SyncRole) String() string { return nameOf(roleNames, r, "role") }

// String returns for example "add-service".
func (k OpKind) String() string { return nameOf(opNames, k, "op") }

// String returns the flags as "one-packet,fallback,port,flag-3", and "" for none.
func (f Flags) String() string {
	names := [...]struct {
		flag Flags
		name string
	}{{OnePacket, "one-packet"}, {SchedFallback, "fallback"}, {SchedPort, "port"}, {Sched3, "flag-3"}}
	var s []string
	for _, n := range names {
		if f&n.flag != 0 {
			s = append(s, n.name)
			f &^= n.flag
		}
	}
	if f != 0 {
		s = append(s, fmt.Sprintf("0x%x", uint32(f)))
	}
	return strings.Join(s, ",")
}
