package event

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// Condition is something wrong that lasts. The journal says when it began and when it was over;
// status shows it in between.
type Condition struct {
	Kind     EventKind `json:"kind"`               // as Entry.Event
	Subject  string    `json:"subject,omitempty"`  // instance, service, interface; empty: the director
	Text     string    `json:"text"`               // what is wrong, without the subject's name
	Todo     string    `json:"todo,omitempty"`     // the next command
	Critical bool      `json:"critical,omitempty"` // clients may reach nobody, or somebody else
	Remark   bool      `json:"remark,omitempty"`   // no client and no failover is affected
	Peer     string    `json:"peer,omitempty"`     // address of the other host that has to do with it
	// Ethernet address of that host; of vrrp.stray this director's own
	MAC     string        `json:"mac,omitempty"`
	Addr    netip.Addr    `json:"addr,omitzero"`  // the address that vrrp.claimed is about
	Since   time.Time     `json:"since,omitzero"` // stamped by the driver from SinceAt
	SinceAt time.Duration `json:"-"`
	// when it was seen last, if it is known from what arrives; stamped from LastAt
	Last     time.Time     `json:"last,omitzero"`
	LastAt   time.Duration `json:"-"`
	Reported bool          `json:"-"` // the machine reported its beginning; else the driver does
}

// Key tells conditions apart.
func (c Condition) Key() [2]string { return [2]string{string(c.Kind), c.Subject} }

// RepairsMany repairs of one resource within repairsSpan show that another program keeps undoing them.
const (
	RepairsMany = 3
	RepairsSpan = 5 * time.Minute
)

// Abridge names a few of many.
func Abridge(names []string) string {
	const most = 4
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

// PolicyLacks stands before the line of the script policy that would let a program run, in the
// detail of a result.
const PolicyLacks = "; missing policy line: "

// PolicyBroken stands behind the name of a script policy that says nothing.
const PolicyBroken = " cannot be used, so nothing is allowed: "

// StartRemedy is what helps where a program cannot be started, and why says so.
func StartRemedy(why string) string {
	return cmp.Or(PolicyLine(why), "install it") +
		"; it then takes effect automatically. Alternatively, remove it from the configuration"
}

// PolicyLine is the remedy where the script policy refuses a program; empty: something else is
// wrong.
func PolicyLine(why string) string {
	if _, line, ok := strings.Cut(why, PolicyLacks); ok {
		return "to allow the program, root must add this line to the policy file: " + line
	}
	if file, _, ok := strings.Cut(why, PolicyBroken); ok {
		return "as root, fix " + file[strings.LastIndexByte(file, ' ')+1:]
	}
	return ""
}
