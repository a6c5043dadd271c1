package netnstests

import (
	"fmt"
	"strings"
	"syscall"
	"time"

	"quorate/internal/harness/testenv"
)

// ordinaryHost is a way in which directors and their router differ from a bare lab.
type ordinaryHost struct {
	name string
	// setUp runs for each director before clusterd starts, and setUpRouter once.
	setUp       func(s *graySite, d string)
	setUpRouter func(s *graySite)
	// changes cost no client. They are tried besides those that every host gets.
	changes []harmlessChange
	// faults replace those of the same name.
	faults []grayFault
	// hidesLink says that the router answers no pings.
	hidesLink bool
}

type harmlessChange struct {
	name string
	make func(s *graySite)
}

// promptly begins a command that reloads a firewall. A reload drops all packets meanwhile, so it is harmless only if it
// does not wait for the CPU behind other tests.
const promptly = "nice -n -15 "

const gatewayRoute = "default via 192.168.2.1"

// privateEtc gives a director its own copy of some directories.
func (s *graySite) privateEtc(d string, dirs ...string) {
	s.sh(d, "set -e; mount -t tmpfs tmpfs /var/log; for dir in "+strings.Join(dirs, " ")+"; do "+
		"mkdir -p /run/copy$dir; cp -a $dir/. /run/copy$dir; mount --bind /run/copy$dir $dir; done")
}

// prepareFirewalld gives a director its own copy of firewalld's stock configuration.
func prepareFirewalld(s *graySite, d string) {
	testenv.Need(s, "firewalld", "dbus-daemon")
	s.privateEtc(d, "/etc/firewalld")
	s.sh(d, "mkdir /run/dbus; sed -i 's/^CleanupModulesOnExit=.*/CleanupModulesOnExit=no/' /etc/firewalld/firewalld.conf")
}

// startFirewalld starts a firewalld that admits what the manual asks for.
func startFirewalld(s *graySite, d string) {
	prepareFirewalld(s, d)
	s.sh(d, "firewall-offline-cmd --add-port=80/tcp --add-port=8377/tcp && firewall-offline-cmd --add-protocol=vrrp")
	if s.lvs {
		s.sh(d, "sed -i 's/^FirewallBackend=.*/FirewallBackend=iptables/' /etc/firewalld/firewalld.conf; "+
			"firewall-offline-cmd --zone=trusted --add-interface=eth1; sysctl -w net.ipv4.vs.conntrack=1")
	}
	runFirewalld(s, d)
}

func runFirewalld(s *graySite, d string) {
	bus, _ := testenv.Find("dbus-daemon")
	s.start(d, bus, "--system", "--nofork", "--nopidfile")
	s.sh(d, "until [ -S /run/dbus/system_bus_socket ]; do sleep 0.1; done")
	firewalld, _ := testenv.Find("firewalld")
	s.start(d, "/bin/sh", "-c", "exec "+promptly+firewalld+" --nofork --nopid")
	s.sh(d, "for try in $(seq 120); do firewall-cmd --state && exit; sleep 1; done; exit 1")
}

// privateUFW gives a director its own copy of ufw's stock configuration.
func privateUFW(s *graySite, d string) {
	testenv.Need(s, "ufw", "iptables")
	s.privateEtc(d, "/etc/ufw", "/etc/default")
	s.sh(d, `sed -i 's/^IPT_SYSCTL=.*/IPT_SYSCTL=/; s/^IPT_MODULES=.*/IPT_MODULES=""/' /etc/default/ufw`)
}

// prepareUFW admits the directors and the real servers, and does not enable the firewall.
func prepareUFW(s *graySite, d string) {
	privateUFW(s, d)
	s.sh(d, "set -e; ufw allow from "+addresses["d1"]+"; ufw allow from "+addresses["d2"]+"; ufw allow in on eth1")
}

