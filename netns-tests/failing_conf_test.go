package netnstests

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"

	"quorate/internal/harness/lab"
)

// failingServers are the real servers of every failingService. The sorry server rs4 never fails.
var failingServers = []string{"rs1", "rs2", "rs3"}

// failingChecks has a block for each kind of check. SERVER is the real server's name.
var failingChecks = []string{
	"TCP_CHECK {\nconnect_port 80\n}",
	"HTTP_GET {\nconnect_port 80\nurl {\npath /\n}\n}",
	"MISC_CHECK {\nmisc_path \"/usr/bin/test ! -e DIR/SERVER.failed\"\nmisc_timeout 10\n}",
	"UDP_CHECK {\nconnect_port 80\npayload 01\nrequire_reply\n}",
	"SSL_GET {\nconnect_port 443\nurl {\npath /\n}\n}",
	"SMTP_CHECK {\nconnect_port 25\n}",
	"DNS_CHECK {\nconnect_port 53\nname example.com\n}",
	"PING_CHECK {\n}",
	"FILE_CHECK {\ntrack_file SERVER\nweight 0\n}",
}

// A failingService is a generated virtual server with direct routing.
type failingService struct {
	port      uint16
	protocol  lab.Protocol
	scheduler string
	marked    bool // its port is also its firewall mark
	settings  string
	check     string
}

const persistent = "persistence_timeout 300\n"

// failingServices has each kind of check and each scheduler at least once. The rest is drawn.
func failingServices(r *rand.Rand) []failingService {
	schedulers := []string{"rr", "wrr", "lc", "wlc", "sh", "mh", "dh"}
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	var list []failingService
	for k, at := range r.Perm(len(failingChecks) + 3) {
		sorry := []string{"", "rs4", "rs1"}[k%3]
		s := failingService{port: uint16(1000 + k), protocol: lab.Protocol(pick("tcp", "tcp", "udp")),
			scheduler: schedulers[k%len(schedulers)], marked: r.IntN(3) == 0, check: failingChecks[at%len(failingChecks)],
			settings: pick("", "", persistent) + pick("", "quorum 4\n", "quorum 6\n") +
				pick("", "", "", "inhibit_on_failure\n")}
		if k%6 == 0 && !strings.Contains(s.settings, persistent) { // these have no sorry server to take their clients
			s.settings += persistent
		}
		if at == 1 { // a 503 must take a server with TCP connections out of the table
			s.protocol, s.settings = lab.TCP, strings.ReplaceAll(s.settings, "inhibit_on_failure\n", "")
		}
		if sorry != "" {
			s.settings += fmt.Sprintf("sorry_server %s %d\n", addresses[sorry], s.port)
		}
		list = append(list, s)
	}
	return list
}

// name is the service's name in the output of ipvsadm -L.
func (s failingService) name(vip netip.Addr) string {
	if s.marked {
		return fmt.Sprint("FWM ", s.port)
	}
	return fmt.Sprintf("%s %v:%d", strings.ToUpper(string(s.protocol)), vip, s.port)
}

func failingConf(services []failingService, vip netip.Addr, dir string, weights map[string]int) string {
	text := "global_defs {\nscript_user root\n}\n"
	for _, server := range failingServers {
		text += fmt.Sprintf("track_file %s {\nfile %s/%[1]s.number\n}\n", server, dir)
	}
	for _, s := range services {
		head := fmt.Sprint(vip, " ", s.port)
		if s.marked {
			head = fmt.Sprint("fwmark ", s.port)
		}
		text += fmt.Sprintf("virtual_server %s {\nprotocol %s\nlb_algo %s\nlb_kind DR\ndelay_loop 2\nconnect_timeout 2\n"+
			"retry 1\ndelay_before_retry 1\n%s", head, strings.ToUpper(string(s.protocol)), s.scheduler, s.settings)
		for _, server := range failingServers {
			text += fmt.Sprintf("real_server %s %d {\nweight %d\n%s\n}\n", addresses[server], s.port, weights[server],
				strings.NewReplacer("SERVER", server, "DIR", dir).Replace(s.check))
		}
		text += "}\n"
	}
	return text
}
