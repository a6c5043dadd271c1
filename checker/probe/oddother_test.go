package probe_test

import (
	"bufio"
	"bytes"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
)

func (s *oddSite) addSMTP() {
	// Each reply but the first follows a command.
	add := func(name string, want verdicts, settings string, replies ...[]string) {
		s.add("smtp/"+name, want, serveTCP(s, "127.0.0.1:0", func(conn *net.TCPConn) {
			commands := bufio.NewScanner(conn)
			for i, reply := range replies {
				if i > 0 && !commands.Scan() {
					return
				}
				play(conn, conn, reply)
			}
		}), "SMTP_CHECK", settings)
	}
	say := func(steps ...string) []string { return steps }
	ready, hello, bye := say("220 ready\r\n"), say("250 hello\r\n"), say("221 bye\r\n")
	add("ordinary", bothUp, "", ready, hello, bye)
	add("busy", bothDown, "", say("421 busy\r\n"))
	add("HELO refused", bothDown, "", ready, say("550 no\r\n"), bye)
	add("bare LF", bothUp, "", say("220 ready\n"), say("250 hello\n"), say("221 bye\n"))
	add("no text after the code", onlyOursUp, "", say("220\r\n"), say("250\r\n"), bye)
	add("multi-line greeting", onlyOursUp, "", say("220-mail\r\n220 ready\r\n"), hello, bye)
	add("two greetings", bothUp, "", say("220 mail\r\n220 ready\r\n"), hello, bye)
	add("empty line after each reply", bothUp, "", say("220 ready\r\n\r\n"), say("250 hello\r\n\r\n"), bye)
	add("250 for QUIT", bothUp, "", ready, hello, hello)
	add("error for QUIT", bothUp, "", ready, hello, say("502 unknown command\r\n"))
	add("text for QUIT", bothUp, "", ready, hello, say("Goodbye\r\n"))
	add("no reply to QUIT", bothDown, "", ready, hello, say())
	at := serveTCP(s, "127.0.0.1:0", func(conn *net.TCPConn) {
		commands := bufio.NewScanner(conn)
		for play(conn, conn, slices.Concat(slices.Repeat(say(pause), 3), ready)); commands.Scan(); {
			play(conn, conn, hello)
		}
	})
	s.add("smtp/host block without a port", bothUp, at, "SMTP_CHECK", "host {;connect_ip 127.0.0.1;connect_timeout 20;}")
	s.add("smtp/connect_timeout of a host block", bothDown, at, "SMTP_CHECK", "host {;connect_timeout 0.3;}")
	s.add("smtp/bind_if of a host block", bothUp, at, "SMTP_CHECK", "host {;bind_if lo;fwmark 7;connect_timeout 20;}")
	slow := slices.Repeat(say(pause), 6) // 3 s a step, and so more than twice connect_timeout in all
	add("every step is slow", bothUp, "connect_timeout 4.4;delay_loop 8", slices.Concat(slow, ready),
		slices.Concat(slow, hello), slices.Concat(slow, bye))
}

// serveUDP answers every datagram with the result of replies.
func (s *oddSite) serveUDP(replies func(request []byte) [][]byte) netip.AddrPort {
	return s.serveUDPOn("127.0.0.1:0", replies)
}

func (s *oddSite) serveUDPOn(address string, replies func(request []byte) [][]byte) netip.AddrPort {
	conn, err := net.ListenPacket("udp", address)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = conn.Close() })
	go func() {
		for buf := make([]byte, 2000); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			for _, reply := range replies(buf[:n]) {
				_, _ = conn.WriteTo(reply, from)
			}
		}
	}()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort()
}

// closedPort is below the ephemeral range, on a loopback address that no test listens on.
var closedPort = netip.MustParseAddrPort("127.0.0.99:4")

func (s *oddSite) addDNS() {
	// Each edit makes one datagram from an empty NOERROR response.
	type edit = func(response []byte) []byte
	add := func(name string, want verdicts, edits ...edit) {
		settings := "type A;name example.net"
		if want == bothDown {
			settings += ";connect_timeout 2"
		}
		s.add("dns/"+name, want, s.serveUDP(func(query []byte) (replies [][]byte) {
			for _, edit := range edits {
				response := slices.Clone(query)
				response[2] |= 0x80
				replies = append(replies, edit(response))
			}
			return replies
		}), "DNS_CHECK", settings)
	}
	flip := func(at int, bits byte) edit {
		return func(b []byte) []byte {
			b[at] ^= bits
			return b
		}
	}
	cut := func(n int) edit { return func(b []byte) []byte { return b[:n] } }
	asIs, otherID, query := flip(0, 0), flip(0, 1), flip(2, 0x80)
	add("no records", bothUp, asIs)
	add("silence", bothDown)
	add("SERVFAIL", bothDown, flip(3, 2))
	add("NXDOMAIN", bothDown, flip(3, 3))
	add("truncated", bothUp, flip(2, 0x02))
	add("header only", bothUp, cut(12))
	add("cut in the question", bothUp, cut(17))
	add("other question", bothUp, flip(13, 1))
	add("wrong ID", bothDown, otherID)
	add("wrong ID, then the response", bothUp, otherID, asIs)
	add("runt, then the response", bothUp, cut(3), asIs)
	add("echo", bothDown, query)
	add("malformed record", bothUp, func(b []byte) []byte { return append(flip(7, 1)(b), 0xc0, 0xff, 0, 1) })
	add("2000 bytes", bothUp, func(b []byte) []byte {
		return append(flip(7, 1)(b), append([]byte{0xc0, 12, 0, 10, 0, 1, 0, 0, 0, 0, 0x07, 0xd0}, make([]byte, 2000)...)...)
	})
	s.add("dns/closed port", bothDown, closedPort, "DNS_CHECK", "")
}

