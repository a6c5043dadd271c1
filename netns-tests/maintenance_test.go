package netnstests

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
)

// A reverseProxy is a program on each director, with the settings and the step that the manual gives for
// maintenance.
type reverseProxy struct {
	name string
	// conf and command have the placeholders DIRECTOR, APPLICATION and FILE.
	conf, command string
	// reload is the signal that the administrator sends to the main process while drain waits, or 0.
	reload syscall.Signal
}

var (
	// keepalive_time ends a busy connection with "Connection: close". A reload would close it between two
	// requests, while the client may be sending the next one.
	nginxProxy = reverseProxy{name: "nginx", command: "-p . -e stderr -c FILE", conf: `daemon off;
user root;
pid FILE.pid;
events {}
http {
    access_log off;
    client_body_temp_path tmp;
    proxy_temp_path tmp;
    fastcgi_temp_path tmp;
    uwsgi_temp_path tmp;
    scgi_temp_path tmp;
    keepalive_time 3s;
    map $http_upgrade $connection_upgrade { default upgrade; "" ""; }
    upstream application { server APPLICATION; keepalive 64; }
    server {
        listen 80;
        location / {
            proxy_pass http://application;
            proxy_http_version 1.1;
            proxy_set_header Upgrade $http_upgrade;
            proxy_set_header Connection $connection_upgrade;
            proxy_set_header Director DIRECTOR;
        }
    }
}
`}
	// "systemctl reload haproxy" sends SIGUSR2. With idle-close-on-response, the old worker then ends each
	// connection with "Connection: close".
	haProxy = reverseProxy{name: "haproxy", command: "-W -db -f FILE", reload: syscall.SIGUSR2, conf: `global
    maxconn 1000
defaults
    mode http
    option idle-close-on-response
    timeout connect 5s
    timeout client 50s
    timeout server 50s
listen web
    bind :80
    http-request set-header Director DIRECTOR
    server application APPLICATION
`}
)

// maintenanceSite is a pair of reverse proxies with examples/nginx.conf:
//
//	client ---- gw (stateful) ---- switch ---- d1, d2, and rs1 with the application
type maintenanceSite struct {
	drainingSite
	proxy    reverseProxy
	firewall *manualFirewall // on both directors, or nil
	test     *testing.T
	proxyPID map[string]int

	rounds, wrkConnections int
	longTime               time.Duration // of a download and of a WebSocket
	long                   []*longClients
}

func newMaintenanceSite(t *testing.T, proxy reverseProxy, firewall *manualFirewall) *maintenanceSite {
	testenv.Need(t, proxy.name, "wrk")
	s := &maintenanceSite{drainingSite: newDrainingSite(t, waitingConf{}), proxy: proxy, firewall: firewall,
		test: t, proxyPID: map[string]int{}, rounds: 1, wrkConnections: 4, longTime: 3 * time.Second}
	if testenv.Soak() {
		s.rounds, s.wrkConnections, s.longTime = testenv.SoakSize(1, 5), 32, 6*time.Second
	}
	s.nft("gw", fmt.Sprintf(dropsInvalid, ""))
	s.serveApplication()
	for _, d := range pair {
		s.startServices(d)
	}
	return s
}

// keepsTracking keeps connection tracking on during "ufw reload". Otherwise its entries miss packets, and ufw
// afterwards drops some busy connections to the application as invalid. That also happens without a VRRP
// daemon.
const keepsTracking = `table inet tracking {
	chain input { type filter hook input priority 10; ct state new counter; }
}`

// startServices starts what precedes the VRRP daemon at boot.
func (s *maintenanceSite) startServices(d string) {
	if s.firewall != nil {
		s.firewall.startClosed(&graySite{twoArmed: &twoArmed{farm: &farm{world: s.world}}}, d)
		s.sh(d, "set -e\n"+s.firewall.commands(s.test))
		if s.firewall.name == "ufw" {
			s.nft(d, keepsTracking)
		}
	}
	file := d + "-proxy.conf"
	fill := strings.NewReplacer("DIRECTOR", d, "FILE", filepath.Join(s.dir, file),
		"APPLICATION", fmt.Sprint(addresses["rs1"], ":", applicationPort))
	s.write(file, fill.Replace(s.proxy.conf))
	path, _ := testenv.Find(s.proxy.name)
	s.proxyPID[d] = s.start(d, path, strings.Fields(fill.Replace(s.proxy.command))...).Process.Pid
	s.eventually(10*time.Second, s.proxy.name+" listens on "+d, func() string {
		return either(s.run(d, "ss -Hltn sport 80") != "", "", "not yet")
	})
}

// reboot is harsher than a real one, because no program gets the time to finish anything.
func (s *maintenanceSite) reboot(d string) {
	s.powerOff(d)
	s.boot(d)
	s.startServices(d)
}

// servedBy waits until one of some directors answers a new client, and returns it.
func (s *maintenanceSite) servedBy(directors ...string) (d string) {
	s.Helper()
	s.eventually(10*time.Second, fmt.Sprint("one of ", directors, " serves"), func() string {
		d = s.serving()
		return either(slices.Contains(directors, d), "", "the answer is "+d)
	})
	return d
}

