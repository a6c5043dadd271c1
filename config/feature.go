package config

import "strings"

// feature is something that a keyword, a value or a block asks the daemon to do.
type feature struct {
	name  string
	done  bool     // the daemon carries it out: this is the switch
	level Severity // of the finding as long as it does not; Error when running the file without would mislead
	why   string   // what happens instead, completes "X is not supported yet: ..."; also shown in docs/keywords.md and editors
	once  bool     // said once per file, however often it is asked for
	never bool     // it will not be carried out: quorate is built differently, why says how
	// instead is what to write until it is carried out. It must not cost service: deleting a check
	// would leave a dead server in place.
	instead string
}

const (
	checkTCP  = "write a TCP_CHECK in its place, which notices a server that does not answer"
	stayThere = "keep this service on keepalived until the feature is supported"
)

// features is the one table of what the daemon carries out. A release that learns one of
// them sets done, and every finding about it, the status in docs/keywords.md and the
// tests follow. The names are those of the last column of values.tsv.
//
// As long as a feature is not done, every use is a finding: "not-supported-yet", an Error, when
// running the file without it would mislead; "no-effect-yet", a Warning, otherwise; "no-effect"
// when it will never be done, with the reason. Whoever sets done regenerates docs/keywords.md and
// the golden files:
//
//	go test ./config -rewrite
var features = []*feature{
	{name: "yes", done: true},

	// Elections.
	{name: "sync-group", done: true, level: Error, why: "the members of the sync group would change " +
		"state one by one"},
	{name: "unicast", done: true, level: Error, why: "adverts would be sent by multicast"},
	{name: "source-address", done: true, level: Error, why: "adverts would come from the first address of the interface"},
	{name: "mcast-group", done: true, level: Error, why: "adverts would be sent to 224.0.0.18 or ff02::12"},
	{name: "ipv6", done: true, level: Error, why: "the address would be left out"},
	{name: "ipvlan", done: true, level: Error, why: "the addresses would be put on the interface itself"},
	{name: "vmac", done: true, level: Error, why: "the VIP would use the MAC address of the interface " +
		"instead of the virtual MAC address"},
	{name: "auth-ah", done: true, level: Error, why: "adverts would be sent without it, and other routers would discard them"},
	{name: "auth-hmac", done: true, level: Error,
		why: "adverts would be sent without it, and other routers would discard them"},
	{name: "strict", done: true, level: Error, why: "the rules of the RFC would not be enforced"},
	{name: "checksum-v2", done: true, level: Error, why: "routers that use this checksum would discard the adverts"},
	{name: "startup-delay", done: true, level: Error, why: "the election would begin at once"},
	{name: "dont-track-primary", done: true, level: Error, why: "the instance would be in fault while its interface is down"},
	{name: "weighted-links", done: true, level: Error, why: "the priority would not change when the " +
		"interface goes down"},
	{name: "track-file", done: true, level: Error, why: "nothing would follow the file"},
	{name: "track-process", done: true, level: Error, why: "nothing would follow the process"},
	{name: "bfd", done: true, level: Error, why: "no BFD session would be run", instead: "track the " +
		"neighbour with a vrrp_script that probes it"},
	{name: "readable-script", done: true, level: Error, why: "whether the file can be read would not be tested"},
	{name: "no-vip", done: true, level: Error, why: "an instance needs an address"},
	{name: "no-accept", done: true, level: Error, why: "the owner of the address would accept packets for it"},
	{name: "promote", done: true, level: Error, why: "removing a VIP might also remove other addresses of " +
		"the same subnet"},
	{name: "owner-ignore", done: true, level: Warning, why: "an owner answers adverts of others"},
	{name: "timer-expired", level: Warning, never: true,
		why: "a director that stalls for longer than the backups wait always becomes BACKUP"},
	{name: "skip-check", done: true, level: Warning, why: "the address list of every advert is compared"},
	{name: "log-vrids", done: true, level: Warning, why: "adverts with another virtual_router_id are not logged"},
	{name: "link-delays", done: true, level: Warning, why: "a link counts as down as soon as the kernel says so"},
	{name: "link-polling", level: Warning, never: true, why: "link changes are reported by the kernel, so links are not polled"},
	{name: "dynamic-interfaces", done: true, level: Warning, why: "an interface must exist when the configuration is used"},

	// Addresses, routes and what is announced about them.
	{name: "routes", done: true, level: Error, why: "the routes would not move with the virtual IP address"},
	{name: "rules", done: true, level: Error, why: "the rules would not move with the virtual IP address"},
	{name: "static", done: true, level: Error, why: "it would not be configured"},
	{name: "route-encap", done: true, level: Error, why: "packets would be sent without the encapsulation"},
	{name: "track-group", done: true, level: Error, why: "no instance would go to fault when it is lost"},
	{name: "address-options", done: true, level: Warning, why: "the address is added without it"},
	{name: "garp-interval", done: true, level: Warning, why: "gratuitous ARPs are sent one right " +
		"after the other"},
	{name: "garp-extra", done: true, level: Warning, why: "addresses on other interfaces are not announced again and again"},
	{name: "firewall", done: true, level: Warning, why: "the table is called quorate"},
	{name: "iptables", level: Warning, never: true, why: "no_accept is implemented with nftables, in a separate table"},
	{name: "nft-ifindex", level: Warning, never: true, why: "the firewall rules match addresses only, not interfaces"},
	{name: "nft-ipvs", level: Warning, never: true, why: "no firewall mark is set for a virtual_server_group"},

	// Telling others.
	{name: "mail", done: true, level: Warning, once: true, why: "mail is not sent yet"},
	{name: "mail-services", done: true, level: Warning, once: true, why: "mail is sent about VRRP only"},
	{name: "lvs-fifo", done: true, level: Error, why: "a program that reads the pipe would wait for ever",
		instead: "read the events from clusterd's API, as clusterctl events does"},
	{name: "notify-fifo", done: true, level: Error, why: "a program that reads the pipe would wait for ever"},
	{name: "priority-notes", done: true, level: Warning, why: "changes of the priority are not reported"},
	{name: "notify-more", done: true, level: Error, why: "the command would never run"},
	{name: "daemon-scripts", done: true, level: Error, why: "the command would never run"},
	{name: "snmp", done: true, level: Warning, why: "there is no SNMP agent"},
	{name: "snmp-rfc", level: Warning, why: "only KEEPALIVED-MIB is served; use enable_snmp_vrrp"},
	{name: "snmp-age", level: Warning, never: true, why: "SNMP data about services is at most 5 seconds old"},
	{name: "snmp-name", level: Warning, why: "SNMP reports the address, without a name"},
	{name: "dbus", level: Warning, never: true, why: "there is no D-Bus interface; use clusterd's API"},

	// Services.
	{name: "vs-fwmark", done: true, level: Error, why: "packets with the mark would not be load-balanced",
		instead: "write a virtual_server IP PORT for each address"},
	{name: "vs-group", done: true, level: Error, why: "nobody would answer for the addresses of the group",
		instead: "write a virtual_server IP PORT for each address of the group"},
	{name: "vs-anyport", done: true, level: Error, why: "a service on every port (port 0) would accept " +
		"connections on none of the ports",
		instead: "write a virtual_server IP PORT for each port that is used"},
	{name: "vs-ops", done: true, level: Error, why: "every packet would not be scheduled on its own", instead: stayThere},
	{name: "sched-flags", done: true, level: Error, why: "the scheduler would run without it", instead: stayThere},
	{name: "persistence-engine", done: true, level: Error, why: "clients would be told apart by address only", instead: stayThere},
	{name: "tunnel", done: true, level: Error, why: "packets would be sent as plain IP in IP",
		instead: "configure the real servers to accept plain IP in IP, then write TUN without options"},
	{name: "thresholds", done: true, level: Error, why: "the number of connections would not be limited", instead: stayThere},
	{name: "sorry-server", done: true, level: Error, why: "nobody would answer when all real servers are down", instead: stayThere},
	{name: "quorum", done: true, level: Warning, why: "without sorry_server or quorum_up/quorum_down " +
		"scripts, losing service quorum does not affect traffic"},
	{name: "quorum-scripts", done: true, level: Error, why: "the command would never run", instead: stayThere},
	{name: "omega", done: true, level: Warning, why: "no commands run when the daemon stops"},
	{name: "rs-notify", done: true, level: Error, why: "the command would never run", instead: stayThere},
	{name: "ha-suspend", done: true, level: Error, why: "the real servers would be checked on every director", instead: stayThere},
	{name: "lvs-timeouts", done: true, level: Error, why: "the kernel's own timeouts would be used",
		instead: "set them when the host starts: ipvsadm --set TCP TCPFIN UDP"},
	{name: "lvs-flush", level: Warning, never: true, why: "the IPVS table is reconciled with the file whenever a configuration is applied"},
	{name: "lvs-sync", done: true, level: Error, why: "connections would not be handed over by the kernel's multicast", instead: stayThere},

	// Health checks.
	{name: "check-http", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-ssl", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-smtp", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-dns", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-misc", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-udp", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-ping", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-file", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-bfd", done: true, level: Error, why: "the server would be in service without being checked", instead: checkTCP},
	{name: "check-bind", done: true, level: Error, why: "the check would go out as the kernel chooses",
		instead: "remove the option if the real server answers checks from any source; they are then " +
			"routed as the kernel chooses"},
	{name: "log-failures", done: true, level: Warning, why: "only changes of state are logged"},

	// The machinery around it.
	{name: "net-namespace", done: true, level: Error, why: "clusterd would change the host's own " +
		"network namespace"},
	{name: "supplementary-groups", level: Warning, why: "only the primary group is set"},
	{name: "scheduling", level: Warning, never: true, why: "BFD does not run in a separate process"},
	{name: "auto-priority", level: Warning, never: true,
		why: "a worker keeps its configured priority (vrrp_rt_priority); scheduling delays are logged and shown by status"},
	{name: "igmp", done: true, level: Warning, why: "reports of multicast membership are sent"},
	{name: "process-names", level: Warning, never: true,
		why: "the process names are fixed: 'clusterd', 'clusterd: vrrp', 'clusterd: checker' and 'clusterd: cluster'"},
	{name: "run-dir", level: Warning, never: true,
		why: "to run a second clusterd on one host, give it a separate directory with --run-dir"},
	{name: "stop-time", level: Warning, never: true, why: "workers always have 5 seconds to stop"},
	{name: "symlink-paths", level: Warning, never: true, why: "a script runs by the path as written; security checks apply to the link's target"},
	{name: "dump-files", level: Warning, never: true,
		why: "SIGUSR1, SIGUSR2 and SIGRTMIN+2 write to TMPDIR, with the file names and formats of keepalived 2.2.7"},
	{name: "umask", done: true, level: Warning, why: "scripts would create files with other permissions"},
	{name: "checked-first", level: Warning, never: true,
		why: "every reload and push is validated; if it has errors, the old configuration keeps running"},
	{name: "no-copies", level: Warning, never: true, why: "no temporary copy of the file is made; pushed files are kept in the cluster's history"},
	{name: "iproute-dirs", level: Warning, never: true, why: "names are always looked up in /etc/iproute2, /usr/share/iproute2 and /usr/lib/iproute2"},
	{name: "debug", level: Warning, never: true, why: "keepalived ignores this keyword too; for debug logs, run clusterd -D"},
	{name: "buffers", level: Warning, never: true, why: "clusterd sizes its buffers automatically"},
	{name: "reload-time", level: Warning, never: true, why: "a configuration takes effect when it is pushed"},
	{name: "other-design", level: Warning, never: true, why: "the setting does not apply to clusterd's design"},
}

