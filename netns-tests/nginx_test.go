package netnstests

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
)

// nginxConf answers with the name of its host.
const nginxConf = `daemon off;
user root;
pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path tmp;
    proxy_temp_path tmp;
    fastcgi_temp_path tmp;
    uwsgi_temp_path tmp;
    scgi_temp_path tmp;
    server {
        listen 80;
        location / { return 200 "%s"; }
    }
}
`

// nginxSite is a pair of directors that each run nginx.
type nginxSite struct {
	*world
	directors []string
	masters   map[string]int // the PID of each host's nginx
}

// newNginxSite runs a file as a cluster under the default script policy, or as a standalone pair. more
// names further directors.
func newNginxSite(t *testing.T, cluster bool, conf string, more ...string) *nginxSite {
	t.Helper()
	testenv.Need(t, "nginx")
	directors := append([]string{"d1", "d2"}, more...)
	s := &nginxSite{newWorld(t, append([]string{"client"}, directors...)...), directors, map[string]int{}}
	path := s.write("k.conf", conf)
	for _, d := range s.directors {
		s.startNginx(d)
		if !cluster {
			s.start(d, program(t, "clusterd"), "-n", "-l", "-D", "-f", path, "-i", d, "--run-dir", s.runDir(d))
		}
	}
	if cluster {
		s.formWith(lab.FormOptions{DefaultPolicy: true}, s.directors...)
		s.ctl("d1", "push", "--watch", "0", path)
		s.runs(1, s.directors...)
	}
	return s
}

func (s *nginxSite) startNginx(host string) {
	s.Helper()
	dir := filepath.Join(s.dir, host+"-nginx")
	s.check(os.MkdirAll(dir, 0o755))
	conf := s.write(host+"-nginx/nginx.conf", fmt.Sprintf(nginxConf, host))
	nginx, _ := testenv.Find("nginx")
	s.start(host, nginx, "-p", dir, "-c", conf, "-e", "stderr")
	s.served(addresses[host], host)
	s.masters[host] = s.nginx(host, "master")[0]
}

// nginx returns the PIDs of a host's nginx processes whose title starts with role.
func (s *nginxSite) nginx(host, role string) (pids []int) {
	s.Helper()
	list, err := s.lab.Host(host).Processes()
	s.check(err)
	for _, p := range list {
		if strings.HasPrefix(p.Args[0], "nginx: "+role) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

func (s *nginxSite) signal(sig syscall.Signal, pids ...int) {
	s.Helper()
	for _, pid := range pids {
		s.check(syscall.Kill(pid, sig))
	}
}

// served waits until the client gets the page of one of the hosts' nginx from an address. The requests overlap,
// because the timeout of a lost one would add to a measurement.
func (s *nginxSite) served(address string, by ...string) {
	s.Helper()
	type answer struct {
		page string
		err  error
	}
	ctx, cancel := context.WithTimeout(s.ctx, 15*time.Second*patience)
	defer cancel()
	answers, pace := make(chan answer), time.NewTicker(10*time.Millisecond)
	defer pace.Stop()
	request := func() {
		page, err := s.page(ctx, address)
		select {
		case answers <- answer{page, err}:
		case <-ctx.Done():
		}
	}
	go request()
	for last := (answer{}); ; {
		select {
		case <-pace.C:
			go request()
		case last = <-answers:
			if slices.Contains(by, last.page) {
				return
			}
		case <-ctx.Done():
			s.Fatalf("%s does not serve %s: %q, %v", by, address, last.page, last.err)
		}
	}
}

// page returns the body that the client gets from an address within 200 ms.
func (s *nginxSite) page(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	c, err := s.lab.Host("client").DialContext(ctx, "tcp", address+":80")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	if _, err := io.WriteString(c, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		return "", err
	}
	response, err := io.ReadAll(c)
	_, body, _ := strings.Cut(string(response), "\r\n\r\n")
	return body, err
}

// settled waits until both directors can serve, and returns the owner and a backup.
func (s *nginxSite) settled() (owner, backup string) {
	s.Helper()
	s.eventually(15*time.Second, "both checks pass", func() string {
		for _, d := range s.directors {
			if log := s.logOf(d); strings.LastIndex(log, "script.up") <= strings.LastIndex(log, "script.down") {
				return "not on " + d
			}
		}
		return ""
	})
	owner = s.owned(15*time.Second, "", vip, s.directors...)
	s.checkpointed(owner)
	s.served(vip.String(), owner)
	return owner, s.directors[(slices.Index(s.directors, owner)+1)%len(s.directors)]
}

// harmless runs a step, and watches until the owner has sent two more adverts for each instance. Nobody else may
// advertise, and no priority may change.
func (s *nginxSite) harmless(what, owner string, step func()) {
	s.Helper()
	before, _ := s.traffic()
	priorities := map[int]int{}
	for _, a := range before {
		priorities[a.vrid] = a.priority
	}
	step()
	end := time.Now()
	s.eventually(15*time.Second, "adverts after "+what, func() string {
		adverts, _ := s.traffic()
		later := 0
		for _, a := range adverts[len(before):] {
			if a.mac != s.mac(owner) || a.priority != priorities[a.vrid] {
				s.Fatalf("%s: %s advertised priority %d for VRID %d, which %s held with %d", what, a.mac,
					a.priority, a.vrid, owner, priorities[a.vrid])
			}
			if a.at.After(end) {
				later++
			}
		}
		if later < 2*len(priorities) {
			s.steady(100*time.Millisecond, owner, vip, s.directors...)
			return "too few"
		}
		return ""
	})
	s.served(vip.String(), owner)
}

// childFaults counts the page faults of a process's ended children. Each child that it starts adds some.
func (s *nginxSite) childFaults(pid int) string {
	s.Helper()
	_, stat, _ := strings.Cut(string(readFile(s, fmt.Sprintf("/proc/%d/stat", pid))), ") ")
	return strings.Fields(stat)[8] // cminflt in proc_pid_stat(5)
}

func forClusterAndStandalone(t *testing.T, test func(t *testing.T, cluster bool)) {
	t.Parallel()
	for name, cluster := range map[string]bool{"cluster": true, "standalone": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, cluster)
		})
	}
}

