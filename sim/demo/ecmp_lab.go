package demo

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/routerlab"
	"quorate/sim/netns"
)

const (
	maxDirectors = 8
	poolSize     = 4 // real servers in the file; one more runs as a spare
	routerName   = "router"
	routerAddr   = "192.168.2.1"
	// The last byte of the first director's and the first real server's address.
	firstDirector, firstServer = 210, 221
)

// ECMPLab is a lab in which directors announce VIPs to a BGP router:
//
//	client ---- router ---- switch ---- d1 .. d8, rs1 .. rs5
//	203.0.113.0/24          192.168.2.0/24
//	fd03::/64               fd02::/64
//
// The process must be inside netns.Enter, on a kernel with IPVS.
type ECMPLab struct {
	s        *session
	services []Service
	router   *routerlab.Router
	stops    []func() // of the web servers
}

// NewECMPLab creates the hosts, and starts the router and the real servers. The directors do not run
// until Form. Logs go to o.Keep.
func NewECMPLab(ctx context.Context, o Options, directors int, services ...Service) (*ECMPLab, error) {
	if directors < 1 || directors > maxDirectors || len(services) == 0 {
		return nil, fmt.Errorf("a lab needs 1 to %d directors and at least one service", maxDirectors)
	}
	o.ECMP = true
	if err := o.complete(); err != nil {
		return nil, err
	}
	hosts, err := netns.New(netns.Options{IPv6: true})
	if err != nil {
		return nil, err
	}
	l := &ECMPLab{services: services,
		s: &session{Options: o, lab: hosts, began: time.Now(), broken: map[string]bool{}}}
	if err := l.build(ctx, directors); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// Close saves the router's log and removes the lab.
func (l *ECMPLab) Close() (err error) {
	if l.router != nil {
		err = os.WriteFile(filepath.Join(l.s.Keep, "router.log"), []byte(l.router.Log()), 0o644)
	}
	for _, stop := range l.stops {
		stop()
	}
	return errors.Join(err, l.s.lab.Close())
}

// Host returns a host by name, or nil.
func (l *ECMPLab) Host(name string) *netns.Host { return l.s.lab.Host(name) }

// Directors returns the names of all directors, including those that are down.
func (l *ECMPLab) Directors() []string { return slices.Clone(l.s.directors) }

// IP runs commands of ip(8) on a host. They share one process, because processes are slow in a guest.
func (l *ECMPLab) IP(ctx context.Context, host string, commands ...string) error {
	cmd := l.Host(host).Command(ctx, "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if _, err := cmd.Output(); err != nil {
		return fmt.Errorf("on %s: ip %q: %w", host, commands, err)
	}
	return nil
}

func lanAddr(last int, ipv6 bool) netip.Addr {
	if ipv6 {
		return netip.MustParseAddr(fmt.Sprintf("fd02::%d", last))
	}
	return netip.AddrFrom4([4]byte{192, 168, 2, byte(last)})
}

func (l *ECMPLab) hasIPv6() bool {
	return slices.ContainsFunc(l.services, func(s Service) bool { return s.VIP.Is6() })
}

// configure applies sysctls (KEY=VALUE, below net) and then ip commands. A lab without an IPv6 VIP skips
// those for IPv6, so it also works on a kernel without IPv6.
func (l *ECMPLab) configure(ctx context.Context, host string, sysctls []string, commands ...string) error {
	unused := func(text string) bool {
		return !l.hasIPv6() && (strings.HasPrefix(text, "ipv6.") || strings.Contains(text, "::"))
	}
	// An ICMP redirect would let traffic bypass the hop under test.
	common := []string{"ipv4.conf.all.send_redirects=0", "ipv4.conf.eth0.send_redirects=0",
		"ipv6.conf.eth0.accept_redirects=0"}
	for _, setting := range slices.DeleteFunc(append(common, sysctls...), unused) {
		key, value, _ := strings.Cut(setting, "=")
		if err := l.Host(host).Sysctl("net."+key, value); err != nil {
			return err
		}
	}
	return l.IP(ctx, host, slices.DeleteFunc(commands, unused)...)
}

// addLANHost adds a director or a real server.
func (l *ECMPLab) addLANHost(ctx context.Context, name string, last int, sysctls []string, commands ...string) error {
	if _, err := l.s.lab.AddHost(name, lanAddr(last, false).String()+"/24"); err != nil {
		return err
	}
	return l.configure(ctx, name, sysctls, append(commands,
		fmt.Sprintf("address add %s/64 dev eth0 nodad", lanAddr(last, true)),
		"route add default via "+routerAddr, "route add ::/0 via fd02::1")...)
}

func (l *ECMPLab) build(ctx context.Context, directors int) error {
	for range directors {
		if _, err := l.addDirectorHost(ctx); err != nil {
			return err
		}
	}
	for i := range poolSize + 1 {
		if err := l.addServer(ctx, i); err != nil {
			return err
		}
	}
	if err := l.addRouterAndClient(ctx); err != nil {
		return err
	}
	return l.startRouter(ctx)
}

func directorName(index int) string { return fmt.Sprintf("d%d", index+1) }

func (l *ECMPLab) addDirectorHost(ctx context.Context) (string, error) {
	i := len(l.s.directors)
	if i == maxDirectors {
		return "", fmt.Errorf("a lab has at most %d directors", maxDirectors)
	}
	d := directorName(i)
	l.s.directors = append(l.s.directors, d)
	return d, l.addLANHost(ctx, d, firstDirector+i, nil)
}

func (l *ECMPLab) addServer(ctx context.Context, index int) error {
	name := fmt.Sprintf("rs%d", index+1)
	var commands []string
	for _, s := range l.services {
		if s.Method != NAT {
			commands = append(commands, fmt.Sprintf("address add %s dev lo", s.VIP))
		}
	}
	if slices.ContainsFunc(l.services, func(s Service) bool { return s.Method == TUN }) {
		own := lanAddr(firstServer+index, false)
		commands = append(commands, fmt.Sprintf("link add decap up type ipip local %s", own),
			fmt.Sprintf("address add %s dev decap", own))
	}
	quietARP := []string{"ipv4.conf.all.arp_ignore=1", "ipv4.conf.all.arp_announce=2"}
	if err := l.addLANHost(ctx, name, firstServer+index, quietARP, commands...); err != nil {
		return err
	}
	stop, err := lab.Serve(l.Host(name), lab.TCP, 80)
	if err == nil {
		l.stops = append(l.stops, stop)
	}
	return err
}

func (l *ECMPLab) addRouterAndClient(ctx context.Context) error {
	router, routerErr := l.s.lab.AddHost(routerName, routerAddr+"/24")
	user, userErr := l.s.lab.AddHost(clientName, "203.0.113.10/24")
	if err := errors.Join(routerErr, userErr); err != nil {
		return err
	}
	if err := user.PlugInto(router); err != nil {
		return err
	}
	// Hash policy 1 includes the ports, which spreads the connections of a single client.
	ecmp := []string{"ipv4.ip_forward=1", "ipv4.fib_multipath_hash_policy=1",
		"ipv6.conf.all.forwarding=1", "ipv6.fib_multipath_hash_policy=1"}
	return errors.Join(
		l.configure(ctx, routerName, ecmp, "link set client up", "address add 203.0.113.1/24 dev client",
			"address add fd03::1/64 dev client nodad", "address add fd02::1/64 dev eth0 nodad"),
		l.configure(ctx, clientName, nil, "address add fd03::10/64 dev eth0 nodad",
			"route add default via 203.0.113.1", "route add ::/0 via fd03::1"))
}

// Form starts the directors as a cluster without a configuration.
func (l *ECMPLab) Form(ctx context.Context) error { return l.s.form(ctx) }

// Push makes text the cluster's configuration.
func (l *ECMPLab) Push(ctx context.Context, text string) error {
	file := filepath.Join(l.s.Keep, ecmpFile)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return err
	}
	return l.s.push(ctx, file)
}

