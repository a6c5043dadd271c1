package event

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/node/internal/vserver"
)

// Report hands an entry of the journal to the driver: log it, pass it on.
type Report struct{ Entry Entry }

// Entry is one event of a director's journal. Event uses dotted lower-case words: vrrp.master,
// vrrp.backup, vrrp.fault, vrrp.stop, vrrp.reject, vrrp.priority, vrrp.other-daemon, vrrp.filtered,
// vrrp.mute, vrrp.stray, script.up, script.down, script.disabled, process.up, process.down,
// service.up, service.down, file.value, link.delayed, link.up, link.down, link.mac, check.up,
// check.down, ipvs.missing, ipvs.error, ipvs.refused, config.applied, config.failed.
type Entry struct {
	Time     time.Time `json:"time"` // wall time, stamped by the driver
	Node     string    `json:"node,omitempty"`
	Instance string    `json:"instance,omitempty"` // or service
	Event    EventKind `json:"event"`
	From     string    `json:"from,omitempty"`
	To       string    `json:"to,omitempty"`
	Reason   string    `json:"reason,omitempty"`
	Detail   string    `json:"detail,omitempty"`
	Warn     bool      `json:"warn,omitempty"`
	// Gap is how long nobody has answered for the addresses at most, of a takeover.
	Gap time.Duration `json:"gap_ns,omitempty"`
	// Generation is the one that config.applied is about; 0 without a cluster.
	Generation int64 `json:"generation,omitempty"`
	// Cause is the number of the event that led to this: entries of one worker with the same one
	// are one story. 0 when it came from the driver and not from a machine.
	Cause uint64 `json:"cause,omitempty"`
	// the event in words: "link eth0 is down", "packet 873 from 10.0.0.2 on eth0", "timer"
	Trigger string `json:"trigger,omitempty"`
	// First says that the event was the first news of its subject: the first result of a script,
	// the first state of an interface, the first configuration of the worker or the same one again.
	// Nothing has changed by it.
	First bool `json:"first,omitempty"`
	// Repaired is the kind of thing that somebody else had changed and that was put back: address,
	// route, rule, interface, firewall, sysctl or service.
	Repaired string `json:"repaired,omitempty"`
}

const RenamedTo = " -> "

// Renamed is the name that an instance had before the entry, if it is about another one.
func (e Entry) Renamed() (was string, ok bool) {
	if e.Event != EventConfigRenamed {
		return "", false
	}
	return strings.CutSuffix(e.Detail, RenamedTo+e.Instance)
}

// About reports whether an entry is about an instance, a service by any of its names, or a real
// server by its address, with or without its port.
func (e Entry) About(name string) bool {
	if slices.Contains(vserver.CallNames(e.Instance), name) {
		return true
	}
	addr, port := vserver.ParseEndpoint(name)
	return addr.IsValid() && slices.ContainsFunc(strings.Fields(e.Detail), func(word string) bool {
		word = strings.Trim(word, ":,;()")
		a, err := netip.ParseAddrPort(word)
		return word == name || err == nil && port == 0 && a.Addr() == addr
	})
}

func (Report) action() {}
