package event

import "quorate/vrrp"

// Facts are the values behind an entry's Detail. Programs read these, never the Detail.
type Facts struct {
	vrrp.Facts
	// Name is the real server of a check, the previous name of a renamed instance, or the director of an
	// override.
	Name string `json:"name,omitempty"`
	// Override is the override that caused the entry, and By its author. Ended says that its end did.
	Override OverrideKind `json:"override,omitempty"`
	By       string       `json:"by,omitempty"`
	Ended    bool         `json:"ended,omitempty"`
	// Restores is the earlier generation to which config.applied rolls back.
	Restores int64 `json:"restores,omitempty"`
	// Count is how many times in a row a worker has died.
	Count int `json:"count,omitempty"`
	// Released, Unanswered and OverLimit count the connections of clients.released.
	Released   int `json:"released,omitempty"`
	Unanswered int `json:"unanswered,omitempty"`
	OverLimit  int `json:"over_limit,omitempty"`
	// Connections are those that a former owner has at clients.draining, and those that it has left at
	// clients.drained.
	Connections int `json:"connections,omitempty"`
}

// Cases of entries and conditions, besides those of package vrrp.
const (
	CaseChecker   vrrp.Case = "checker"      // config.applied by the checker worker
	CaseKilled    vrrp.Case = "killed"       // host.unclean-stop while the host kept running
	CaseReboot    vrrp.Case = "reboot"       // host.unclean-stop with a new boot
	CaseFirewall  vrrp.Case = "firewall"     // vrrp.mute because this host's firewall refuses the adverts
	CaseUnfenced  vrrp.Case = "unfenced"     // vrrp.no-lease because the kernel cannot enforce leases
	CaseUnrenewed vrrp.Case = "unrenewed"    // the lease that a restarted worker inherited was never renewed
	CaseForeign   vrrp.Case = "foreign"      // vrrp.conflict with a router that is not a member
	CaseStop      vrrp.Case = "stop"         // vrrp.other-daemon that can be stopped normally
	CaseKill      vrrp.Case = "kill"         // vrrp.other-daemon whose stop scripts must not run
	CaseKeep      vrrp.Case = "keep-running" // vrrp.other-daemon that is still needed
	CaseLocal     vrrp.Case = "local"        // config.applied with a local configuration
	CasePrimary   vrrp.Case = "primary"      // script.up, script.down or FAULT because of a "primary" script
)

// WithCase returns facts that consist of a case.
func WithCase(c vrrp.Case) Facts { return Facts{Facts: vrrp.Facts{Case: c}} }
