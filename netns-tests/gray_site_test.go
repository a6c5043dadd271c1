package netnstests

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorate/internal/harness/testenv"
)

// graySite is a lab for faults that leave a director alive:
//
//	client ---- gw ---- switch ---- directors (with nginx, or with LVS-NAT to rs1 on a second switch)
type graySite struct {
	*twoArmed
	directors    []string
	lvs          bool
	host         ordinaryHost
	alerts       *inbox
	stopFetching func()
}

// grayPage is larger than a packet.
var grayPage = strings.Repeat("x", 3000)

const grayInstance = `vrrp_instance %s {
    interface %s
    virtual_router_id %d
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress {
        %s
    }
}
`

const grayLVS = `vrrp_sync_group G {
    group {
        VI_1
        INSIDE
    }
}
virtual_server 192.168.2.240 80 {
    protocol TCP
    lb_algo rr
    lb_kind NAT
    real_server 10.0.0.221 80 {
        TCP_CHECK {
        }
    }
}
`

// fastOpenForAll enables TCP Fast Open for clients that ask for it, and for all listeners.
const fastOpenForAll = "echo $((0x403)) >/proc/sys/net/ipv4/tcp_fastopen"

// healOn is what a site without LVS needs.
const healOn = " heal on\n vip_probe 192.168.2.240 80\n"

// newGraySite builds the lab and starts no director.
func newGraySite(w *world, lvs bool, directors ...string) *graySite {
	s := &graySite{twoArmed: &twoArmed{farm: &farm{world: w}}, directors: directors, lvs: lvs}
	s.check(s.stop()) // a capture of many minutes would fill the memory
	s.stop = nil
	for _, h := range append([]string{"gw"}, directors...) {
		_, err := s.lab.AddHost(h, addresses[h]+"/24")
		s.check(err)
	}
	client, err := s.lab.AddHost("client", "203.0.113.10/24")
	s.check(err)
	s.check(client.PlugInto(s.lab.Host("gw")))
	s.sh("gw", "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 >conf/all/send_redirects; echo 0 >conf/eth0/send_redirects; "+
		"ip link set client up; ip address add 203.0.113.1/24 dev client")
	s.sh("client", "ip route add default via 203.0.113.1")
	s.conf = fmt.Sprintf(grayInstance, "VI_1", "eth0", 51, vip)
	for _, d := range directors {
		s.sh(d, "ip route add default via 192.168.2.1; ip link set eth0 gso_max_segs 1") // packets as on a wire
		s.sh(d, fastOpenForAll)
	}
	if lvs {
		s.addFarm()
		return s
	}
	testenv.Need(w, "nginx", "nft")
	nginx, _ := testenv.Find("nginx")
	conf := strings.NewReplacer("access_log off;", "access_log off; limit_req_zone all zone=slow:1m rate=20r/m;",
		"listen 80;", "listen 80; location /slow { limit_req zone=slow burst=1000; }").
		Replace(fmt.Sprintf(nginxConf, grayPage))
	for _, d := range directors {
		dir := filepath.Join(s.dir, d+"-nginx")
		s.check(os.MkdirAll(dir, 0o755))
		s.start(d, nginx, "-p", dir, "-c", s.write(d+"-nginx/nginx.conf", conf), "-e", "stderr")
	}
	return s
}

func (s *graySite) addFarm() {
	s.conf += fmt.Sprintf(grayInstance, "INSIDE", "eth1", 52, "10.0.0.1/24") + grayLVS
	_, err := s.lab.AddHost("rs1", addresses["rs1"]+"/24")
	s.check(err)
	s.inSwitch("ip link add inner type bridge; ip link set inner up")
	for _, h := range append([]string{"rs1"}, s.directors...) {
		s.plugInner(h)
	}
	s.sh("rs1", "ip link set eth0 down; ip link set eth1 gso_max_segs 1; ip route add default via 10.0.0.1; "+
		fastOpenForAll)
	ln, err := s.lab.Host("rs1").Listen("tcp", ":80")
	s.check(err)
	server := &http.Server{ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				time.Sleep(3 * time.Second)
			}
			_, _ = io.WriteString(w, grayPage)
		})}
	go func() { _ = server.Serve(ln) }()
	s.Cleanup(func() { _ = server.Close() })
}

// startHealing forms the cluster, with more lines in its cluster block. It returns once each check has passed, because
// a finding needs an earlier success.
func (s *graySite) startHealing(lines string) {
	s.formServing(s.write("gray.conf", s.conf+"cluster {\n"+lines+"}\n"), s.directors...)
	s.servedWithin(30*time.Second, time.Now())
	s.eventually(45*time.Second, "each backup has probed the VIP", func() string {
		if out := s.tryCtl("d1", "status", "-o", "json").out; strings.Count(out, `"result": "passed"`) < len(s.directors)-1 {
			time.Sleep(time.Second)
			return out
		}
		return ""
	})
	time.Sleep(3 * time.Second)
}

// fetch gets the page as the remote client, without time for a repeated SYN.
func (s *graySite) fetch() error { return s.fetchWithin(s.ctx, 900*time.Millisecond) }

func (s *graySite) fetchWithin(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+vip.String(), nil)
	s.check(err)
	transport := &http.Transport{DialContext: s.lab.Host("client").DialContext, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if body, err := io.ReadAll(resp.Body); err != nil || string(body) != grayPage {
		return errors.Join(errors.New("incomplete page"), err)
	}
	return nil
}