// publishContainer replaces the director's nginx by one in a container, whose port podman publishes.
func publishContainer(s *graySite, d string) {
	testenv.Need(s, "podman", "runc")
	prepareUFW(s, d)
	s.sh(d, "ufw route allow out on cni-podman0") // unlike Docker, podman does not admit its ports itself
	s.endAll(d, "nginx", termSignal)
	s.sh(d, fmt.Sprintf(`set -e; mount -t tmpfs tmpfs /var/lib; mkdir -p /run/root/usr /run/root/etc; cd /run/root
for dir in bin sbin lib lib64; do ln -s usr/$dir $dir; done; cp /etc/passwd /etc/group etc
podman --runtime runc --storage-driver vfs --cgroup-manager cgroupfs --events-backend none run --detach \
	--ulimit nofile=1024:1024 --ulimit nproc=1024:1024 --publish 80:80 --volume /usr:/usr:ro --volume %s/%s-nginx:/site \
	--rootfs /run/root /usr/sbin/nginx -p /site -c /site/nginx.conf -e stderr`, s.dir, d))
}

// command is a fault that one command begins on a director, and another ends.
func command(like grayFault, begin, end string) grayFault {
	like.set = func(s *graySite, d string, on bool) { s.sh(d, either(on, begin, end)) }
	return like
}

func onEach(name, script string) harmlessChange {
	return harmlessChange{name, func(s *graySite) {
		for _, d := range s.directors {
			s.sh(d, script)
		}
	}}
}

// reload leaves out the guests, in which a firewall's reload is an outage of many seconds.
func reload(command string) harmlessChange {
	return harmlessChange{"a reload", func(s *graySite) {
		if !s.lvs {
			onEach("", promptly+command).make(s)
		}
	}}
}

// filterPings has the router drop the echo requests that match some options of iptables.
func (s *graySite) filterPings(match string) {
	s.sh("gw", "iptables -F INPUT && iptables -A INPUT -p icmp --icmp-type echo-request "+match+" -j DROP")
}

const (
	allPings        = ""
	twoPingsASecond = "-m hashlimit --hashlimit-above 2/second --hashlimit-mode srcip --hashlimit-name pings"
	// early begins a rule that precedes those of the host's firewall.
	early    = "iptables -t raw -A PREROUTING "
	endEarly = "iptables -t raw -F PREROUTING"
)

var (
	// The firewall admits the other director alone, so the probes pass.
	onlyPeers = command(grayFault{name: "allow-list", limit: time.Minute, named: failedClients, hidden: true},
		early+"! -s 192.168.2.0/24 -p tcp --dport 80 -j DROP", endEarly)
	// The router's entry for the VIP expires, and the owner's answers no longer reach it.
	unresolvedVIP = grayFault{name: "arp", limit: time.Minute, named: "test connections to 192.168.2.240:80 failed", hidden: true,
		set: func(s *graySite, d string, on bool) {
			s.onPort(d, on, "arp saddr ip 192.168.2.240")
			s.sh("gw", "ip neighbour flush to 192.168.2.240")
		}}
	// Only the owner's replies meet the rule, so a backup must not take its own route for proof of a repair.
	blackholeRule = command(grayFault{name: "rule", limit: 10 * time.Second, named: "another route or a policy rule"},
		"ip rule add from 192.168.2.240 to 203.0.113.0/24 blackhole priority 9", "ip rule del priority 9")
	// The kernel still completes handshakes, and acknowledges requests.
	hungServer = grayFault{name: "hung", limit: time.Minute, named: failedClients, hidden: true,
		set: func(s *graySite, d string, on bool) {
			list, err := s.lab.Host(d).Processes()
			s.check(err)
			for _, p := range list {
				if strings.Contains(strings.Join(p.Args, " "), "nginx") {
					s.check(syscall.Kill(p.PID, map[bool]syscall.Signal{true: syscall.SIGSTOP, false: syscall.SIGCONT}[on]))
				}
			}
		}}
	ordinaryFaults = []grayFault{lostRoute, silentGateway, wrongMTU, lossyPort, closedPort, onlyPeers, unresolvedVIP}

	ordinaryChanges = []harmlessChange{
		onEach("bogon routes", "for net in 198.18.0.0/15 198.51.100.0/24 240.0.0.0/4; do ip route add blackhole $net; done"),
		{"a client that is refused", func(s *graySite) {
			s.sh("client", "ip address add 203.0.113.66/24 dev eth0")
			onEach("", early+"-s 203.0.113.66 -j DROP").make(s)
			s.start("client", "/bin/sh", "-c", "while :; do curl -sm 4 --interface 203.0.113.66 http://192.168.2.240; done")
		}},
		{"a ban of a client that was served", func(s *graySite) {
			s.sh("client", "ip address add 203.0.113.77/24 dev eth0")
			s.start("client", "/bin/sh", "-c", "while sleep 0.3; do curl -so /dev/null -m 2 --interface 203.0.113.77 http://192.168.2.240; done")
			time.Sleep(12 * time.Second) // for a window
			s.sh("d1", early+"-s 203.0.113.77 -j DROP")
			time.Sleep(12 * time.Second)
		}},
		{"a router that limits pings, and misses some", func(s *graySite) {
			if !s.host.hidesLink {
				s.filterPings(allPings)
				time.Sleep(2 * time.Second)
				s.filterPings(twoPingsASecond)
			}
		}},
		{"a router that stops answering pings", func(s *graySite) { s.filterPings(allPings) }},
		onEach("directors that refuse each other's probes", early+"-s 192.168.2.208/30 -p tcp --dport 80 -j DROP"),
	}
)

