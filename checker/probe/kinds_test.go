package probe_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/testenv"
)

// TestMail shows an SMTP_CHECK with servers that answer as they should, and otherwise.
func TestMail(t *testing.T) {
	serve := func(greeting string, answers map[string]string) netip.AddrPort {
		l, at := listen(t, "127.0.0.1:0")
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go func() {
					defer func() { _ = c.Close() }()
					_, _ = fmt.Fprint(c, greeting)
					for lines := bufio.NewScanner(c); lines.Scan(); {
						answer, ok := answers[lines.Text()]
						if !ok {
							answer = "500 what?\r\n"
						}
						_, _ = fmt.Fprint(c, answer)
					}
				}()
			}
		}()
		return at
	}
	usual := map[string]string{"HELO smtpchecker.keepalived.org": "250 hello\r\n", "QUIT": "221 bye\r\n"}
	well := serve("220-mail.example.net\r\n220 ready\r\n", usual)
	busy := serve("421 too busy\r\n", usual)
	hostile := serve("421 \x1b[2Jgo\x07 away "+strings.Repeat("x", 5000)+"\r\n", usual)
	silent := serve("", usual)
	strict := serve("220 ready\r\n", map[string]string{"HELO lb.example.net": "250 hello\r\n",
		"QUIT": "221 bye\r\n"})
	for _, c := range []struct {
		at    netip.AddrPort
		block string
		ok    bool
		want  string
	}{
		{well, "", true, "HELO smtpchecker.keepalived.org accepted"},
		{busy, "", false, `greeting: 421 "too busy"`},
		{hostile, "", false, (`greeting: 421 "\x1b[2Jgo\a away ` + strings.Repeat("x", 300))[:300] + `…"`},
		{silent, "", false, "greeting: no answer within 500ms"},
		{strict, "", false, `HELO smtpchecker.keepalived.org: 500 "what?"`},
		{strict, "helo_name lb.example.net", true, "HELO lb.example.net accepted"},
		{silent, fmt.Sprintf("host {\nconnect_port %d\n}\nhost {\nconnect_port %d\n}", well.Port(), busy.Port()), false,
			busy.String() + `: greeting: 421 "too busy"`},
		{busy, fmt.Sprintf("host {\nconnect_port %d\n}", busy.Port()), false, `greeting: 421 "too busy"`},
	} {
		if r := run(t, c.at, "SMTP_CHECK {\n"+timeoutFor(c.want, "0.5")+c.block+"\n}"); r.OK != c.ok ||
			r.Detail != c.want {
			t.Errorf("%s: got %v %s, want %v %s", c.block, r.OK, r.Detail, c.ok, c.want)
		}
	}
}

// TestDNS shows a DNS_CHECK: an answer without an error is good, also an empty one.
func TestDNS(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg).SetReply(q)
		switch q.Question[0].Name {
		case "example.net.":
			rr, _ := dns.NewRR("example.net. 60 IN A 192.0.2.1")
			m.Answer = append(m.Answer, rr)
		case "gone.example.net.":
			m.Rcode = dns.RcodeNameError
		case "slow.example.net.":
			return
		}
		_ = w.WriteMsg(m)
	})}
	go func() { _ = s.ActivateAndServe() }()
	t.Cleanup(func() { _ = s.Shutdown() })
	at := conn.LocalAddr().(*net.UDPAddr).AddrPort()
	for _, c := range []struct {
		block string
		ok    bool
		want  string
	}{
		{"", true, "SOA .: 0 answers"},
		{"type A\nname example.net", true, "A example.net.: 1 answer"},
		{"name gone.example.net", false, "SOA gone.example.net.: the server answered NXDOMAIN"},
		{"name slow.example.net", false, "SOA slow.example.net.: no answer within 200ms"},
	} {
		if r := run(t, at, "DNS_CHECK {\n"+timeoutFor(c.want, "0.2")+c.block+"\n}"); r.OK != c.ok ||
			r.Detail != c.want {
			t.Errorf("%s: got %v %s, want %v %s", c.block, r.OK, r.Detail, c.ok, c.want)
		}
	}
}

// TestDNSRunts: the server sends the start of a good response, and then SERVFAIL. Only a whole header counts.
func TestDNSRunts(t *testing.T) {
	for length := 1; length <= 13; length++ {
		conn, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		go func() {
			b := make([]byte, 512)
			if n, from, err := conn.ReadFrom(b); err == nil {
				b[2] |= 0x80
				_, _ = conn.WriteTo(b[:length], from)
				b[3] |= dns.RcodeServerFailure
				_, _ = conn.WriteTo(b[:n], from)
			}
		}()
		r := run(t, conn.LocalAddr().(*net.UDPAddr).AddrPort(), "DNS_CHECK {\nconnect_timeout 60\n}")
		if r.OK != (length >= 12) {
			t.Errorf("%d bytes: %v, %s", length, r.OK, r.Detail)
		}
	}
}

