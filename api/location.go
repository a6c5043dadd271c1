package api

import (
	"fmt"
	"net/netip"
	"strings"

	"al.essio.dev/pkg/shellescape"
)

// Location is what a director knows about members that are not where the member list has them.
type Location struct {
	// Missing says that this host lacks its cluster address.
	Missing bool `json:"missing,omitempty"`
	// Unlisted is this host's address, if the member list has another. With Missing, it is a guess, and may be empty.
	Unlisted string `json:"unlisted,omitempty"`
	// Clone is set if this host is one.
	Clone *Clone `json:"clone,omitempty"`
	// Clones are those that have just contacted this director.
	Clones []Clone `json:"clones,omitempty"`
	// Outdated are the changes that the unicast settings of the running configuration lack.
	Outdated []AddressChange `json:"outdated,omitempty"`
}

// AddressChange is a director's move to another IP address.
type AddressChange struct {
	Member string     `json:"member"`
	Old    netip.Addr `json:"old"`
	New    netip.Addr `json:"new"`
}

// Clone is a host that has a member's key, and has found that member running on another host.
type Clone struct {
	Of       string     `json:"of"`                // the member's name
	Host     netip.Addr `json:"host,omitzero"`     // the clone's address, once it has reached a member
	Original netip.Addr `json:"original,omitzero"` // where the original has answered
	// OriginalRuns says that the original still answers.
	OriginalRuns bool   `json:"original_runs,omitempty"`
	StateDir     string `json:"state_dir,omitempty"`
	// Keepalived says that the clone's keepalived.service stands for clusterd. Without the state, it would run VRRP.
	Keepalived bool `json:"keepalived,omitempty"`
}

// Clearing returns the commands that stop a clone and clear its identity. They contact no other host.
func (c Clone) Clearing() [][]string {
	stop := []string{"systemctl", "disable", "--now", "clusterd"}
	if c.Keepalived {
		stop = append(stop, "keepalived")
	}
	return [][]string{stop, {"mv", "--backup=numbered", "-T", c.StateDir, c.StateDir + ".clone"}}
}

// Advice is Clearing as text, with the way to a new member.
func (c Clone) Advice() string {
	var lines []string
	for _, command := range c.Clearing() {
		lines = append(lines, shellescape.QuoteCommand(command))
	}
	where, address := "the clone", "IP"
	if c.Host.IsValid() {
		where, address = "the clone at "+c.Host.String(), c.Host.String()
	}
	return fmt.Sprintf("on %s: %s. To make it a new director afterwards, run on a member: "+
		"clusterctl member add NAME --address %s",
		where, strings.Join(lines, "; "), shellescape.Quote(address))
}

// Refusal is the error for a command that a clone must not run in its original's name.
func (c Clone) Refusal() *Error {
	if c.OriginalRuns {
		return Errorf(CodeConflict,
			"nothing was changed: this host is a clone of %s, which is running on another host",
			c.Of).WithHint("%s", c.Advice())
	}
	return Errorf(CodeConflict, "nothing was changed: this host is a clone of %s", c.Of).
		WithHint("clusterctl status shows how to replace the original. Otherwise, %s", c.Advice())
}

// SameAddress reports whether two spellings of IP:PORT, or two equal names, mean the same address.
func SameAddress(a, b string) bool {
	x, errX := netip.ParseAddrPort(a)
	y, errY := netip.ParseAddrPort(b)
	if errX != nil || errY != nil {
		return a == b
	}
	return x.Addr().Unmap() == y.Addr().Unmap() && x.Port() == y.Port()
}

// AddressCommand returns the command that gives a member an address, which is IP:PORT.
func AddressCommand(name, address string) []string {
	const defaultPort = 8377
	if a, err := netip.ParseAddrPort(address); err == nil && a.Port() == defaultPort {
		address = a.Addr().String()
	}
	return []string{"clusterctl", "member", "address", name, address}
}
