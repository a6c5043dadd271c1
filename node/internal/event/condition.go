package event

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"quorate/checker"
	"quorate/vrrp"
)

// Condition is a problem that lasts. The journal records its start and end, and status shows it in
// between.
type Condition struct {
	Kind    EventKind `json:"kind"`              // as Entry.Event
	Subject string    `json:"subject,omitempty"` // instance, service, interface; empty: the director
	// Case distinguishes conditions of one kind and subject, such as what is failing for host.error.
	Case     vrrp.Case `json:"case,omitempty"`
	Text     string    `json:"text"`               // what is wrong, without the subject's name
	Todo     string    `json:"todo,omitempty"`     // the next command
	Critical bool      `json:"critical,omitempty"` // clients may reach no host, or the wrong one
	Remark   bool      `json:"remark,omitempty"`   // no client and no failover is affected
	Peer     string    `json:"peer,omitempty"`     // the address of the other host involved
	// Expired makes certificate.expiry critical. Critical cannot, because earlier releases roll back a push during
	// which a critical condition of an unknown kind appears.
	Expired bool `json:"expired,omitempty"`
	// MAC is that host's MAC address, or for vrrp.stray this director's own.
	MAC     string        `json:"mac,omitempty"`
	Addr    netip.Addr    `json:"addr,omitzero"`  // the address that vrrp.claimed is about
	Since   time.Time     `json:"since,omitzero"` // stamped by the driver from SinceAt
	SinceAt time.Duration `json:"-"`
	// Last is when an observed condition was last confirmed, stamped from LastAt.
	Last     time.Time     `json:"last,omitzero"`
	LastAt   time.Duration `json:"-"`
	Reported bool          `json:"-"` // the machine has logged its start; otherwise the driver does
}

// RepairsMany repairs of one resource within repairsSpan show that another program keeps undoing them.
const (
	RepairsMany = 3
	RepairsSpan = 5 * time.Minute
)

// Abridge joins the first few names and counts the rest.
func Abridge(names []string) string {
	const most = 4
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

// Plural returns a count with its noun: "1 check", "2 checks", "2 processes".
func Plural(n int, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "s"):
		noun += "e"
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// PolicyLacks precedes, in a result's detail, the policy line that would allow a program.
const PolicyLacks = "; missing policy line: "

// PolicyBroken follows the name of a script policy that cannot be used.
const PolicyBroken = " cannot be used, so nothing is allowed: "

// RemedyToStart returns the remedy for a program that cannot be started.
func RemedyToStart(r checker.Refusal) string {
	return cmp.Or(r.Remedy(), "install the file") +
		"; clusterd then retries automatically. Alternatively, remove the script or check from the " +
		"configuration"
}
