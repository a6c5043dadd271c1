package event

import (
	"slices"
	"time"

	"quorate/node/internal/vserver"
)

// Report hands a journal entry to the driver.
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
	Todo     string    `json:"todo,omitempty"` // the remedy, at the start of a condition
	Warn     bool      `json:"warn,omitempty"`
	// Gap is, for a takeover, the longest time that the VIPs can have gone unanswered.
	Gap time.Duration `json:"gap_ns,omitempty"`
	// Generation is the one that config.applied is about; 0 without a cluster.
	Generation int64 `json:"generation,omitempty"`
	// Cause numbers the event that led to this entry, and is shared by all entries that it caused in one
	// worker. It is 0 for entries of the driver.
	Cause uint64 `json:"cause,omitempty"`
	// the event in words: "link eth0 is down", "packet 873 from 10.0.0.2 on eth0", "timer"
	Trigger string `json:"trigger,omitempty"`
	// First marks an initial state rather than a change: the first result of a script, the first state of
	// an interface, or a worker's first configuration or the same one again.
	First bool `json:"first,omitempty"`
	// Repaired is the kind of resource that was restored after another program changed it: address, route,
	// rule, interface, firewall, sysctl or service.
	Repaired string `json:"repaired,omitempty"`
	// Facts are empty in entries of releases up to 25d85773.
	Facts Facts `json:"facts,omitzero"`
}

// WithTodo returns the detail, followed by the remedy if there is one.
func (e Entry) WithTodo() string {
	if e.Todo == "" {
		return e.Detail
	}
	return e.Detail + ". What to do: " + e.Todo
}

// About reports whether an entry is about an instance, a service by any of its names, or a real
// server by its address, with or without its port.
func (e Entry) About(name string) bool {
	if slices.Contains(vserver.Aliases(e.Instance), name) {
		return true
	}
	addr, port := vserver.ParseEndpoint(name)
	server, serverPort := vserver.ParseEndpoint(e.Facts.Name)
	return server.IsValid() && addr == server && (port == 0 || port == serverPort)
}

func (Report) action() {}
