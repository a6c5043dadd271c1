package flows

import (
	"net/netip"
	"time"

	"quorate/cluster"
	"quorate/ipvs/connsync"
)

// Event is an input of Relay.Step.
type Event interface{ event() }

// Tick says that time has passed; Deadline tells when it is wanted.
type Tick struct{}

// Changed says that the table has changed, or that there is another one.
type Changed struct{}

// Joined says that the table has all that was committed before this director came into the group.
type Joined struct{}

// Parted says that there is no group at present. What was proposed is answered with an error.
type Parted struct{}

// Host says which virtual addresses instances move, and which of them this host has. The first one
// after a start of the worker that speaks with the kernel is Fresh: nothing that was injected
// before is answered any more. It is also Kept if the kernel's sync daemons ran already: the kernel
// was given connections before, which a host that has booted was not.
type Host struct {
	Moving, Here []netip.Addr
	Fresh, Kept  bool
	// HasConnections says that the kernel had connections when that worker started.
	HasConnections bool `json:",omitempty"`
	// Active lists the active-active VIPs, whose connections every director reports.
	Active []netip.Addr `json:",omitempty"`
	// Settled is for the first Host after a restart of either worker. All later reports follow again.
	Settled *Settled `json:",omitempty"`
}

// Programmed says that the kernel has the services and real servers of the configuration, anew for
// those of some addresses; none: of all.
type Programmed struct {
	VIPs []netip.Addr
	// Servers are the real servers that were added. The kernel may lack their earlier connections.
	Servers []netip.Addr `json:",omitempty"`
}

// Expired says that the kernel drops the connections of real servers that have left its table.
type Expired struct{ Destinations []connsync.Destination }

// Heard is what the kernel says of connections that go through this host, as in a message. A new
// Relay is told again what the one before may not have passed on, but nothing from before an
// address has come here: others had their say since.
type Heard struct {
	Entries []byte
	Count   int
	// Age is how long the checker worker has kept the entries. Older workers leave it zero.
	Age time.Duration `json:",omitempty"`
	// Seen is the checker worker's Progress.Seen for the entries, or zero.
	Seen int64 `json:",omitempty"`
	// Position is behind these entries in the stream of the kernel's reports, or zero. See Settled.
	Position uint64 `json:",omitempty"`
	// Scanned marks entries from a Scan. They have their remaining time as timeout.
	Scanned bool `json:",omitempty"`
	// ScanID is the ID of that Scan, or zero if it is unknown.
	ScanID uint64 `json:",omitempty"`
	// ScanEnd is the ID of a Scan that has ended, with ScanFailed if it could not read everything.
	ScanEnd    uint64 `json:",omitempty"`
	ScanFailed bool   `json:",omitempty"`
	// Marker is the ID of a Probe. All reports that the kernel made before it have been heard.
	Marker uint64 `json:",omitempty"`
}

// Gap says that reports were lost between the kernel and the Relay.
type Gap struct {
	// Withheld says that they were never made or passed on, because of a setting. Otherwise an overload lost them.
	Withheld bool
}

// Counted answers a Count with one page of the kernel's counters.
type Counted struct {
	ID uint64
	connsync.Page
}

// Flush asks for Flushed. IDs start at 1 and grow.
type Flush struct{ ID uint64 }

// Injected says that the kernel has an Inject.
type Injected struct{ Seq uint64 }

// Answered is the outcome of a Propose: what Table.Apply has returned, or why that is not known.
type Answered struct {
	ID     uint64
	Result any
	Err    error
}

func (Tick) event()       {}
func (Changed) event()    {}
func (Joined) event()     {}
func (Parted) event()     {}
func (Host) event()       {}
func (Programmed) event() {}
func (Expired) event()    {}
func (Heard) event()      {}
func (Injected) event()   {}
func (Answered) event()   {}
func (Current) event()    {}
func (Counted) event()    {}
func (Gap) event()        {}
func (Flush) event()      {}

// Current says that the table has all that was committed when question ID was asked. Complete
// follows.
type Current struct{ ID uint64 }

// Action is something to be done, in the order in which Ready returns them.
type Action interface{ action() }

// Propose wants an entry in the log. Answered follows. The next one comes after it.
type Propose struct {
	ID   uint64
	data []byte
}

// Entry returns what goes into the log.
func (p Propose) Entry(id cluster.RequestID) []byte {
	copy(p.data[1:], id[:])
	return p.data
}

// Inject wants connections in the kernel, with what the configuration says of their real servers.
// Injected follows.
type Inject struct {
	Seq     uint64
	Entries []byte // as in a message
	Count   int
	// Rev is the revision that the kernel has afterwards. It is zero if unknown, or without active-active VIPs.
	Rev int64 `json:",omitempty"`
}

// Caught says that this kernel has had all connections of the others since it began.
type Caught struct{}

// Behind says that this kernel may lack connections of the others from now on: without these it
// should not take addresses from them. When it has them is to be asked, see Current.
type Behind struct{}

// Complete says that this kernel has all connections of the others that there were when question ID
// was asked.
type Complete struct{ ID uint64 }

// Scan wants all entries of the kernel's table, as Heard with Scanned, and then with ScanEnd. It replaces
// any earlier one.
type Scan struct{ ID uint64 }

// Probe wants a marker sent through the kernel's sync daemon. It returns as Heard.Marker, or is lost.
type Probe struct{ ID uint64 }

// Count wants the kernel's counters, read after all earlier injections. Counted follows, or is lost.
type Count struct {
	ID   uint64
	From int `json:",omitempty"`
}

// Flushed says that the table has all connections that this kernel had at Flush ID, and at earlier ones.
type Flushed struct{ ID uint64 }

func (Count) action()    {}
func (Scan) action()     {}
func (Probe) action()    {}
func (Flushed) action()  {}
func (Propose) action()  {}
func (Inject) action()   {}
func (Caught) action()   {}
func (Behind) action()   {}
func (Complete) action() {}
