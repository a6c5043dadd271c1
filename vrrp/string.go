package vrrp

import "strconv"

// enumName looks up the name of a value. One without a name is shown as kind(n).
func enumName(names []string, kind string, n uint8) string {
	if int(n) < len(names) && names[n] != "" {
		return names[n]
	}
	return kind + "(" + strconv.Itoa(int(n)) + ")"
}

var stateNames = []string{
	Init:   "INIT",
	Backup: "BACKUP",
	Master: "MASTER",
	Fault:  "FAULT",
}

// String returns the word operators know from keepalived: INIT, BACKUP, MASTER or FAULT.
func (s State) String() string { return enumName(stateNames, "State", uint8(s)) }

var reasonNames = []string{
	ReasonStartup:        "startup",
	ReasonOwner:          "owner",
	ReasonMasterDown:     "master-down",
	ReasonPriorityZero:   "priority-zero",
	ReasonPreempt:        "preempt",
	ReasonHigherPriority: "higher-priority",
	ReasonHigherAddress:  "higher-address",
	ReasonInterfaceDown:  "interface-down",
	ReasonNoAddress:      "no-address",
	ReasonNoSocket:       "no-socket",
	ReasonNotPeer:        "not-a-peer",
	ReasonTrackFailed:    "track-failed",
	ReasonFaultCleared:   "fault-cleared",
	ReasonShutdown:       "shutdown",
	ReasonStall:          "stall",
	ReasonBadConfig:      "bad-config",
	ReasonGroup:          "sync-group",
	ReasonNoPriority:     "no-priority",
	ReasonMute:           "mute",
	ReasonOrder:          "order",
	ReasonNoLease:        "no-lease",
	ReasonCutOff:         "cut-off",
	ReasonServiceStopped: "service-stopped",
	ReasonIsolated:       "isolated",
}

// String returns a stable word, the same in logs, API, metrics and golden files.
func (r Reason) String() string { return enumName(reasonNames, "Reason", uint8(r)) }

// Reasons returns every reason for a transition, in order.
func Reasons() (all []Reason) {
	for r := ReasonStartup; int(r) < len(reasonNames); r++ {
		all = append(all, r)
	}
	return all
}

var authTypeNames = []string{
	AuthNone: "none",
	AuthPass: "pass",
	AuthAH:   "ah",
}

// String returns none, pass or ah.
func (t AuthType) String() string { return enumName(authTypeNames, "AuthType", uint8(t)) }

var noteKindNames = []string{
	NoteRejected:       "rejected",
	NoteHigherPriority: "higher-priority",
	NoteLowerPriority:  "lower-priority",
	NotePriorityZero:   "priority-zero",
	NotePriority:       "priority",
	NoteTwoOwners:      "two-owners",
	NoteInterval:       "interval",
	NoteConfig:         "config",
	NoteOtherList:      "other-list",
	NoteWaits:          "waits",
	NoteSilent:         "silent",
	NoteDeaf:           "deaf",
}

// String returns a stable word.
func (k NoteKind) String() string { return enumName(noteKindNames, "NoteKind", uint8(k)) }

var rejectReasonNames = []string{
	0:                 "accepted",
	RejectShort:       "length",
	RejectTTL:         "ttl",
	RejectVersion:     "version",
	RejectType:        "type",
	RejectChecksum:    "checksum",
	RejectVRID:        "vrid",
	RejectAuthType:    "auth_type",
	RejectAuth:        "auth",
	RejectInterval:    "interval",
	RejectAddrList:    "addr_list",
	RejectOwnSource:   "own_source",
	RejectSequence:    "sequence",
	RejectDestination: "destination",
	RejectPeer:        "peer",
	RejectStranger:    "stranger",
	RejectClock:       "clock",
}

// String returns the metric label; "accepted" for the zero value.
func (r RejectReason) String() string { return enumName(rejectReasonNames, "RejectReason", uint8(r)) }

// RejectReasons returns every reason, in order, for whoever exports one counter each.
func RejectReasons() []RejectReason {
	all := make([]RejectReason, 0, numRejectReasons-1)
	for r := RejectShort; int(r) < numRejectReasons; r++ {
		all = append(all, r)
	}
	return all
}

var checksumFormNames = []string{
	ChecksumMessage:    "message",
	ChecksumPseudo:     "pseudo-header",
	ChecksumOldUnicast: "old-unicast",
}

// String tells which sum an advert carried.
func (f ChecksumForm) String() string { return enumName(checksumFormNames, "ChecksumForm", uint8(f)) }

var trackKindNames = []string{
	TrackInterface: "interface",
	TrackScript:    "script",
	TrackProcess:   "process",
	TrackFile:      "file",
	TrackService:   "service",
	TrackBFD:       "bfd",
}

// String returns interface, script, process, file, service or bfd.
func (k TrackKind) String() string { return enumName(trackKindNames, "TrackKind", uint8(k)) }

var healthNames = []string{
	HealthUnknown:  "unknown",
	HealthGood:     "good",
	HealthBad:      "bad",
	HealthDisabled: "disabled",
}

// String returns unknown, good, bad or disabled.
func (h Health) String() string { return enumName(healthNames, "Health", uint8(h)) }
