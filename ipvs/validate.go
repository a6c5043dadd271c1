package ipvs

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Limits of what can be programmed.
const (
	// MaxWeight is the limit of ipvsadm and keepalived; the kernel holds more.
	MaxWeight = 65535
	// MaxPersistence is ipvsadm's limit; the kernel multiplies the seconds by its tick rate in 32
	// bits.
	MaxPersistence = 31 * 24 * time.Hour
	// maxName is IP_VS_SCHEDNAME_MAXLEN and IP_VS_PENAME_MAXLEN without the final NUL.
	maxName = 15
)

// Validate returns everything in the table that a kernel would refuse or store as something else;
// nil if all is well.
func (t Table) Validate() error {
	var errs []error
	seen := make(map[Key]bool, len(t))
	for _, e := range t {
		k := e.Service.Key.normal()
		if seen[k] {
			errs = append(errs, fmt.Errorf("service %s: listed twice", k))
		}
		seen[k] = true
		errs = append(errs, e.Validate())
	}
	return errors.Join(errs...)
}

// Validate is Table.Validate for one service and its destinations.
func (e Entry) Validate() error {
	errs := []error{e.Service.Validate()}
	seen := make(map[Destination]bool, len(e.Destinations))
	for _, d := range e.Destinations {
		at := Destination{Addr: d.Addr.Unmap(), Port: d.Port}
		if seen[at] {
			errs = append(errs, fmt.Errorf("service %s: destination %s listed twice", e.Service.Key,
				d.AddrPort()))
		}
		seen[at] = true
		if err := d.Validate(e.Service.Key); err != nil {
			errs = append(errs, fmt.Errorf("service %s: %w", e.Service.Key, err))
		}
	}
	return errors.Join(errs...)
}

// Validate says whether the key names something a kernel can balance.
func (k Key) Validate() error {
	if k.FWMark != 0 {
		if k.Addr.IsValid() && !k.Addr.IsUnspecified() {
			return fmt.Errorf("service %s has both a firewall mark and the address %s; use only one", k,
				k.Addr)
		}
		return nil
	}
	switch {
	case !k.Addr.IsValid():
		return errors.New("service has neither an address nor a firewall mark")
	case k.Addr.IsUnspecified() || k.Addr.IsMulticast():
		return fmt.Errorf("service %s: %s is not a valid service address", k, k.Addr)
	case k.Protocol != TCP && k.Protocol != UDP && k.Protocol != SCTP:
		return fmt.Errorf("service %s: IPVS balances tcp, udp and sctp, not IP protocol %d", k,
			uint8(k.Protocol))
	}
	return nil
}

// Validate says whether the service can be programmed.
func (s Service) Validate() error {
	if err := s.Key.Validate(); err != nil {
		return err
	}
	switch {
	case s.Scheduler == "":
		return fmt.Errorf("service %s: no scheduler is set; wlc is the usual one", s.Key)
	case !isName(s.Scheduler):
		return fmt.Errorf("service %s: %q is not a valid scheduler name", s.Key, s.Scheduler)
	case s.Engine != "" && !isName(s.Engine):
		return fmt.Errorf("service %s: %q is not a valid persistence engine name", s.Key, s.Engine)
	case s.Persistence < 0 || s.Persistence > MaxPersistence:
		return fmt.Errorf("service %s: persistence timeout %s must be between 0 and %d days", s.Key,
			s.Persistence, MaxPersistence/(24*time.Hour))
	case s.Persistence%time.Second != 0:
		return fmt.Errorf("service %s: persistence timeout %s must be a whole number of seconds", s.Key, s.Persistence)
	case s.FWMark == 0 && s.Port == 0 && s.Persistence == 0:
		return fmt.Errorf("service %s: port 0 means every port and needs persistence", s.Key)
	case s.Flags&^AllFlags != 0:
		return fmt.Errorf("service %s: unknown flags %s", s.Key, s.Flags&^AllFlags)
	case s.Flags&OnePacket != 0 && s.FWMark == 0 && s.Protocol != UDP:
		return fmt.Errorf("service %s: one-packet scheduling is for udp services only", s.Key)
	}
	return s.validateMask()
}

