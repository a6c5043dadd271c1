package probe_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node/host"
)

// verdicts is what keepalived and quorate are expected to say about a server.
type verdicts int

const (
	bothUp verdicts = iota
	bothDown
	onlyOursUp
	onlyKeepalivedUp // allowed only for the servers in exceptions

	// keepalived has no verdict if it cannot start a check. The server then stays in service.
	bothKeep
	onlyOursRemoves // allowed only for servers that no packet can reach
)

func (v verdicts) ours() bool { return v == bothUp || v == onlyOursUp || v == bothKeep }

func (v verdicts) keepalived() bool { return v != bothDown && v != onlyOursUp }

// keeps reports whether a result leaves a server in service.
func keeps(r checker.Result) bool { return r.OK || r.Silent }

// exceptions are all servers that keepalived finds healthy and quorate does not. The text must be part of the check's
// reason, and of the table in docs/reference/faults.md.
var exceptions = map[string]string{
	"http/digest of a page over 16 MiB":         "exceeds 16 MiB; set \"path\" to a smaller page",
	"http/regex after the first MiB":            "the first 1 MiB of the page does not match",
	"http/digest of a page that takes too long": "the response is still incomplete after",
	"http/regex ^ at the start of a packet":     "matches a later line; add regex_options multiline",
	"http/regex_no_match at the end":            "quorate also finds a match at the end of the page",
	"http/regex that backtracks for too long":   "simplify the pattern",
	"tls/X448 only":                             "supports none of the ciphers or key exchange groups",
	"tls/TLS 1.3 with ffdhe2048 only":           "supports none of the ciphers or key exchange groups",
	"tls/5 renegotiations":                      "the server renegotiates too often",
	"udp/min_reply_length without a pattern":    "lower min_reply_length",
	"udp/max_reply_length without a pattern":    "raise max_reply_length",
}

// oddServer is a running server and the check that is run against it.
type oddServer struct {
	name  string
	want  verdicts
	at    netip.AddrPort
	check string // the block, with ; for line breaks
}

// oddSite is a set of servers with the SSL block that their checks share.
type oddSite struct {
	*testing.T
	dir     string
	ssl     string
	servers []oddServer
}

func startOddServers(t *testing.T) *oddSite {
	s := &oddSite{T: t, dir: t.TempDir()}
	s.addHTTP()
	s.addTLS()
	s.addSMTP()
	s.addDNS()
	s.addUDP()
	s.addTCP()
	s.addMisc()
	return s
}

// patient is the connect_timeout of all checks whose verdict does not depend on timing.
const patient = "connect_timeout 120;"

// timed reports whether the verdict depends on a timeout.
func (o oddServer) timed() bool {
	if strings.HasPrefix(o.check, "MISC_CHECK") {
		return strings.Contains(o.check, "misc_timeout")
	}
	return !strings.Contains(o.check, patient)
}

// add makes a check patient unless it has its own connect_timeout.
func (s *oddSite) add(name string, want verdicts, at netip.AddrPort, kind, settings string) {
	if kind != "MISC_CHECK" && !strings.Contains(settings, "connect_timeout") {
		settings = patient + settings
	}
	s.servers = append(s.servers, oddServer{name, want, at, kind + " {;retry 0;" + settings + ";}"})
}

// config has a service for each server, at the port of its index plus 1. With both, it has a second one at 192.0.2.2
// with alpha. A server then leaves the first service if it is down, and joins the second if it is up.
func (s *oddSite) config(both bool) string {
	text := "global_defs {\nscript_user root\nchecker_log_all_failures\n}\n" + s.ssl
	service := func(vip string, port int, o oddServer, extra string) {
		text += fmt.Sprintf("virtual_server %s %d {\n%s\nlb_algo rr\nlb_kind NAT\nprotocol TCP\ndelay_loop 300\n"+
			"warmup 2\nreal_server %s %d {\n%s\n}\n}\n", vip, port, extra, o.at.Addr(), o.at.Port(),
			strings.ReplaceAll(o.check, ";", "\n"))
	}
	for i, o := range s.servers {
		service("192.0.2.1", i+1, o, "")
		if both {
			service("192.0.2.2", i+1, o, "alpha")
		}
	}
	if both { // shows that keepalived has filled the table
		service("192.0.2.3", 1, oddServer{at: s.servers[0].at}, "")
	}
	return text
}

// ours runs every check as the checker worker does: alone, and in a batch if it fits one.
func (s *oddSite) ours() (results []checker.Result, wrong []error) {
	cfg, found := config.Parse("k", config.Files{"k": s.config(false)}, config.Options{})
	if found = append(found, probe.JudgeSSL(cfg.SSL)...); found.HasErrors() {
		s.Fatal(found.Text(nil))
	}
	prober := host.NewOneShot(cfg, nil, nil)
	defer prober.Close()
	run := prober.Check
	results = make([]checker.Result, len(s.servers))
	var wg sync.WaitGroup
	inBatch := make([]*checker.Result, len(s.servers))
	slots := make(chan struct{}, 16)
	for i, v := range cfg.VirtualServers {
		start := func(f func()) {
			wg.Go(func() {
				if !s.servers[i].timed() { // the others mostly wait
					slots <- struct{}{}
					defer func() { <-slots }()
				}
				f()
			})
		}
		c := v.RealServers[0].Checks[0]
		start(func() { results[i] = run(s.Context(), c) })
		if probe.Fits(c) {
			start(func() { inBatch[i] = new(batched(s, c)) })
		}
	}
	wg.Wait()
	for i, b := range inBatch {
		if b != nil && (b.OK != results[i].OK || b.Silent != results[i].Silent) {
			wrong = append(wrong, fmt.Errorf("%s: alone %+v, in a batch %+v", s.servers[i].name, results[i], *b))
		}
	}
	return results, wrong
}