// servedAt returns the start of the first 15 requests in a row that are served, unless that is later than end.
func (s *graySite) servedAt(end time.Time) (first time.Time, served bool) {
	for good := 0; good < 15; time.Sleep(100 * time.Millisecond) {
		if good == 0 {
			if first = time.Now(); first.After(end) {
				return first, false
			}
		}
		if good++; s.fetch() != nil {
			good = 0
		}
	}
	return first, true
}

// servedWithin returns how long the client has failed since an instant. Only a soak has the machine to itself.
func (s *graySite) servedWithin(limit time.Duration, since time.Time) time.Duration {
	s.Helper()
	if !testenv.Soak() {
		limit *= patience
	}
	at, served := s.servedAt(since.Add(limit))
	if !served {
		s.Fatalf("the client is not served within %v: %v\n%v", limit, s.fetch(), s.tryCtl("d2", "status"))
	}
	return at.Sub(since).Round(100 * time.Millisecond)
}

// staysServed sends requests for a while, and fails if they stop being served.
func (s *graySite) staysServed(d time.Duration) {
	s.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		s.servedWithin(2*time.Second, time.Now())
	}
}

// takeovers counts how often any director has become the owner.
func (s *graySite) takeovers() (n int) {
	for _, d := range s.directors {
		n += strings.Count(s.logOf(d), "(VI_1) Entering MASTER STATE")
	}
	return n
}

// grayFault is something that fails a director's clients, and lets its adverts pass.
type grayFault struct {
	name   string
	limit  time.Duration // until clients are served again
	named  string        // in the status
	set    func(s *graySite, d string, on bool)
	hidden bool // only probes find it
}

func either(on bool, begin, end string) string { return map[bool]string{true: begin, false: end}[on] }

// onPort drops packets in both directions of a director's switch port. A guest has no nftables.
func (s *graySite) onPort(d string, on bool, match string) {
	s.inSwitch(either(on, fmt.Sprintf("nft 'table netdev %[1]s { chain in { type filter hook ingress device %[1]s priority 0; "+
		"%[2]s drop; }; chain out { type filter hook egress device %[1]s priority 0; %[2]s drop; }; }'", d, match),
		"nft delete table netdev "+d))
}

var (
	lostRoute = grayFault{name: "route", limit: 10 * time.Second, named: "the default route via 192.168.2.1 on eth0 is gone",
		set: func(s *graySite, d string, on bool) {
			s.sh(d, "ip route "+either(on, "del", "add")+" default via 192.168.2.1")
		}}
	silentGateway = grayFault{name: "gateway", limit: 10 * time.Second, named: "the gateway 192.168.2.1 on eth0 has stopped answering",
		set: func(s *graySite, d string, on bool) {
			s.sh(d, either(on, "ip neighbour replace 192.168.2.1 dev eth0 lladdr 02:00:00:00:00:99 nud permanent",
				"ip neighbour del 192.168.2.1 dev eth0"))
		}}
	wrongGateway = grayFault{name: "wrong-gateway", limit: 10 * time.Second, named: "the gateway 192.168.2.254 on eth0 cannot be resolved",
		set: func(s *graySite, d string, on bool) {
			s.sh(d, "ip route replace default via 192.168.2."+either(on, "254", "1"))
		}}
	wrongMTU = grayFault{name: "mtu", limit: 30 * time.Second, named: "packets of 1500 bytes no longer pass",
		set: func(s *graySite, d string, on bool) {
			s.inSwitch("ip link set " + d + " mtu " + either(on, "1400", "1500"))
		}}
	lossyPort = grayFault{name: "loss", limit: time.Minute, named: "many packets between eth0 and the gateway",
		set: func(s *graySite, d string, on bool) {
			if s.lvs {
				s.inSwitch("tc qdisc " + either(on, "add", "del") + " dev " + d + " root netem loss 30%")
				s.sh(d, "tc qdisc "+either(on, "add", "del")+" dev eth0 root netem loss 30%")
			} else {
				s.onPort(d, on, "numgen random mod 100 < 30")
			}
		}}
	closedPort = grayFault{name: "firewall", limit: 60 * time.Second, named: "the firewall drops client packets to tcp 192.168.2.240:80",
		set: func(s *graySite, d string, on bool) {
			if s.lvs {
				s.sh(d, "iptables-legacy "+either(on, "-A", "-D")+" INPUT -p tcp --dport 80 -j DROP")
			} else if on {
				s.dropPort(d, "80")
			} else {
				s.sh(d, "nft delete table inet block")
			}
		}}
	noForwarding = grayFault{name: "forwarding", limit: 60 * time.Second, named: "net.ipv4.ip_forward",
		set: func(s *graySite, d string, on bool) {
			s.sh(d, "echo "+either(on, "0", "1")+" >/proc/sys/net/ipv4/ip_forward")
		}}
	// A probe, the backup's next check with the default delay_loop, and one more probe.
	cutFromServers = grayFault{name: "servers", limit: 135 * time.Second, named: portACL.named, hidden: true,
		set: func(s *graySite, d string, on bool) {
			s.inSwitch("for port in in-rs1 in-" + d + "; do bridge link set dev $port isolated " + either(on, "on", "off") + "; done")
		}}
	portACL = grayFault{name: "acl", limit: 60 * time.Second, named: "test connections to 192.168.2.240:80 failed", hidden: true,
		set: func(s *graySite, d string, on bool) { s.onPort(d, on, "tcp dport 80") }}
)