// TestDatagram shows a UDP_CHECK: silence is good unless a reply is asked for, a closed port never
// is.
func TestDatagram(t *testing.T) {
	echo, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		b := make([]byte, 2000)
		for {
			n, from, err := echo.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = echo.WriteTo(b[:n], from)
		}
	}()
	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := func(c net.PacketConn) netip.AddrPort { return c.LocalAddr().(*net.UDPAddr).AddrPort() }
	t.Cleanup(func() { _, _ = echo.Close(), silent.Close() })
	nobody := at(closed)
	_ = closed.Close()
	for _, c := range []struct {
		at    netip.AddrPort
		block string
		ok    bool
		want  string
	}{
		{at(silent), "", true, "no ICMP error within 100ms (this check does not require a reply)"},
		{at(silent), "require_reply", false, "no answer within 100ms"},
		{nobody, "", false, "connection refused"},
		{at(echo), "", true, "received a reply (32 bytes)"},
		{at(echo), "payload 0102ff\nrequire_reply 01xxfx", true, "received the expected reply (3 bytes)"},
		{at(echo), "payload 0102ff\nrequire_reply 03", false, "the reply begins with 01, expected 03"},
		{at(echo), "payload 0102ff\nrequire_reply\nmin_reply_length 4", false,
			"the reply has 3 bytes; lower min_reply_length (now 4)"},
		{at(echo), "payload 0102ff\nrequire_reply 01\nmin_reply_length 4", false,
			"the reply has 3 bytes, expected 4 to 255"},
	} {
		if r := run(t, c.at, "UDP_CHECK {\n"+timeoutFor(c.want, "0.1")+c.block+"\n}"); r.OK != c.ok ||
			r.Detail != c.want {
			t.Errorf("%s: got %v %s, want %v %s", c.block, r.OK, r.Detail, c.ok, c.want)
		}
	}
}

// TestPing shows a PING_CHECK over both families, and silence.
func TestPing(t *testing.T) {
	testenv.NeedRoot(t)
	for at, want := range map[string]string{"127.0.0.1": "answered", "::1": "answered",
		"240.0.0.1": "network is unreachable"} {
		timeout := "0.2"
		if want == "answered" {
			timeout = "30"
		}
		r := run(t, netip.AddrPortFrom(netip.MustParseAddr(at), 80), "PING_CHECK {\nconnect_timeout "+timeout+"\n}")
		if r.Detail != want && !(at == "240.0.0.1" && !r.OK) || r.OK != (want == "answered") {
			t.Errorf("%s: got %v %s, want %s", at, r.OK, r.Detail, want)
		}
	}
}

// TestProgram shows what a MISC_CHECK makes of an exit code.
func TestProgram(t *testing.T) {
	c := check(t, netip.MustParseAddrPort("127.0.0.1:80"),
		"MISC_CHECK {\nmisc_path \"/bin/look 127.0.0.1\"\nmisc_timeout 3\n}")
	var exit int
	var failure error
	h := probe.Host{Run: func(_ context.Context, cmd config.Command, limit time.Duration) (int, error) {
		if strings.Join(cmd.Argv, " ") != "/bin/look 127.0.0.1" || limit != 3*time.Second {
			t.Errorf("runs %q for %s", cmd.Argv, limit)
		}
		return exit, failure
	}}
	for _, k := range []struct {
		exit    int
		err     error
		dynamic bool
		want    checker.Result
	}{
		{0, nil, false, checker.Result{OK: true, Detail: "look exited with status 0"}},
		{1, nil, false, checker.Result{Detail: "look exited with status 1"}},
		{7, nil, false, checker.Result{Detail: "look exited with status 7"}},
		{-1, errors.New("timed out after 3s"), true, checker.Result{Detail: "look: timed out after 3s"}},
		{-1, fmt.Errorf("run: %w", probe.NotStarted{Why: "/bin/look: no such file"}), false,
			checker.Result{OK: true, Skipped: true,
				Detail: "cannot be started: run: /bin/look: no such file"}},
		{0, nil, true, checker.Result{OK: true, Detail: "look exited with status 0"}},
		{1, nil, true, checker.Result{Detail: "look exited with status 1"}},
		{2, nil, true, checker.Result{OK: true, Weight: checker.Weight{Sets: true}, Detail: "look exited with status 2, so misc_dynamic sets weight 0 (status minus 2)"}},
		{255, nil, true, checker.Result{OK: true, Weight: checker.Weight{Sets: true, N: 253},
			Detail: "look exited with status 255, so misc_dynamic sets weight 253 (status minus 2)"}},
	} {
		exit, failure, c.Misc.Dynamic = k.exit, k.err, k.dynamic
		if r := probe.Run(t.Context(), h, c); r != k.want {
			t.Errorf("got %+v, want %+v", r, k.want)
		}
	}
}