// With examples/nginx.conf, the VIP leaves a dead or hung nginx, and stays with one that reloads or stalls.
func TestNginx(t *testing.T) {
	forClusterAndStandalone(t, func(t *testing.T, cluster bool) {
		s := newNginxSite(t, cluster, string(readFile(t, "../examples/nginx.conf")))
		explains := func(host, reason string) {
			t.Helper()
			for _, command := range []string{"status", "why"} {
				s.eventually(15*time.Second, command+" has the reason", func() string {
					r := s.tryCtl(host, command)
					if !cluster && strings.Contains(r.out, "no director has taken over") {
						t.Fatalf("%s claims what a standalone director cannot know: %v", command, r)
					}
					said := regexp.MustCompile(`HTTP_GET 127\.0\.0\.1:80: GET /%: ` + reason)
					if !said.MatchString(strings.Join(strings.Fields(r.out), " ")) {
						time.Sleep(200 * time.Millisecond) // each attempt starts a process
						return r.String()
					}
					return ""
				})
			}
		}
		for range 2 { // in both directions
			testenv.Measure(t, 200*time.Millisecond, func() error {
				owner, backup := s.settled()
				workers := s.nginx(owner, "worker")
				start := time.Now()
				s.signal(killSignal, append([]int{s.masters[owner]}, workers...)...)
				s.served(vip.String(), backup)
				took := time.Since(start)
				t.Logf("%s served the client %v after nginx was killed on %s", backup, took, owner)
				explains(owner, "connection (refused|reset)") // reset if the kill meets a request
				s.startNginx(owner)
				if took > time.Second {
					return fmt.Errorf("the client was served again after %v, want at most 1 s", took)
				}
				return nil
			})
		}

		owner, backup := s.settled()
		s.comesToPrint(5*time.Second, owner, "status", either(cluster, "!", "")+"drain_connections has no effect")
		worker := s.worker(owner, "vrrp", nil)
		faults := s.childFaults(worker)
		s.harmless("reloads and a stall of nginx", owner, func() {
			for range 3 {
				old := s.nginx(owner, "worker")
				s.signal(syscall.SIGHUP, s.masters[owner])
				s.eventually(10*time.Second, "nginx replaces its worker", func() string {
					if now := s.nginx(owner, "worker"); len(now) != 1 || slices.Contains(old, now[0]) {
						return fmt.Sprint(now)
					}
					return ""
				})
			}
			all := s.nginx(owner, "")
			s.signal(syscall.SIGSTOP, all...)
			time.Sleep(300 * time.Millisecond)
			s.signal(syscall.SIGCONT, all...)
		})
		if s.childFaults(worker) != faults {
			t.Error("the vrrp worker has started a process")
		}

		start := time.Now()
		s.signal(syscall.SIGSTOP, s.nginx(owner, "")...)
		s.served(vip.String(), backup)
		t.Logf("%s served the client %v after nginx hung on %s", backup, time.Since(start), owner)
		explains(owner, "no answer within 2s")
	})
}