const failedClients = "clients of 192.168.2.240:80 failed"

var ordinaryHosts = []ordinaryHost{
	{name: "firewalld", setUp: startFirewalld,
		changes: []harmlessChange{reload("firewall-cmd --reload")},
		faults:  []grayFault{command(closedPort, "firewall-cmd --remove-port=80/tcp", "firewall-cmd --add-port=80/tcp")}},
	{name: "ufw",
		setUp: func(s *graySite, d string) {
			prepareUFW(s, d)
			s.sh(d, "ufw allow 80/tcp && ufw --force enable"+either(s.lvs, " && ufw default allow routed && "+
				"sysctl -w net.ipv4.vs.conntrack=1", ""))
		},
		changes: []harmlessChange{reload("ufw reload")},
		faults:  []grayFault{command(onlyPeers, "ufw delete allow 80/tcp", "ufw allow 80/tcp")}},
	{name: "container", setUp: publishContainer,
		changes: []harmlessChange{{"ufw on the owner", func(s *graySite) { s.sh("d1", "ufw --force enable") }}},
		faults: []grayFault{command(grayFault{name: closedPort.name, limit: time.Minute, named: "192.168.2.240:80"},
			early+"-p tcp --dport 80 -j DROP", endEarly)}},
	{name: "policy-routing",
		setUp: func(s *graySite, d string) {
			addManagement(s, d, 0)
			s.sh(d, "ip route del "+gatewayRoute+"; ip route add 192.168.2.0/24 dev eth0 table 7; "+
				"ip route add "+gatewayRoute+" table 7; ip rule add from 192.168.2.240 table 7")
		},
		changes: []harmlessChange{onEach("a new management gateway", "ip route replace default via 10.99.0.2")},
		faults: []grayFault{command(lostRoute, "ip route del default table 7", "ip route add "+gatewayRoute+" table 7"),
			silentGateway}},
	{name: "management", setUp: func(s *graySite, d string) { addManagement(s, d, 100) },
		changes: []harmlessChange{onEach("the end of the management route", "ip route del default dev mgmt; "+
			"sleep 3; ip route add default via 10.99.0.1 metric 100")}},
	{name: "static-route",
		setUp: func(s *graySite, d string) {
			s.sh(d, "ip route del "+gatewayRoute+"; ip route add 203.0.113.0/24 via 192.168.2.1")
		},
		changes: []harmlessChange{{"a default route on the backup for a while", func(s *graySite) {
			s.sh("d2", "ip route add "+gatewayRoute+"; sleep 8; ip route del default")
		}}},
		faults: []grayFault{command(lostRoute, "ip route del 203.0.113.0/24", "ip route add 203.0.113.0/24 via 192.168.2.1")}},
	{name: "no-pings", hidesLink: true, setUpRouter: func(s *graySite) { s.filterPings(allPings) }},
	{name: "limited-pings", setUpRouter: func(s *graySite) { s.filterPings(twoPingsASecond) }},
}

// addManagement adds an interface with a default route that leads to no client.
func addManagement(s *graySite, d string, metric int) {
	s.sh(d, fmt.Sprintf("set -e; ip link add mgmt type veth peer name mgmt-far; ip link set mgmt-far up; ip link set mgmt up; "+
		"ip address add 10.99.0.9/24 dev mgmt; ip route append default via 10.99.0.1 metric %d", metric))
}
