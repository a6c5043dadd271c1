package netnstests

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"quorate/sim/netns"
)

// layout describes a network by how it differs from this one:
//
//	far ---- gw ---- first switch ---- d1, d2, client
//	203.0.113.10     192.168.2.0/24, with gw at .1, client at .10, the directors at .210 and .211, the VIP at .240
//
// Scripts are for sh, and run at each boot of their host. $N is the last number of the host's address.
type layout struct {
	name  string
	cards []string // the switches of each director's eth1, eth2 and so on

	director string // its script; the default is viaGateway
	gateway  string // more lines for its script
	client   string // its script; the default is viaGateway
	inner    string // the script of k1, which has only eth1, on secondSwitch; without a script there is no k1
	members  string // the first three numbers of the directors' cluster addresses, if not those of eth0

	instances []layoutInstance // more than one form a sync group
	clients   []layoutClient   // the default is client and far, both of 192.168.2.240

	ipv6      bool
	noGateway bool
	keepsARP  bool // the gateway's neighbour entries do not expire during a trial
	relays    bool // nginx passes requests to an application on both directors
	inGuest   bool // the host's kernel may lack a driver

	only     *regexp.Regexp // the "file/fault" of its cells; the default is all
	recovers string         // a fault after which clients must be served again, although keepalived's are not
}

// layoutInstance is what a layout puts into a vrrp_instance.
type layoutInstance struct{ device, address, lines string }

// layoutClient is a host that uses port 80 of a VIP.
type layoutClient struct{ host, vip string }

const (
	secondSwitch = "back"
	usualVIP     = "192.168.2.240/24"

	viaGateway    = "ip route add default via 192.168.2.1\n"
	secondAddress = "ip address add 10.0.1.$N/24 dev eth1\n"
	innerAddress  = "ip address add 10.0.1.1/24 dev eth1\n"
	ipv6Host      = viaGateway + "ip address add fd02::$N/64 dev eth0 nodad; ip route add default via fd02::1\n"
	ipv6Gateway   = `ip address add fd02::1/64 dev eth0 nodad; ip address add fd03::1/64 dev far nodad
		sysctl -w net.ipv6.conf.all.forwarding=1`
	unicastPeers = "@d1 unicast_src_ip 192.168.2.210\n@d2 unicast_src_ip 192.168.2.211\n" +
		"unicast_peer {\n@d1 192.168.2.211\n@d2 192.168.2.210\n}"
	strictPaths = "sysctl -w net.ipv4.conf.all.rp_filter=1\n"
)

// onDevice moves a host's address from eth0 to a device that the script has just made.
func onDevice(device string) string {
	return "ip address flush dev eth0; ip link set " + device + " up\n" +
		"ip address add 192.168.2.$N/24 dev " + device + "\n"
}

func oneInstance(device, address, lines string) []layoutInstance {
	return []layoutInstance{{device, address, lines}}
}

func nearAndFar(vip string) []layoutClient { return []layoutClient{{"client", vip}, {"far", vip}} }

var tagged = "ip link add link eth0 name vlan10 type vlan id 10\n" + onDevice("vlan10")

// guestFiles are few, because a cell in a guest takes a whole CPU. A guest has no nftables, and so cannot drain.
var guestFiles = regexp.MustCompile("^(plain|nopreempt)/|nginx/move")