func (s Service) validateMask() error {
	if !s.Netmask.IsValid() {
		return nil
	}
	if s.Netmask.Unmap().Is4() == s.Key.Is6() {
		return fmt.Errorf(
			"service %s: netmask %s does not match the service's address family", s.Key, s.Netmask)
	}
	if n, ok := PrefixLen(s.Netmask); !ok || n == 0 {
		return fmt.Errorf("service %s: %s is not a netmask", s.Key, s.Netmask)
	}
	return nil
}

// Validate says whether the destination can be programmed into the service.
func (d Destination) Validate(of Key) error {
	switch {
	case !d.Addr.IsValid():
		return errors.New("destination has no address")
	case d.Addr.IsUnspecified() || d.Addr.IsMulticast():
		return fmt.Errorf("destination %s: not a valid real server address", d.AddrPort())
	case d.Addr.Unmap().Is6() != of.Is6() && d.Forward != Tunnel:
		return fmt.Errorf(
			"destination %s: its address family differs from the service's; that needs tunnel forwarding",
			d.AddrPort())
	case d.Addr.Zone() != "":
		return fmt.Errorf("destination %s: IPVS does not support IPv6 addresses with a zone; use a global address",
			d.AddrPort())
	case d.Weight < 0 || d.Weight > MaxWeight:
		return fmt.Errorf("destination %s: weight %d is outside 0 to %d", d.AddrPort(), d.Weight, MaxWeight)
	case d.ReservedWeight < 0 || d.ReservedWeight > MaxWeight:
		return fmt.Errorf("destination %s: internal error: reserved weight %d is outside 0 to %d", d.AddrPort(),
			d.ReservedWeight, MaxWeight)
	case d.Forward != NAT && d.Forward != Direct && d.Forward != Tunnel:
		return fmt.Errorf("destination %s: no forwarding method (nat, direct or tunnel)", d.AddrPort())
	case d.Forward == Tunnel && d.Encap.validate() != nil:
		return fmt.Errorf("destination %s: %w", d.AddrPort(), d.Encap.validate())
	case d.UpperThreshold != 0 && d.LowerThreshold > d.UpperThreshold:
		return fmt.Errorf("destination %s: lower threshold %d is above upper threshold %d", d.AddrPort(),
			d.LowerThreshold, d.UpperThreshold)
	}
	return nil
}

// Validate says whether a backend may try the operation. Deletions need no more than names.
func (o Op) Validate() error {
	switch o.Kind {
	case AddService, EditService:
		return o.Service.Validate()
	case DeleteService:
		return o.Service.Key.Validate()
	case AddDestination, EditDestination, MoveDestination:
		return errors.Join(o.Service.Key.Validate(), o.Destination.Validate(o.Service.Key))
	case DeleteDestination:
		d := o.Destination
		d.Weight, d.Forward, d.Encap = 0, Tunnel, Encap{}
		return errors.Join(o.Service.Key.Validate(), d.Validate(o.Service.Key))
	}
	return fmt.Errorf("%s is not a valid operation", o.Kind)
}

func (e Encap) validate() error {
	switch {
	case e.Type > GRE || e.Checksum > RemoteChecksum:
		return fmt.Errorf("unknown tunnel %s", e)
	case e.Type == GUE && e.Port == 0:
		return errors.New("a gue tunnel needs a port")
	case e.Type != GUE && e.Port != 0:
		return fmt.Errorf("a tunnel port is valid only for a gue tunnel, not for %s", e.Type)
	case e.Type == IPIP && e.Checksum != NoChecksum, e.Type == GRE && e.Checksum == RemoteChecksum:
		return fmt.Errorf("%s is not valid for a tunnel of type %s", nameOf(checksumOptions, e.Checksum, "checksum"), e.Type)
	}
	return nil
}

func isName(s string) bool { return len(s) <= maxName && !strings.ContainsFunc(s, notName) }

func notName(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '_' && r != '-'
}
