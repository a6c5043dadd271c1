package balancer

import (
	"fmt"
	"slices"
	"time"

	"quorate/node/internal/event"
)

// ServiceStatus is the status of a virtual_server.
type ServiceStatus struct {
	Service   string `json:"service"` // "tcp 192.168.2.240:80"
	Scheduler string `json:"scheduler"`
	Forward   string `json:"forward"`
	At        Place  `json:"at,omitempty"`
	Up        int    `json:"up"` // real servers whose checks pass
	Total     int    `json:"total"`
	Taken     int    `json:"taken_out,omitempty"` // up, but an override keeps new clients away
	Quorum    int    `json:"quorum"`              // the live weight that the service needs
	Lost      bool   `json:"quorum_lost,omitempty"`
	// Kept counts the failed servers that stay in service because of panic_threshold.
	Kept int `json:"kept,omitempty"`
	// Suspended means that it is not checked here while its VIP is elsewhere (ha_suspend).
	Suspended bool `json:"suspended,omitempty"`
	// Patience is how much later another director may notice that a server has failed.
	Patience time.Duration      `json:"patience,omitempty"`
	Servers  []RealServerStatus `json:"servers"` // in a regular status, only the worst if there are many
	// Added is the generation that added it, if this process also ran the previous one.
	Added int64 `json:"added,omitempty"`
}

// RealServerStatus is the status of a real server of one service.
type RealServerStatus struct {
	Server string `json:"server"` // 192.168.2.221:80
	Weight int    `json:"weight"` // as configured
	Up     bool   `json:"up"`
	Sorry  bool   `json:"sorry,omitempty"` // the sorry server; Up means that it gets clients
	// Doubted means that it is up only because it has not failed often enough yet, and not because its last
	// probe succeeded.
	Doubted bool `json:"doubted,omitempty"`
	// Order describes its override: "drain since 2026-12-19 12:00 UTC, by root, kernel update".
	Order string `json:"order,omitempty"`
	Taken bool   `json:"taken_out,omitempty"` // the override keeps new clients away
	// Lowered is its weight on this director, if that was lowered with ipvsadm. Order and Taken then say so too.
	Lowered   *int          `json:"lowered_weight,omitempty"`
	Since     time.Time     `json:"since,omitzero"` // when Up last changed; the driver derives it from ChangedAt
	ChangedAt time.Duration `json:"-"`
	Detail    string        `json:"detail"`
	Took      time.Duration `json:"took_ns,omitempty"` // duration of the last probe
	// Checked is when the last probe ended; the driver derives it from CheckedAt. Only a ServicePage has it.
	Checked   time.Time     `json:"checked,omitzero"`
	CheckedAt time.Duration `json:"-"`
	// Misses counts its failed probes in this process.
	Misses uint32 `json:"failures,omitempty"`
	// Added is the generation that added it, if this process also ran the previous one.
	Added int64 `json:"added,omitempty"`
	// Judged lists the votes on a shared check, if the directors disagree or this one has not voted.
	Judged string `json:"judged,omitempty"`
	// Kernel is its destination in the IPVS table, if it has one. Only a ServicePage fills it in.
	Kernel *KernelServer `json:"kernel,omitempty"`
}

// Values of RealServerStatus.Detail for a server without a result.
const (
	NotChecked = "not checked yet"
	NoCheck    = "no check configured"
)

// wasDown is the detail of a failed server whose check was restarted.
const wasDown = "was down and has not been checked again yet"

// Place says where the address of a service is, as seen from one director.
type Place string

// Values of Place.
const (
	Anywhere Place = ""     // not a VIP, or no address at all: every director serves it
	Here     Place = "here" // on this host
	Away     Place = "away" // another director should have it
)

// ServiceCounts summarises all virtual servers, since a regular status lists only a few.
type ServiceCounts struct {
	All      int          `json:"all"` // in the configuration
	Here     ServiceTally `json:"here"`
	Anywhere ServiceTally `json:"anywhere"`
	Away     ServiceTally `json:"away"` // excluding those that are suspended here
	// Pending and Broken count the checks of live servers that the last generation edited: those that have not
	// succeeded yet, and those that have failed. A server that it added to a service is pending until its
	// first result, and is allowed to fail.
	Pending int `json:"pending,omitempty"`
	Broken  int `json:"broken,omitempty"`
}

// ServiceTally counts virtual servers of one Place.
type ServiceTally struct {
	Services int `json:"services"`
	Partly   int `json:"partly"` // some real servers are down
	Dead     int `json:"dead"`   // none is up
}

// Add adds another director's counts.
func (t *ServiceTally) Add(o ServiceTally) {
	t.Services += o.Services
	t.Partly += o.Partly
	t.Dead += o.Dead
}

// Well reports whether the service needs no attention.
func (v ServiceStatus) Well() bool {
	return v.Up == v.Total && !v.Lost && v.Kept == 0 && !slices.ContainsFunc(v.Servers,
		func(r RealServerStatus) bool { return r.Order != "" })
}

// Share says how many real servers are up: "3/4 up, 1 taken out".
func (v ServiceStatus) Share() string {
	text := fmt.Sprintf("%d/%d up", v.Up, v.Total)
	if v.Taken > 0 {
		text += fmt.Sprintf(", %d taken out", v.Taken)
	}
	return text
}

// String summarises the service in one line, without its name.
func (v ServiceStatus) String() string {
	text := v.Share()
	if v.Lost {
		text += fmt.Sprintf(", quorum %d lost", v.Quorum)
	}
	if v.Kept > 0 {
		text += ", " + event.Plural(v.Kept, "failed server") + " kept in service (panic_threshold)"
	}
	return text
}
