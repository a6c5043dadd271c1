package netnstests

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
)

// answerWith reloads each nginx with other directives for its site. Only the page of served stays as it is,
// which is the one that is requested without a Host header.
func (s *nginxSite) answerWith(directives string) {
	s.Helper()
	for _, d := range s.directors {
		s.write(d+"-nginx/nginx.conf", strings.Replace(fmt.Sprintf(nginxConf, d), "location / { return",
			"location / { "+directives+" }\nif ($http_host = \"\") { return", 1))
		old := s.nginx(d, "worker")
		s.signal(syscall.SIGHUP, s.masters[d])
		s.eventually(10*time.Second, "nginx reloads", func() string {
			now := s.nginx(d, "worker")
			return either(len(now) == 1 && !slices.Contains(old, now[0]), "", fmt.Sprint(now))
		})
	}
}

// all returns the processes of every director's nginx.
func (s *nginxSite) all() (pids []int) {
	for _, d := range s.directors {
		pids = append(pids, s.nginx(d, "")...)
	}
	return pids
}

// With examples/nginx.conf, no fault that all directors share moves the VIP, and a dead nginx still loses it.
func TestNginxSharedFaults(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "curl")
	s := newNginxSite(t, true, string(readFile(t, "../examples/nginx.conf")), "d3")
	for _, d := range s.directors {
		hung, err := s.lab.Host(d).Listen("tcp4", "127.0.0.1:8001") // it never accepts
		s.check(err)
		t.Cleanup(func() { _ = hung.Close() })
	}
	owner, _ := s.settled()
	for _, fault := range []struct {
		directives string
		lasts      time.Duration // longer than a check needs to fail
	}{
		{"return 301 https://$host$request_uri;", time.Second},
		{"proxy_pass http://127.0.0.1:8002;", time.Second}, // 502
		{"proxy_pass http://127.0.0.1:8001;", 3 * time.Second},
	} {
		s.harmless(fault.directives, owner, func() {
			s.answerWith(fault.directives)
			time.Sleep(fault.lasts)
		})
		s.sh("client", `[ "$(curl -s -m 0.2 -o /dev/null -w '%{http_code}' `+vip.String()+`)" != 200 ]`)
	}

	stayed := s.watchVIP(owner, s.directors)
	all := s.all()
	s.signal(syscall.SIGSTOP, all...)
	time.Sleep(3 * time.Second)
	s.comesToPrint(10*time.Second, owner, "status", "CRITICAL", "no answer within 2s")
	s.signal(syscall.SIGCONT, all...)
	s.settled()
	time.Sleep(time.Second) // longer than a preemption takes
	stayed()

	takeover := func(what string, fault func(owner string), repair func(owner string)) {
		testenv.Measure(t, 150*time.Millisecond, func() error {
			owner, _ := s.settled()
			others := slices.DeleteFunc(slices.Clone(s.directors), func(d string) bool { return d == owner })
			start := time.Now()
			fault(owner)
			s.served(vip.String(), others...)
			took := time.Since(start)
			t.Logf("the client was served %v after %s on %s", took, what, owner)
			next := s.owned(5*time.Second, "", vip, others...)
			repair(owner)
			s.settled()
			s.steady(time.Second, next, vip, s.directors...) // no failback
			if took > time.Second {
				return fmt.Errorf("%s: the client was served again after %v, want at most 1 s", what, took)
			}
			return nil
		})
	}
	// The application still hangs.
	takeover("the end of nginx", func(d string) { s.signal(killSignal, s.nginx(d, "")...) }, s.startNginx)
	takeover("the loss of the link", func(d string) { s.check(s.lab.Host(d).Link(false)) },
		func(d string) { s.check(s.lab.Host(d).Link(true)) })
}

// The file that leave makes of examples/nginx.conf fails over under keepalived.
func TestNginxExampleUnderKeepalived(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nginx", "keepalived", "curl")
	s := &nginxSite{newWorld(t, "d1", "d2", "client"), []string{"d1", "d2"}, map[string]int{}}
	src := config.Files{"k": string(readFile(t, "../examples/nginx.conf"))}
	text, scripts, found := config.ForKeepalived("k", src, config.Options{}, s.dir)
	if found.HasErrors() {
		t.Fatal(found)
	}
	for path, script := range scripts {
		s.check(os.WriteFile(path, []byte(script), 0o755))
	}
	for _, d := range s.directors {
		s.startNginx(d)
		s.keepalived(d, s.write(d+".conf", text))
	}
	for range 2 { // in both directions, because the higher address wins ties
		owner := s.owned(15*time.Second, "", vip, s.directors...)
		backup := either(owner == "d1", "d2", "d1")
		s.signal(killSignal, s.nginx(owner, "")...)
		s.served(vip.String(), backup)
		s.startNginx(owner)
		s.steady(2500*time.Millisecond, backup, vip, s.directors...)
	}
}
