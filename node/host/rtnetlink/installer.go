package rtnetlink

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/nowait"
	"quorate/node"
	"quorate/node/host/internal/neigh"
	"quorate/node/host/internal/nft"
	"quorate/node/netstate"
)

// Installer carries out, beside the event loop, everything about addresses, routes and rules that
// may take long: adding and removing them, announcing addresses, and noting what is held. The event
// loop only queues; with thousands of addresses the kernel needs seconds, and no advert may wait
// for that.
//
// What holds:
//   - what is wanted of one address last is what the kernel ends up with;
//   - a route or a rule is changed after everything that was queued before;
//   - an address is announced after it was added, never after it is to be removed;
//   - packets for an address that is not to be accepted are refused before it is added, and until it was removed;
//   - announcements go round: every address once before any a second time;
//   - a note of held addresses is written before the kernel is changed further.
type Installer struct {
	out            func(any)               // changeResult and announceResult
	save           func([]node.Held) error // may be nil
	addrs          *addresses
	sender         neigh.Sender
	sendFailed     map[string]bool // by device
	wake           chan struct{}
	saveFailed     bool          // last time
	idle           chan struct{} // closed when everything is done after Close
	firewall       nft.Firewall
	firewallFailed bool // last time
	virtual        vmacs
	vmacsFailed    bool
	failing        map[string]bool // changes that failed last time, by what they are about

	epoch     atomic.Uint64 // counts address changes queued and their batches done
	announced atomic.Uint64

	mu          sync.Mutex
	busy        bool // address changes are under way
	schedule    *neigh.Schedule
	slots       map[HostAddress]*slot
	order       []*slot // those with something to do, first come first served
	held        []node.Held
	unsaved     bool
	beforeARP   func()       // see DelayAnnouncements
	refused     []netip.Addr // nil until it is known
	style       nft.TableStyle
	leftTable   string // what a killed worker may have left under another name
	firewallDue bool   // to be brought in line, or looked at
	wantVMACs   []node.VMAC
	vmacsDue    bool
	closed      bool
	failures    []error // of removals after Close
}

// HostAddress is an address on an interface, whatever its prefix length; or a route or rule, then
// line is all it has.
type HostAddress struct {
	Dev  string
	Addr netip.Addr
	line string
}

// slot is what is to be done to one address.
type slot struct {
	key     HostAddress
	ops     []Change
	reached func() // instead of both, see AfterQueued
}

// ChangeResult tells the event loop that an operation failed, that one works again, or that a look
// found nothing.
type ChangeResult struct {
	Op      *netstate.Op
	Err     error
	Missing bool // and added
}

// closeLimit is for what is queued at the end; a watchdog waits five seconds.
const closeLimit = 4 * time.Second

// NewInstaller starts the queue; out hears the results.
func NewInstaller(out func(any), save func([]node.Held) error) (*Installer, error) {
	addrs, err := NewAddresses()
	if err != nil {
		return nil, err
	}
	q := &Installer{
		out: out, save: save, addrs: addrs, schedule: neigh.NewSchedule(), sendFailed: map[string]bool{},
		wake: make(chan struct{}, 1), idle: make(chan struct{}),
		slots: map[HostAddress]*slot{}, failing: map[string]bool{},
		style: nft.TableStyleOf(config.Global{}),
	}
	go q.run()
	return q, nil
}

// Change queues an operation. What was queued for the same thing and does not matter any more is
// dropped: with thousands of addresses the kernel may be seconds behind.
func (q *Installer) Change(op Change) {
	key := op.slot()
	if op.isAddress() {
		q.epoch.Add(1)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.slots[key]
	if s != nil && op.Look {
		return // what is queued looks as well
	}
	if s != nil && key.line != "" { // its turn comes after what it needs
		q.order = slices.DeleteFunc(q.order, func(o *slot) bool { return o == s })
		s = nil
	}
	if s == nil {
		s = &slot{key: key}
		q.slots[key] = s
		q.order = append(q.order, s)
	}
	s.ops = slices.DeleteFunc(s.ops, func(o Change) bool {
		return o.Thing.String() == op.Thing.String() && (op.Remove || !o.Remove)
	})
	s.ops = append(s.ops, op)
	if op.Remove {
		q.schedule.Cancel(key.address())
	}
	q.kick()
}

// AfterQueued calls f from the installer's goroutine once the operations and the note that are queued now are done.
func (q *Installer) AfterQueued(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.order = append(q.order, &slot{reached: f})
	q.kick()
}

// Since is called before the kernel's addresses are read. What it returns says whether none was
// changed since then, or is about to be: only then does the list say what somebody else did.
func (q *Installer) Since() (settled func() bool) {
	epoch := q.epoch.Load()
	return func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		queued := slices.ContainsFunc(q.order, func(s *slot) bool { return s.key.Addr.IsValid() })
		return !q.busy && !queued && q.epoch.Load() == epoch
	}
}

// Remember queues a note of what is held; only the latest is written.
func (q *Installer) Remember(held []node.Held) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.held, q.unsaved = held, true
	q.kick()
}

// Refuse says for which addresses, sorted, packets are to be refused.
func (q *Installer) Refuse(addrs []netip.Addr) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.refused, q.firewallDue = append([]netip.Addr{}, addrs...), true
	q.kick()
}