// checkKeepalived reads keepalived's verdicts from the IPVS table, and compares them with the expected ones.
func (s *oddSite) checkKeepalived(limit time.Duration) error {
	path, _ := testenv.Find("keepalived")
	ipvsadm, _ := testenv.Find("ipvsadm")
	cmd := exec.Command(path, "--dont-fork", "--log-console", "--no-syslog", "--check",
		"-f", s.write("keepalived.conf", s.config(true)),
		"-p", filepath.Join(s.dir, "main.pid"), "-c", filepath.Join(s.dir, "checker.pid"))
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &log, &log, time.Second
	if err := cmd.Start(); err != nil {
		s.Fatal(err)
	}
	stop := sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	defer stop()
	var undecided []string
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(time.Second) {
		var table []byte
		for range 2 { // the second listing starts after the table was filled
			if table, _ = exec.Command(ipvsadm, "-Sn").Output(); !bytes.Contains(table, []byte("-a -t 192.0.2.3:1 ")) {
				table = nil
				break
			}
		}
		undecided = nil
		var wrong []error
		for i, o := range s.servers {
			stayed := bytes.Contains(table, fmt.Appendf(nil, "-a -t 192.0.2.1:%d ", i+1))
			up := bytes.Contains(table, fmt.Appendf(nil, "-a -t 192.0.2.2:%d ", i+1))
			if o.want == bothKeep || o.want == onlyOursRemoves {
				up = stayed
			}
			if table == nil || stayed != up {
				undecided = append(undecided, o.name)
			} else if up != o.want.keepalived() {
				wrong = append(wrong, fmt.Errorf("%s: up is %v for keepalived", o.name, up))
			}
		}
		if undecided == nil {
			return errors.Join(wrong...)
		}
	}
	stop()
	var about []byte
	for line := range bytes.Lines(log.Bytes()) {
		if slices.ContainsFunc(s.servers, func(o oddServer) bool {
			return slices.Contains(undecided, o.name) && bytes.Contains(line, fmt.Appendf(nil, ":%d", o.at.Port()))
		}) {
			about = append(about, line...)
		}
	}
	return fmt.Errorf("keepalived has no verdict for %q\n%s", undecided, about)
}

func (s *oddSite) write(name, text string) string {
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	return path
}

// split separates the few servers whose verdict depends on timing. The load of the many others would
// distort it.
func (s *oddSite) split() (untimed, timed oddSite) {
	untimed, timed = *s, *s
	untimed.servers = slices.DeleteFunc(slices.Clone(s.servers), oddServer.timed)
	timed.servers = slices.DeleteFunc(slices.Clone(s.servers), func(o oddServer) bool { return !o.timed() })
	return untimed, timed
}

// timedMargin is the time between the timeout and the server's reply in the tightest case.
const timedMargin = time.Second

func (s *oddSite) checkOurs() error {
	results, wrong := s.ours()
	for i, r := range results {
		o := s.servers[i]
		reason, excepted := exceptions[o.name]
		switch {
		case keeps(r) != o.want.ours(), r.Silent && o.want != bothKeep:
			wrong = append(wrong, fmt.Errorf("%s: up is %v for quorate: %s", o.name, r.OK, r.Detail))
		case excepted != (o.want == onlyKeepalivedUp):
			wrong = append(wrong, fmt.Errorf("%s: the list of exceptions disagrees with the expected verdicts", o.name))
		case !strings.Contains(r.Detail, reason):
			wrong = append(wrong, fmt.Errorf("%s: the reason %q lacks %q", o.name, r.Detail, reason))
		}
	}
	return errors.Join(wrong...)
}

// guest is large enough for all servers.
var guest = testenv.Guest{MemoryMB: 1024, Timeout: 8 * time.Minute}

// TestOddServers checks quorate's verdicts. That needs root, so other users get a guest.
func TestOddServers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	if os.Geteuid() != 0 && !testenv.InUML(t, guest) {
		return
	}
	untimed, timed := startOddServers(t).split()
	if err := untimed.checkOurs(); err != nil {
		t.Error(err)
	}
	testenv.Measure(t, timedMargin, timed.checkOurs)
}

// TestLikeKeepalived checks keepalived's verdicts for the same servers and configuration. keepalived runs
// no checks without IPVS, so the test runs in a guest.
func TestLikeKeepalived(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived", "ipvsadm", "openssl")
	if !testenv.InUML(t, guest) {
		return
	}
	s := startOddServers(t)
	// keepalived never times out a DNS check if load makes it read a stray datagram after the deadline.
	untimed, timed := s.split()
	count := map[verdicts]int{}
	for _, o := range s.servers {
		count[o.want]++
	}
	if err := untimed.checkKeepalived(150 * time.Second); err != nil {
		t.Error(err)
	}
	testenv.Measure(t, timedMargin, func() error { return timed.checkKeepalived(time.Minute) })
	if count[onlyKeepalivedUp] != len(exceptions) {
		t.Errorf("%d exceptions, but %d servers for them", len(exceptions), count[onlyKeepalivedUp])
	}
	t.Logf("%d servers: %d up for both, %d down for both, %d up only for quorate, %d up only for keepalived",
		len(s.servers), count[bothUp], count[bothDown], count[onlyOursUp], count[onlyKeepalivedUp])
}

func TestExceptionsAreDocumented(t *testing.T) {
	doc, err := os.ReadFile("../../docs/reference/faults.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, reason := range exceptions {
		if !bytes.Contains(doc, []byte(reason)) {
			t.Errorf("%s: docs/reference/faults.md does not quote %q", name, reason)
		}
	}
}