func partnerOf(d string) string { return either(d == "d1", "d2", "d1") }

// underLoad maintains each director in turn, while it has the VIP. It returns the number of failed requests.
func (s *maintenanceSite) underLoad(maintain func(d string)) (failed int) {
	d := s.servedBy(pair...)
	stopKeepAlive := s.startWrk("wrk with keep-alive")
	stopClose := s.startWrk("wrk with Connection: close", "--header", "Connection: close")
	s.long = []*longClients{s.startLong("downloads", slowDownload), s.startLong("WebSockets", echoSession)}
	time.Sleep(s.longTime / 2)
	for range s.rounds * len(pair) {
		s.servedBy(d)
		maintain(d)
		d = partnerOf(d)
	}
	for _, l := range s.long {
		l.stopped.Store(true)
	}
	tallies := []tally{s.long[0].stop(), s.long[1].stop(), s.hanging(), stopKeepAlive(), stopClose()}
	for _, t := range tallies {
		s.Logf("%s: %d served, %d failed. %s", t.kind, t.served, t.failed, t.detail)
		failed += t.failed
	}
	if slices.ContainsFunc(tallies[3:], func(t tally) bool { return t.served == 0 }) {
		s.Error("wrk reports no request")
	}
	return failed
}

// drainAndReboot is the manual's procedure.
func (s *maintenanceSite) drainAndReboot(d string) {
	began, drain := time.Now(), s.drain(d)
	s.servedBy(partnerOf(d))
	moved := time.Now()
	if s.firewall != nil {
		s.reloadFirewalls(d, drain)
	}
	if s.proxy.reload != 0 {
		s.signal(s.proxy.reload, s.proxyPID[d])
	}
	s.returns(drain)
	s.Logf("the drain of %s took %v", d, time.Since(began).Round(100*time.Millisecond))
	s.reboot(d)
	s.startDaemon(d)
	s.ready(d, pair...)
	s.ctl(d, "undrain", d)
	s.comesToPrint(15*time.Second, d, "status", "HEALTHY")
	for _, l := range s.long {
		if !l.servedSince(d, moved) {
			s.Errorf("%s has finished none of the %s after the move", d, l.kind)
		}
	}
}

// reloadFirewalls reloads both during a drain.
func (s *maintenanceSite) reloadFirewalls(d string, drain <-chan result) {
	for _, host := range []string{partnerOf(d), d} {
		s.sh(host, promptly+s.firewall.reload)
	}
	s.stillWaits(drain)
}

func (s *maintenanceSite) losesNothing() {
	s.formCluster()
	s.ctl("d1", "push", s.example("nginx.conf"), "--watch", "0")
	s.comesToPrint(15*time.Second, "d2", "status", "HEALTHY")
	if failed := s.underLoad(s.drainAndReboot); failed > 0 {
		s.Errorf("%d requests have failed", failed)
	}
}

// losesUnderKeepalived follows keepalived's usual procedure.
func (s *maintenanceSite) losesUnderKeepalived() {
	example := config.Files{"k": string(readFile(s, "../examples/nginx.conf"))}
	text, scripts, found := config.ForKeepalived("k", example, config.Options{}, s.dir)
	if found.HasErrors() {
		s.Fatal(found)
	}
	for path, script := range scripts {
		s.check(os.WriteFile(path, []byte(script), 0o755))
	}
	start := func(d string) { s.keepalived(d, s.write(d+".conf", text)) }
	s.startServing(vip, start, pair...)
	time.Sleep(time.Second) // until the backup's check has passed
	failed := s.underLoad(func(d string) {
		s.end(d, "keepalived", termSignal)
		s.servedBy(partnerOf(d))
		s.reboot(d)
		start(d)
		time.Sleep(s.longTime + clientTimeout) // until the clients have recovered
	})
	if failed == 0 {
		s.Error("no request has failed under keepalived, so these clients prove nothing")
	}
}

// With the manual's procedure, a drain, a reboot and an undrain of each director fail no request. With
// keepalived's procedure, the same clients have failures.
func TestMaintenance(t *testing.T) {
	t.Parallel()
	for _, proxy := range []reverseProxy{nginxProxy, haProxy} {
		t.Run(proxy.name, func(t *testing.T) { newMaintenanceSite(t, proxy, nil).losesNothing() })
		t.Run(proxy.name+"-keepalived", func(t *testing.T) {
			testenv.Need(t, "keepalived", "curl")
			newMaintenanceSite(t, proxy, nil).losesUnderKeepalived()
		})
	}
}

// The same holds behind a real firewall that is reloaded on both directors during each drain. The proxy is
// HAProxy, whose drain lasts until it is reloaded.
func TestMaintenanceBehindFirewall(t *testing.T) {
	t.Parallel()
	testenv.NeedRoot(t)
	for _, f := range manualFirewalls[:2] {
		t.Run(f.name, func(t *testing.T) { newMaintenanceSite(t, haProxy, &f).losesNothing() })
	}
}