func featureNamed(name string) *feature {
	for _, f := range features {
		if f.name == name {
			return f
		}
	}
	return nil
}

// need reports that kw asks for a feature which is not carried out.
func (c *ctx) need(name string, at Pos, kw, hint string) {
	c.lacking(featureNamed(name), at, kw, hint)
}

func (c *ctx) lacking(f *feature, at Pos, kw, hint string) {
	if c.lacks {
		return
	}
	if f != nil && f.once {
		c.marks++
		if c.facts.told == nil {
			c.facts.told = map[*feature]bool{}
		}
		if c.facts.told[f] {
			return
		}
		c.facts.told[f] = true
	}
	if f != nil && f.instead != "" {
		hint = strings.TrimSuffix(f.instead+"; "+hint, "; ")
	}
	switch {
	case f == nil || f.done:
	case f.never:
		c.add(Diagnostic{Severity: f.level, Code: "no-effect", Pos: at, Keyword: kw, Message: kw +
			" has no effect in quorate: " + f.why, Hint: hint})
	case f.level == Error:
		c.add(Diagnostic{Severity: Error, Code: "not-supported-yet", Pos: at, Keyword: kw, Message: kw +
			" is not supported yet: " + f.why, Hint: hint})
	default:
		c.add(Diagnostic{Severity: f.level, Code: "no-effect-yet", Pos: at, Keyword: kw, Message: kw +
			" is accepted, but has no effect yet: " + f.why, Hint: hint})
	}
}