func (s *oddSite) addUDP() {
	add := func(name string, want verdicts, settings string, replies ...[]byte) {
		s.add("udp/"+name, want, s.serveUDP(func([]byte) [][]byte { return replies }), "UDP_CHECK", settings)
	}
	long := bytes.Repeat([]byte{1}, 300)
	add("silence", bothUp, "connect_timeout 1")
	add("silence, reply required", bothDown, "connect_timeout 1;require_reply")
	add("empty reply", bothUp, "require_reply", []byte{})
	add("long reply", bothUp, "require_reply", long)
	add("long reply and a pattern", bothDown, "require_reply 01", long)
	add("reply longer than the pattern", bothUp, "require_reply 01xx03", []byte{1, 2, 3, 4})
	add("reply shorter than the pattern", bothUp, "require_reply 010203", []byte{1, 2})
	add("reply below min_reply_length", bothDown, "require_reply 010203;min_reply_length 3", []byte{1, 2})
	add("wrong reply", bothDown, "require_reply 010203", []byte{1, 3})
	add("min_reply_length without a pattern", onlyKeepalivedUp, "require_reply;min_reply_length 3", []byte{1})
	add("max_reply_length without a pattern", onlyKeepalivedUp, "require_reply;max_reply_length 3", long)
	s.add("udp/echo of the default payload", bothUp, s.serveUDP(func(b []byte) [][]byte { return [][]byte{b} }),
		"UDP_CHECK", "require_reply 6b656570616c6976656420636865636b202d206b656570616c69766564206368;min_reply_length 32")
	s.add("udp/closed port", bothDown, closedPort, "UDP_CHECK", "")
}

func (s *oddSite) addTCP() {
	add := func(name string, script ...string) {
		s.add("tcp/"+name, bothUp, serveTCP(s, "127.0.0.1:0", func(c *net.TCPConn) { play(c, c, script) }), "TCP_CHECK", "")
	}
	add("closes at once")
	add("speaks first", "SSH-2.0-test\r\n", hang)
	_, at := listen(s, "127.0.0.1:0")
	s.add("tcp/never accepts", bothUp, at, "TCP_CHECK", "")
	s.add("tcp/closed port", bothDown, closedPort, "TCP_CHECK", "")
}

func (s *oddSite) addMisc() {
	add := func(name string, want verdicts, script, arguments, settings string) {
		path := s.write(strings.NewReplacer(" ", "-", "#", "", ",", "").Replace(name), script+"\n")
		if err := os.Chmod(path, 0o700); err != nil {
			s.Fatal(err)
		}
		s.add("misc/"+name, want, closedPort, "MISC_CHECK", `misc_path "`+path+arguments+`";`+settings)
	}
	const sh = "#!/bin/sh\n"
	add("exit 0", bothUp, sh+"exit 0", "", "")
	add("exit 1", bothDown, sh+"exit 1", "", "")
	add("exit 2", bothDown, sh+"exit 2", "", "")
	add("exit 255, dynamic", bothUp, sh+"exit 255", "", "misc_dynamic")
	add("exit 127, dynamic", bothUp, sh+"exit 127", "", "misc_dynamic")
	add("killed", bothDown, sh+"kill -9 $$", "", "")
	add("no interpreter line", bothUp, "exit 0", "", "")
	add("much output", bothUp, sh+"head -c 300000 /dev/zero; head -c 300000 /dev/zero >&2", "", "")
	add("reads its input", bothUp, sh+"cat", "", "")
	add("leaves a child behind", bothUp, sh+"sleep 8 &", "", "misc_timeout 6")
	add("quoted argument", bothUp, sh+`test $# = 2 && test "$1" = "a b"`, " 'a b' c", "")
	add("exits with 0 on SIGTERM", bothUp, sh+"trap 'exit 0' TERM; sleep 20 & wait", "", "misc_timeout 3")
}