// Ctl runs clusterctl on a director and returns its output.
func (l *ECMPLab) Ctl(ctx context.Context, name string, args ...string) ([]byte, error) {
	out, err := l.s.director(name).Ctl(ctx, args...)
	return []byte(out), err
}

// AddDirector creates the next director and joins it to the cluster.
func (l *ECMPLab) AddDirector(ctx context.Context) error {
	d, err := l.addDirectorHost(ctx)
	if err != nil {
		return err
	}
	l.s.say("cluster", "%s: clusterctl join", d)
	return l.s.director(d).Join(ctx, l.s.token)
}

// Inject applies a fault to a director.
func (l *ECMPLab) Inject(name string, fault Fault) error { return l.s.hit(name, fault) }

// Reboot starts a director again with its state directory and an empty kernel.
func (l *ECMPLab) Reboot(ctx context.Context, name string) error {
	d := l.s.director(name)
	if err := errors.Join(l.s.lab.Remove(name), os.RemoveAll(d.RunDir)); err != nil {
		return err
	}
	if err := l.addLANHost(ctx, name, firstDirector+slices.Index(l.s.directors, name), nil); err != nil {
		return err
	}
	return l.s.director(name).Start(ctx)
}

// Upgrade runs clusterd --upgrade on a director.
func (l *ECMPLab) Upgrade(ctx context.Context, name string) error {
	return l.s.director(name).Upgrade(ctx)
}