// Style says what the firewall table is to be like, and which one a worker before this one had;
// empty: none.
func (q *Installer) Style(s nft.TableStyle, left string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if left != "" && left != s.Name {
		q.leftTable = left
	}
	if q.style != s {
		q.style, q.firewallDue = s, q.firewallDue || q.refused != nil
		q.kick()
	}
}

// CheckFirewall looks whether what is refused still is, and tries again what failed.
func (q *Installer) CheckFirewall() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.refused) > 0 {
		q.firewallDue = true
		q.kick()
	}
}

// guard brings the firewall in line: what is new before the next operations, what is over when
// there are none.
func (q *Installer) guard() {
	q.mu.Lock()
	want, due, quiet, style := q.refused, q.firewallDue, len(q.order) == 0, q.style
	if q.leftTable != "" {
		q.firewall.Adopt(q.leftTable)
		q.leftTable = ""
	}
	q.firewallDue = due && !quiet
	q.mu.Unlock()
	if !due {
		return
	}
	gone := q.firewall.Gone()
	if !quiet {
		want = append(slices.Clone(want), q.firewall.Installed()...)
		slices.SortFunc(want, netip.Addr.Compare)
		want = slices.Compact(want)
	}
	err := q.firewall.Set(style, want)
	if (err != nil) != q.firewallFailed || gone && err == nil {
		q.firewallFailed = err != nil
		q.out(FirewallResult{err, gone, style.Name})
	}
}

// FirewallResult tells of a change between working and not, and that the table was gone and is
// back.
type FirewallResult struct {
	Err   error
	Gone  bool
	Table string
}

func (q *Installer) kick() { nowait.Signal(q.wake) }

// Close carries out what is queued, except announcements, and returns what could not be done.
func (q *Installer) Close() []error {
	q.mu.Lock()
	q.closed = true
	q.schedule.CancelAll()
	q.kick()
	q.mu.Unlock()
	select {
	case <-q.idle:
	case <-time.After(closeLimit):
		q.mu.Lock()
		defer q.mu.Unlock()
		return append(q.failures,
			fmt.Errorf("gave up waiting for network changes to finish after %v (%d still pending)",
				closeLimit, len(q.order)))
	}
	return q.failures
}

func (q *Installer) run() {
	defer close(q.idle)
	defer q.sender.Close()
	defer q.addrs.Close()
	for {
		q.remember()
		q.makeVMACs()
		q.tellReports()
		q.guard()
		ops := q.nextOps()
		q.apply(ops)
		sent, due := q.announce()
		reached := q.nextReached()
		if reached != nil {
			q.remember()
			reached()
		}
		switch {
		case len(ops) > 0 || reached != nil:
		case sent:
			time.Sleep(announcePause)
		default:
			q.mu.Lock()
			done := q.closed && len(q.order) == 0 && !q.unsaved && !q.firewallDue && !q.vmacsDue
			again := q.firewallDue || q.vmacsDue
			q.mu.Unlock()
			if done {
				return
			}
			if !again {
				q.sleep(due)
			}
		}
	}
}

func (q *Installer) remember() {
	q.mu.Lock()
	held, due := q.held, q.unsaved
	q.held, q.unsaved = nil, false
	q.mu.Unlock()
	if due && q.save != nil {
		err := q.save(held)
		if (err != nil) != q.saveFailed {
			q.saveFailed = err != nil
			q.out(MemoryResult{err})
		}
	}
}

// MemoryResult tells whether the note of held addresses could be written.
type MemoryResult struct{ Err error }

// nextOps takes what fits into one packet.
func (q *Installer) nextOps() []Change {
	q.mu.Lock()
	defer q.mu.Unlock()
	var ops []Change
	n := 0
	for n < len(q.order) && q.order[n].reached == nil && (n == 0 || len(ops)+len(q.order[n].ops) <= addressBatch) {
		ops = append(ops, q.order[n].ops...)
		delete(q.slots, q.order[n].key)
		n++
	}
	q.order = q.order[n:]
	q.busy = slices.ContainsFunc(ops, Change.isAddress)
	if len(q.order) == 0 {
		q.order = nil // let the array go
	}
	return ops
}

// nextReached takes the function of an AfterQueued that is first in the queue, or returns nil.
func (q *Installer) nextReached() (f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.order) > 0 && q.order[0].reached != nil {
		f, q.order = q.order[0].reached, q.order[1:]
	}
	return f
}

func (q *Installer) apply(ops []Change) {
	if len(ops) == 0 {
		return
	}
	for k, err := range q.addrs.Apply(ops) {
		op := ops[k]
		what, failed := op.Thing.String(), err != nil && !errors.Is(err, errAsWanted)
		missing := err == nil && op.Look
		if !failed {
			if err = nil; !missing && !q.failing[what] {
				continue
			}
			delete(q.failing, what)
		} else {
			q.failing[what] = true
		}
		q.mu.Lock()
		if failed && !op.Remove {
			q.schedule.Cancel(op.slot().address())
		}
		closed := q.closed
		if failed && closed {
			q.failures = append(q.failures, err)
		}
		q.mu.Unlock()
		if !closed {
			q.out(ChangeResult{op.Op, err, missing})
		}
	}
	q.mu.Lock()
	if q.busy {
		q.epoch.Add(1)
	}
	q.busy = false
	q.mu.Unlock()
}

// errNoInterface is what the kernel would say, were it asked.
var errNoInterface = fmt.Errorf("no such interface: %w", unix.ENODEV)
