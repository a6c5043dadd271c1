package routing

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/ownaddr"
	"quorate/node/announce"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/supervisor"
)

// Config configures a Driver. Its functions are called from the Driver's goroutine.
type Config struct {
	Node     string
	RunDir   string           // empty: no checkpoint
	Speaker  *supervisor.Conn // to the bgp worker; may be nil
	Post     func(announce.Event)
	SetError func(key string, err error)
}

// Checkpoint is what a worker leaves for its successor.
type Checkpoint struct {
	Routes []announce.RouteStatus `json:"routes"`
	Kernel []kernelRoute          `json:"kernel"` // includes every route that may be in the kernel
}

func checkpointPath(runDir string) string { return filepath.Join(runDir, "checker-routes.json") }

// Load reads the previous worker's checkpoint, which is empty if there is none.
func Load(runDir string) (c Checkpoint, err error) {
	err = checkpoint.ReadJSON(checkpointPath(runDir), &c)
	return c, err
}

type request struct {
	bgp   *config.BGP
	vips  map[netip.Addr]bool
	apply announce.Apply
}

// Driver applies the Announcer's decisions in the background. One goroutine may call its methods.
type Driver struct {
	cfg  Config
	next chan request // only the latest counts
	done chan struct{}

	saved      Checkpoint
	installed  []kernelRoute
	unroutable []netip.Addr
}

// Start returns a running Driver that takes over the kernel routes of a checkpoint.
func Start(cfg Config, left Checkpoint) *Driver {
	d := &Driver{cfg: cfg, next: make(chan request, 1), done: make(chan struct{}), saved: left, installed: left.Kernel}
	go func() {
		defer close(d.done)
		for r := range d.next {
			d.cfg.SetError("kernel routes for BGP", d.install(r))
			d.sendPlan(r)
		}
	}()
	return d
}

// Apply queues a decision. Repeating it every second restores deleted kernel routes, and shows the bgp
// worker that the checker worker is alive. vips are all VIPs of the configuration, and must not be modified.
func (d *Driver) Apply(b *config.BGP, vips map[netip.Addr]bool, a announce.Apply) {
	select {
	case <-d.next:
	default:
	}
	d.next <- request{b, vips, a}
}

// Close waits until the last decision is applied, and returns what is left in the kernel.
func (d *Driver) Close() Checkpoint {
	close(d.next)
	<-d.done
	return Checkpoint{d.saved.Routes, d.installed}
}

// install adds the new routes before it deletes the old ones, so that a new metric withdraws nothing.
func (d *Driver) install(r request) error {
	h, failure := netlink.NewHandle(unix.NETLINK_ROUTE)
	if failure != nil {
		return failure
	}
	defer h.Close()
	want := kernelRoutes(r.bgp, r.apply)
	var old []kernelRoute
	if !slices.Equal(want, d.installed) {
		old = slices.DeleteFunc(slices.Clone(d.installed), func(k kernelRoute) bool { return slices.Contains(want, k) })
	}
	d.save(Checkpoint{r.apply.Checkpoint, slices.Concat(want, old)})
	var unroutable []netip.Addr
	for _, k := range want {
		if slices.Contains(unroutable, k.VIP) {
			continue
		}
		err := k.add(h)
		if failure = cmp.Or(failure, err); err != nil && k.Table == unix.RT_TABLE_LOCAL {
			unroutable = append(unroutable, k.VIP)
		}
	}
	d.installed = want
	for _, k := range slices.Backward(old) {
		if err := k.remove(h); err != nil {
			failure, d.installed = cmp.Or(failure, err), append(d.installed, k)
		}
	}
	d.save(Checkpoint{r.apply.Checkpoint, d.installed})
	if !slices.Equal(unroutable, d.unroutable) {
		d.unroutable = unroutable
		d.cfg.Post(announce.Unroutable{VIPs: unroutable})
	}
	return failure
}

func (d *Driver) save(c Checkpoint) {
	if d.cfg.RunDir == "" || slices.Equal(c.Routes, d.saved.Routes) && slices.Equal(c.Kernel, d.saved.Kernel) {
		return
	}
	var err error
	if path := checkpointPath(d.cfg.RunDir); len(c.Routes)+len(c.Kernel) > 0 {
		err = supervisor.ReplaceJSON(path, c)
	} else if err = os.Remove(path); errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	if d.cfg.SetError("checkpoint of BGP routes", err); err == nil {
		d.saved = c
	}
}

// sendPlan sends nothing without neighbors, because any message starts the bgp worker.
func (d *Driver) sendPlan(r request) {
	plan := announce.NewPlan(d.cfg.Node, r.bgp, slices.DeleteFunc(slices.Clone(r.apply.Routes),
		func(route announce.Route) bool { return slices.Contains(d.unroutable, route.VIP) }))
	if d.cfg.Speaker != nil && len(plan.Neighbors) > 0 {
		chooseAddresses(plan.Neighbors, r)
		_ = d.cfg.Speaker.Send(supervisor.Message{Kind: supervisor.KindPlan, Plan: &plan}) // repeated in a second
	}
}

// maxNextHops keeps a plan small on a host with many addresses.
const maxNextHops = 4

// chooseAddresses fills in this host's addresses. After an error, the bgp worker tries itself and reports it.
func chooseAddresses(list []announce.Neighbor, r request) {
	own := ownaddr.Chooser{IsVIP: func(a netip.Addr) bool { return r.vips[a] }}
	for i, n := range list {
		var err error
		if n.Local = n.Source; !n.Local.IsValid() {
			n.Local, err = own.Source(n.Addr.Addr())
		}
		other := func(s announce.RouteStatus) bool { return s.VIP.Is4() != n.Local.Is4() }
		if err == nil && slices.ContainsFunc(r.apply.Checkpoint, other) {
			n.OtherFamily, err = own.OtherFamily(n.Local)
			n.OtherFamily = n.OtherFamily[:min(len(n.OtherFamily), maxNextHops)]
		}
		if err == nil {
			list[i] = n
		}
	}
}