// layouts is the table. No name is part of another, so that -run selects one without anchors.
var layouts = []layout{
	{name: "flat"},
	{name: "unicast", instances: oneInstance("eth0", usualVIP, unicastPeers)},
	{name: "vrrp-net", cards: []string{secondSwitch}, director: viaGateway + secondAddress,
		instances: oneInstance("eth1", usualVIP+" dev eth0", "")},
	{name: "crossover", cards: []string{secondSwitch}, director: viaGateway + secondAddress, members: "10.0.1",
		instances: oneInstance("eth1", usualVIP+" dev eth0 label eth0:1",
			strings.ReplaceAll(unicastPeers, "192.168.2", "10.0.1")+"\ntrack_interface {\neth0\n}")},
	{name: "sync-group", cards: []string{secondSwitch}, director: viaGateway + secondAddress, inner: innerAddress,
		instances: []layoutInstance{{"eth0", usualVIP, ""}, {"eth1", "10.0.1.240/24", ""}},
		clients:   []layoutClient{{"far", "192.168.2.240"}, {"k1", "10.0.1.240"}}},

	{name: "other-subnet", instances: oneInstance("eth0", "198.51.100.240/24", ""),
		gateway: "ip address add 198.51.100.1/24 dev eth0", client: "ip address add 198.51.100.10/24 dev eth0",
		clients: nearAndFar("198.51.100.240")},
	{name: "host-prefix", instances: oneInstance("eth0", "192.168.2.240", "")},
	// The router knows only the VIP's subnet, and so ignores ARP requests from the directors' own addresses.
	{name: "onlink", director: "ip route add default via 198.51.100.1 dev eth0 onlink",
		gateway:   strictPaths + "ip address flush dev eth0; ip address add 198.51.100.1/24 dev eth0",
		instances: oneInstance("eth0", "198.51.100.240/32", ""), clients: []layoutClient{{"far", "198.51.100.240"}}},
	{name: "loopback", instances: oneInstance("eth0", "192.168.2.240/32 dev lo", "")},
	{name: "vmac", instances: oneInstance("eth0", usualVIP, "use_vmac")},
	{name: "xmit-base", instances: oneInstance("eth0", usualVIP, "use_vmac\nvmac_xmit_base\n"+unicastPeers)},
	{name: "ipv6", ipv6: true, director: ipv6Host, client: ipv6Host, gateway: ipv6Gateway,
		instances: oneInstance("eth0", "fd02::240/64", ""), clients: nearAndFar("fd02::240")},
	{name: "v6-heartbeat", ipv6: true, cards: []string{secondSwitch},
		// Random link-local addresses would decide between equal priorities.
		director: ipv6Host + secondAddress + "ip address flush dev eth1 scope link; ip address add fe80::$N/64 dev eth1 nodad",
		client:   ipv6Host, gateway: ipv6Gateway, members: "10.0.1", only: regexp.MustCompile("/reboot-vrrp-port"),
		instances: oneInstance("eth1", "fd02::240/64 dev eth0", ""), clients: nearAndFar("fd02::240")},
	// The kernel chooses the VIP as the source of nginx's requests to the other director.
	{name: "v6-upstreams", ipv6: true, director: ipv6Host, client: ipv6Host, gateway: ipv6Gateway,
		instances: oneInstance("eth0", "fd02::240/64", ""), clients: nearAndFar("fd02::240"),
		relays: true, only: regexp.MustCompile("nginx/(none|move)")},

	// The management router k1 forwards nothing.
	{name: "management", cards: []string{secondSwitch}, inner: innerAddress, members: "10.0.1",
		director: secondAddress + "ip route add default via 10.0.1.1; ip route add 203.0.113.0/24 via 192.168.2.1"},
	{name: "policy-routes", cards: []string{secondSwitch}, inner: innerAddress, members: "10.0.1",
		director: secondAddress + "ip route add default via 10.0.1.1",
		instances: oneInstance("eth0", usualVIP, `virtual_routes {
			192.168.2.0/24 dev eth0 table 100
			0.0.0.0/0 via 192.168.2.1 dev eth0 table 100
			}
			virtual_rules {
			from 192.168.2.240/32 table 100 priority 1000
			}`)},

	{name: "two-cards", cards: []string{netns.FirstSwitch}, director: viaGateway + secondAddress},
	{name: "twin-cards", cards: []string{netns.FirstSwitch},
		director: viaGateway + "ip address add 192.168.2.$((N-100))/24 dev eth1"},
	{name: "bridge", instances: oneInstance("br0", usualVIP, ""),
		director: "ip link add br0 type bridge; ip link set eth0 master br0\n" + onDevice("br0") + viaGateway},
	{name: "bond", inGuest: true, only: guestFiles, cards: []string{netns.FirstSwitch},
		instances: oneInstance("bond1", usualVIP, ""),
		director: `ip link add bond1 type bond mode active-backup miimon 100
			for card in eth0 eth1; do ip link set $card down; ip link set $card master bond1; done
			` + onDevice("bond1") + viaGateway},
	{name: "vlan", inGuest: true, only: guestFiles, director: tagged + viaGateway, client: tagged + viaGateway,
		gateway: tagged, instances: oneInstance("vlan10", usualVIP, "")},
	{name: "no-gateway", noGateway: true, director: ":", client: ":",
		clients: []layoutClient{{"client", "192.168.2.240"}}},
	{name: "long-arp", keepsARP: true, recovers: "switch", clients: []layoutClient{{"far", "192.168.2.240"}},
		gateway: `cd /proc/sys/net/ipv4/neigh/eth0
			echo 14400000 >base_reachable_time_ms; echo 14400 >delay_first_probe_time`},

	{name: "strict-paths", director: viaGateway + strictPaths +
		"sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2 net.ipv4.conf.all.arp_filter=1"},
	{name: "strong-host", director: viaGateway + `nft 'table inet hardening { chain in {
		type filter hook prerouting priority -150
		iif != lo fib daddr . iif type != { local, broadcast, multicast } drop
		}; }'`},
	{name: "stateful", director: viaGateway + `nft 'table inet firewall { chain in {
		type filter hook input priority 0; policy drop
		ct state invalid drop; ct state established,related accept
		iif lo accept; meta l4proto { icmp, 112 } accept; tcp dport { 80, ` + clusterPort + ` } accept
		}; }'`},
	{name: "syn-cookies", director: viaGateway + "sysctl -w net.ipv4.tcp_syncookies=2"},
	{name: "docker", director: viaGateway + `sysctl -w net.ipv4.ip_forward=1
		ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0
		nft 'table ip docker {
		chain forwarded { type filter hook forward priority 0; policy drop; }
		chain out { type nat hook postrouting priority 100; ip saddr 172.17.0.0/16 oif != docker0 masquerade; }
		}'`},
	{name: "kube-proxy", director: viaGateway +
		"sysctl -w net.ipv4.ip_forward=1 net.ipv4.conf.all.route_localnet=1 net.ipv4.ip_nonlocal_bind=1"},
}