// otherTrackers adds two instances that would move if a new worker forgot the result of its checks.
const otherTrackers = `
vrrp_script late {
    TCP_CHECK { connect_port 80 }
    interval 0.5
    rise 4
    init_fail
}
vrrp_script bonus {
    HTTP_GET {
        url { path / }
    }
    interval 0.5
    rise 4
    weight 50
}
vrrp_instance LATE {
    interface eth0
    virtual_router_id 53
    @d1 priority 110
    virtual_ipaddress { 192.168.2.241/24 }
    track_script { late }
}
vrrp_instance BONUS {
    interface eth0
    virtual_router_id 54
    @d1 priority 110
    virtual_ipaddress { 192.168.2.242/24 }
    track_script { bonus }
}
`

// A dead or frozen worker and an upgrade move no VIP, and the checks go on.
func TestNginxAcrossRestarts(t *testing.T) {
	forClusterAndStandalone(t, func(t *testing.T, cluster bool) {
		// With a higher priority, d1 owns all VIPs whichever director starts first.
		conf := strings.Replace(string(readFile(t, "../examples/nginx.conf")), "priority 200",
			"@d1 priority 250\n@d2 priority 200", 1)
		s := newNginxSite(t, cluster, conf+otherTrackers)
		s.eventually(20*time.Second, "d1 owns all VIPs", func() string {
			adverts, _ := s.traffic()
			last := map[int]int{}
			for _, a := range adverts[max(0, len(adverts)-6):] {
				if last[a.vrid] = a.priority; a.mac != s.mac("d1") {
					return "d2 advertises"
				}
			}
			if last[52] != 250 || last[53] != 110 || last[54] != 160 {
				return fmt.Sprint("priorities ", last)
			}
			return ""
		})
		s.settled()
		replace := func(names ...string) {
			for _, name := range names {
				pid := s.worker("d1", name, nil)
				s.signal(killSignal, pid)
				s.worker("d1", name, map[int]bool{pid: true})
			}
		}
		s.harmless("killed workers", "d1", func() { replace("checker", "vrrp") })
		s.harmless("an upgrade", "d1", func() { s.check(s.director("d1").Upgrade(s.ctx)) })
		s.harmless("a frozen checker worker", "d1", func() { s.signal(syscall.SIGSTOP, s.worker("d1", "checker", nil)) })
		s.signal(termSignal, s.masters["d1"])
		for _, address := range []string{vip.String(), "192.168.2.241", "192.168.2.242"} {
			s.served(address, "d2")
		}
	})
}

// The directors check a built-in check's regex and source address before a push, and nothing shows its secrets.
func TestBuiltInCheckInPush(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	w.formWith(lab.FormOptions{DefaultPolicy: true}, "d1")
	example := regexp.MustCompile(`url \{[^}]*\}`).
		ReplaceAllString(string(readFile(t, "../examples/nginx.conf")), "url { path / }")
	with := func(lines string) string {
		return w.write("k.conf", strings.Replace(example, "url { path / }", lines, 1))
	}
	w.prints("d1", "push "+with("url {\npath /\nregex a(?R)\n}"), 4, "k.conf:6:", "[bad-regex]")
	w.prints("d1", "push "+with("url { path / }\nbindto 192.168.2.99"), 4, "k.conf:5:", "[no-check-source]")

	example += "vrrp_script redis {\nREDIS_CHECK {\npassword s3cr3t\n}\n}\n"
	example = strings.Replace(example, "track_script { nginx }", "track_script {\nnginx\nredis\n}", 1)
	conf := with("url { path /?token=s3cr3t }\nhttp_header Authorization Bearer s3cr3t")
	shown := w.ctl("d1", "push", "--watch", "0", conf)
	w.comesToPrint(15*time.Second, "d1", "status", "connection refused")
	other := w.write("other.conf", strings.ReplaceAll(string(readFile(t, conf)), "s3cr3t", "s3cr3t2"))
	bundle := filepath.Join(w.dir, "bundle")
	for _, command := range []string{"get", "get -o json", "diff " + other, "diff -o json " + other, "status",
		"status -o json", "events", "debug --state-dir " + w.stateDir("d1") + " --dir " + bundle} {
		r := w.tryCtl("d1", strings.Fields(command)...)
		if shown += r.String(); r.out == "" {
			t.Errorf("%s: %v", command, r)
		}
	}
	w.check(filepath.WalkDir(bundle, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			shown += string(readFile(t, path))
		}
		return err
	}))
	for line := range strings.Lines(shown + w.logOf("d1")) {
		if strings.Contains(line, "s3cr3t") {
			t.Errorf("a secret is shown: %s", line)
		}
	}
}
