package kernel

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"quorate/ipvs"
)

const (
	// requestTimeout is when a request to the kernel is given up. Requests are answered within the
	// system call that sends them; only a lost message (socket buffer full) leaves one unanswered.
	requestTimeout = 10 * time.Second
	// batchSize is how many operations go in one system call, with one answer if all succeed.
	batchSize = 256
)

// Netlink is an ipvs.Backend over generic netlink.
type Netlink struct {
	mu    sync.Mutex
	c     *conn
	count *Sockopt // netlink does not tell how many services there are

	namespace netns.NsHandle // of the sockets

	// Of batch, for the next one: a start sends hundreds, and the first use of memory costs more
	// than what is written there.
	requests []byte
	touched  map[target]bool
	places   []int // in ops, of each message
	errs     []error
	steps    []ipvs.Op
}

// target is what an operation is about.
type target struct {
	service ipvs.Key
	dest    netip.AddrPort // of the service itself: none
}

var _ ipvs.Backend = (*Netlink)(nil)

// OpenNetlink opens generic netlink in the network namespace of the calling thread and tries it.
// Use Open, unless it must be this interface.
func OpenNetlink() (*Netlink, error) { return openNetlink(requestTimeout) }

func openNetlink(timeout time.Duration) (*Netlink, error) {
	c, err := dial(timeout)
	if err != nil {
		return nil, fmt.Errorf("cannot use IPVS over netlink: %w", err)
	}
	n := &Netlink{c: c}
	if _, err = n.services(); err == nil {
		n.count, err = OpenSockopt()
	}
	if err != nil {
		_ = c.close()
		return nil, err
	}
	if n.namespace, err = netns.Get(); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot use IPVS over netlink: %w", err), c.close(),
			n.count.Close())
	}
	return n, nil
}

// Name returns "netlink".
func (*Netlink) Name() string { return "netlink" }

// Close frees the sockets.
func (n *Netlink) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.c.fd < 0 {
		return ErrClosed
	}
	return errors.Join(n.c.close(), n.count.Close(), n.namespace.Close())
}

// Apply carries out ops in order, see ipvs.Backend.
func (n *Netlink) Apply(ops []ipvs.Op) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	var first, next int // the last batch was ops[first:next]
	var errs []error    // of its operations
	return apply(ops, func(k int) (err error) {
		if k >= next {
			if errs, err = n.batch(ops[k:]); err != nil {
				return err
			}
			first, next = k, k+len(errs)
		}
		return applyOne(ops[k], func(op ipvs.Op) error {
			if op == ops[k] {
				return errs[k-first]
			}
			// in place of the one that failed
			return eachStep(op, func(step ipvs.Op) error {
				return n.c.request(command(step.Kind), unix.NLM_F_ACK, opAttrs(step), nil)
			})
		})
	})
}

// batch sends the first of ops in one system call and returns what the kernel says to each. One
// that fails does not keep the kernel from the rest. So a batch ends before an operation on the
// same thing, which may need what Apply makes of the failure. The errors are valid until the next
// batch.
func (n *Netlink) batch(ops []ipvs.Op) ([]error, error) {
	if n.touched == nil {
		n.touched = make(map[target]bool, 2*min(len(ops), batchSize))
	}
	clear(n.touched)
	b, places, errs := n.requests[:0], n.places[:0], n.errs[:0]
	last := 0
	for _, op := range ops[:min(len(ops), batchSize)] {
		t := target{service: op.Service.Key}
		if op.Kind >= ipvs.AddDestination {
			t.dest = op.Destination.AddrPort()
		}
		if n.touched[t] {
			break
		}
		n.touched[t], n.touched[target{service: op.Service.Key}] = true, true
		if op.Validate() == nil { // else applyOne says so
			n.steps = op.Steps(n.steps[:0])
			for _, step := range n.steps {
				last = len(b)
				b = opAttrs(step)(n.c.begin(b, command(step.Kind), 0))
				end(b, last)
				places = append(places, len(errs))
			}
		}
		errs = append(errs, nil)
	}
	n.requests, n.places, n.errs = b, places, errs
	if len(places) == 0 {
		return errs, nil
	}
	askAnswer(b[last:]) // failures are answered in any case
	if err := n.c.send(b); err != nil {
		return nil, err
	}
	first := n.c.seq - uint32(len(places)) + 1
	return errs, n.c.receive(first, func(seq uint32, _ []byte, _ bool, err error) {
		if op := places[seq-first]; errs[op] == nil {
			errs[op] = err
		}
	})
}

func command(k ipvs.OpKind) uint8 {
	return [...]uint8{ipvs.AddService: cmdNewService, ipvs.EditService: cmdSetService,
		ipvs.DeleteService:  cmdDelService,
		ipvs.AddDestination: cmdNewDest, ipvs.EditDestination: cmdSetDest,
		ipvs.DeleteDestination: cmdDelDest}[k]
}

func opAttrs(op ipvs.Op) func([]byte) []byte {
	return func(b []byte) []byte {
		switch op.Kind {
		case ipvs.AddService, ipvs.EditService:
			return nest(b, attrService, func(b []byte) []byte { return appendService(b, op.Service) })
		case ipvs.DeleteService:
			return keyAttrs(op.Service.Key)(b)
		}
		return nest(keyAttrs(op.Service.Key)(b), attrDest,
			func(b []byte) []byte { return appendDestination(b, op.Destination) })
	}
}

func keyAttrs(k ipvs.Key) func([]byte) []byte {
	return func(b []byte) []byte {
		return nest(b, attrService, func(b []byte) []byte { return appendKey(b, k) })
	}
}

// Table reads the whole table, sorted.
func (n *Netlink) Table() (ipvs.Table, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	services, err := n.services()
	if err != nil {
		return nil, err
	}
	t, err := n.withDestinations(services)
	t.Sort()
	return t, err
}

// Services reads all services with their counters. Unlike Table, it needs only one request.
func (n *Netlink) Services() ([]ipvs.Service, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.services()
}

// Entries reads some services, see ipvs.Backend.
func (n *Netlink) Entries(keys []ipvs.Key) (ipvs.Table, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var services []ipvs.Service
	for _, k := range keys {
		err := n.c.request(cmdGetService, unix.NLM_F_ACK, keyAttrs(k), func(data []byte) {
			a := parseAttrs(data)
			services = append(services, parseService(a[attrService]))
		})
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return nil, fmt.Errorf("cannot read IPVS service %s: %w", k, err)
		}
	}
	return n.withDestinations(services)
}

func (n *Netlink) withDestinations(services []ipvs.Service) (t ipvs.Table, err error) {
	for _, s := range services {
		e := ipvs.Entry{Service: s}
		err := n.c.request(cmdGetDest, unix.NLM_F_DUMP, keyAttrs(s.Key), func(data []byte) {
			a := parseAttrs(data)
			e.Destinations = append(e.Destinations, parseDestination(a[attrDest], s.Is6()))
		})
		if err != nil {
			return nil, fmt.Errorf("cannot read the real servers of IPVS service %s: %w", s.Key, err)
		}
		t = append(t, e)
	}
	return t, nil
}

func (n *Netlink) services() (list []ipvs.Service, err error) {
	err = n.c.request(cmdGetService, unix.NLM_F_DUMP, nil, func(data []byte) {
		a := parseAttrs(data)
		list = append(list, parseService(a[attrService]))
	})
	if err != nil {
		return nil, fmt.Errorf("cannot read the IPVS services: %w", err)
	}
	return list, nil
}