func (l layout) withDefaults() layout {
	l.director, l.client = cmp.Or(l.director, viaGateway), cmp.Or(l.client, viaGateway)
	l.members = cmp.Or(l.members, "192.168.2")
	if l.instances == nil {
		l.instances = oneInstance("eth0", usualVIP, "")
	}
	if l.clients == nil {
		l.clients = nearAndFar("192.168.2.240")
	}
	return l
}

// layoutFile is a configuration file, and the server that runs beside it.
type layoutFile struct {
	name  string
	proxy string // the program for examples/nginx.conf; without one, the file is plainFile
	lines string // for the instance of plainFile
}

const (
	// plainFile has the shape of examples/nginx.conf, so that adapt works on both.
	plainFile = `global_defs {
script_user root
}
%s
vrrp_instance WEB {
    interface eth0
    virtual_router_id 52
    state BACKUP
    advert_int 1
    virtual_ipaddress { 192.168.2.240/24 }
    %s
}
`
	weightedScript = "vrrp_script ok {\nscript /bin/true\ninterval 2\nweight -100\n}"
	ranked         = "@d1 priority 150\n@d2 priority 100\n"
)

// Every file but the first turns isolation on.
var layoutFiles = []layoutFile{
	{name: "plain", lines: ranked},
	{name: "nopreempt", lines: ranked + "nopreempt"},
	{name: "equal", lines: "priority 100"},
	{name: "weighted", lines: "priority 100\ntrack_script {\nok\n }"},
	{name: "nginx", proxy: "nginx"},
	{name: "haproxy", proxy: "haproxy"},
}

// text returns the file for the flat layout. docs/proxies.md derives HAProxy's from the example in the same way.
func (f layoutFile) text(example string) string {
	if f.proxy != "" {
		return strings.ReplaceAll(example, "nginx", f.proxy)
	}
	return fmt.Sprintf(plainFile, either(strings.Contains(f.lines, "track_script"), weightedScript, ""), f.lines)
}

var webInstance = regexp.MustCompile(`(?ms)^vrrp_instance WEB \{$.*?^\}\n`)

// adapt replaces the instance of a file with those of the layout.
func (l layout) adapt(file string) string {
	template := webInstance.FindString(file)
	var blocks, names string
	for i, in := range l.instances {
		name := []string{"WEB", "INNER"}[i]
		names += name + "\n"
		blocks += strings.NewReplacer("WEB", name, "interface eth0", "interface "+in.device,
			"virtual_router_id 52", fmt.Sprint("virtual_router_id ", 52+i),
			"{ "+usualVIP+" }", "{\n"+in.address+"\n}\n"+in.lines).Replace(template)
	}
	if len(l.instances) > 1 {
		blocks += "vrrp_sync_group BOTH {\ngroup {\n" + names + "}\nsync_group_tracking_weight\n}\n"
	}
	return strings.Replace(file, template, blocks, 1)
}
