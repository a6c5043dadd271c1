package probe_test

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/testenv"
)

// check reads the block of a real server's check as the file has it.
func check(t testing.TB, at netip.AddrPort, block string) *config.Check {
	t.Helper()
	front := "192.0.2.1"
	if at.Addr().Is6() {
		front = "2001:db8::1"
	}
	text := fmt.Sprintf("virtual_server %s 80 {\n lb_algo rr\n lb_kind NAT\n protocol TCP\n delay_loop 6\n real_server %s %d {\n%s\n}\n}\n", front, at.Addr(), at.Port(), block)
	c, ds := config.Parse("k", config.Files{"k": text}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds.Text(nil))
	}
	return c.VirtualServers[0].RealServers[0].Checks[0]
}

// run makes one attempt, and another one in a batch if that can do it. The answers must be the
// same.
func run(t testing.TB, at netip.AddrPort, block string) checker.Result {
	t.Helper()
	return attempt(t, check(t, at, block))
}

func attempt(t testing.TB, c *config.Check) checker.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	r := probe.Run(ctx, probe.Host{}, c)
	if probe.Fits(c) {
		if b := batched(t, c); b != r {
			t.Errorf("alone %+v, in a batch %+v", r, b)
		}
	}
	return r
}

// subtests run at the same time, for cases that mostly wait. t.Parallel allows only one per CPU.
type subtests struct {
	sync.WaitGroup
	t *testing.T
}

func (s *subtests) run(name string, f func(*testing.T)) { s.Go(func() { s.t.Run(name, f) }) }

// timeoutFor returns the connect_timeout line of a case. Only cases that expect a timeout get a
// short one, so that the others do not depend on the speed of the machine.
func timeoutFor(want, short string) string {
	if strings.Contains(want, " within ") || strings.Contains(want, "still incomplete") {
		return "connect_timeout " + short + "\n"
	}
	return "connect_timeout 30\n"
}

func addr(l net.Addr) netip.AddrPort { return l.(*net.TCPAddr).AddrPort() }

// TestPages shows what HTTP_GET and SSL_GET take for good, and the words for everything else.
func TestPages(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	page := "<html>all is well, 42 users</html>\n"
	sum := md5.Sum([]byte(page))
	digest := hex.EncodeToString(sum[:])
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, page) })
	mux.HandleFunc("/busy", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	mux.HandleFunc("/moved", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "/", http.StatusFound)
	})
	mux.HandleFunc("/hangs", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	mux.HandleFunc("/xs", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, strings.Repeat("x", 64))
	})
	mux.HandleFunc("/endless", func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			if _, err := io.WriteString(w, strings.Repeat("x", 1<<16)); err != nil {
				return
			}
		}
	})
	mux.HandleFunc("/headers", func(w http.ResponseWriter, _ *http.Request) {
		for k := range 100 {
			w.Header().Set(fmt.Sprintf("X-%d", k), strings.Repeat("x", 1000))
		}
	})
	mux.HandleFunc("/asked", func(w http.ResponseWriter, r *http.Request) {
		sni := "none"
		if r.TLS != nil && r.TLS.ServerName != "" {
			sni = r.TLS.ServerName
		}
		_, _ = fmt.Fprintf(w, "%s %s host=%s sni=%s agent=%s", r.Method, r.Proto, r.Host, sni, r.UserAgent())
	})
	plain, secure := httptest.NewServer(mux), httptest.NewTLSServer(mux)
	t.Cleanup(plain.Close)
	t.Cleanup(secure.Close)
	p, s := addr(plain.Listener.Addr()), addr(secure.Listener.Addr())
	cases := &subtests{t: t}
	defer cases.Wait()
	for _, c := range []struct {
		name, block string // of the url, and {before it}
		at          netip.AddrPort
		ok          bool
		want        string
	}{
		{"a page", "path /", p, true, "GET /: status 200"},
		{"a page by TLS", "path /", s, true, "GET /: status 200"},
		{"a digest", "path /\ndigest " + digest, p, true, "GET /: status 200"},
		{"another digest", "path /\ndigest 9ea8a4e92e5b7a5c1d0c6f9f7a7c2e11", p, false, "GET /: digest " + digest +
			", expected 9ea8a4e92e5b7a5c1d0c6f9f7a7c2e11"},
		{"a status", "path /busy", p, false, "GET /busy: status 503, expected 200-299"},
		{"a list of codes", "path /busy\nstatus_code 200 500-599", p, true, "GET /busy: status 503"},
		{"a password", "path /busy?password=S9&token=S0", p, false,
			"GET /busy?********: status 503, expected 200-299"},
		{"a redirect is not followed", "path /moved\nstatus_code 200", p, false,
			"GET /moved: status 302, expected 200"},
		{"a regex", "path /\nregex \"[0-9]+ (?=users)\"", p, true, "GET /: status 200"},
		{"a regex that finds nothing", "path /\nregex \"WELL\"", p, false, `GET /: the page does not match regex "WELL"`},
		{"its options", "path /\nregex \"WELL\"\nregex_options caseless", p, true, "GET /: status 200"},
		{"an unwanted regex", "path /\nregex \"well\"\nregex_no_match", p, false, `GET /: the page matches the forbidden regex "well"`},
		// The anchor rules out a match in the headers and the body together, where offsets include the headers.
		{"a regex just in time", "path /\nregex \"(?<=^.............)well\"\nregex_min_offset 13", p, true, "GET /: status 200"},
		{"a regex too early", "path /\nregex \"(?<=^.............)well\"\nregex_min_offset 14", p, false,
			`GET /: the page does not match regex "(?<=^.............)well"`},
		{"a regex too late", "path /\nregex \"users\"\nregex_max_offset 10", p, false, `GET /: the page does not match regex "users"`},
		{"a hostile regex", "path /xs\nregex \"(x+x+)+y\"", p, false, `GET /xs: regex "(x+x+)+y": gave up after 1s; simplify the pattern`},
		{"silence", "path /hangs", p, false, "GET /hangs: no answer within 1s"},
		{"silence by TLS", "path /hangs", s, false, "GET /hangs: no answer within 1s"},
		{"an endless page", "path /endless\ndigest " + digest, p, false,
			"GET /endless: the response body exceeds 16 MiB; set \"path\" to a smaller page"},
		{"endless headers", "path /headers", p, false, "GET /headers: the response has more than 64 KiB of headers"},
		{"what is sent", "path /asked\nregex \"^GET HTTP/1.0 host=" + p.String() + " sni=none agent=KeepAliveClient$\"",
			p, true, "GET /asked: status 200"},
		{"HTTP/1.1", "path /asked\nregex \"HTTP/1.1 host=example.net \"\nvirtualhost example.net\n}\nhttp_protocol 1.1\nurl {\npath /", p, true,
			"2 URLs checked; last result: GET /: status 200"},
		{"SNI", "path /asked\nregex \"host=a.example sni=a.example\"\nvirtualhost a.example\n}\nenable_sni\nurl {\npath /busy", s, false,
			"GET /busy: status 503, expected 200-299"},
		{"TLS to a plain server", "path /", netip.AddrPort{}, false, "GET /: TLS: first record does not look like a TLS handshake"},
	} {
		cases.run(c.name, func(t *testing.T) {
			kind := "HTTP_GET"
			if c.at != p {
				kind = "SSL_GET"
			}
			if !c.at.IsValid() {
				c.at = p
			}
			block := kind + " {\n" + timeoutFor(c.want, "1") + "url {\n" + c.block + "\n}\n}"
			r := run(t, c.at, block)
			if r.OK != c.ok || r.Detail != c.want {
				t.Errorf("got  %v %s\nwant %v %s", r.OK, r.Detail, c.ok, c.want)
			}
		})
	}
}

// TestPoorServers asks servers that are not well below HTTP, or that mean harm.
func TestPoorServers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const head = "HTTP/1.1 200 OK\r\n"
	say := func(pieces ...string) func(*net.TCPConn) {
		return func(c *net.TCPConn) {
			for i, s := range pieces {
				if i > 0 {
					time.Sleep(20 * time.Millisecond)
				}
				_, _ = io.WriteString(c, s)
			}
		}
	}
	wait := func(c *net.TCPConn) { _, _ = io.Copy(io.Discard, c) }
	endless := func(first, piece string, every time.Duration) func(*net.TCPConn) {
		return func(c *net.TCPConn) {
			_, err := io.WriteString(c, first)
			for err == nil {
				_, err = io.WriteString(c, piece)
				time.Sleep(every)
			}
		}
	}
	long := strings.Repeat("0123456789abcde\n", 1<<13) // 128 KiB
	cases := &subtests{t: t}
	defer cases.Wait()
	for _, c := range []struct {
		name   string
		server func(*net.TCPConn)
		wants  string // of the page
		want   string
	}{
		{"hangs up", say(""), "", "GET /: the server closed the connection without an answer"},
		{"resets", func(c *net.TCPConn) { _ = c.SetLinger(0) }, "", "GET /: connection reset"},
		{"resets an answer", func(c *net.TCPConn) {
			say(head+"Content-Length: 9\r\n\r\nhalf", "")(c)
			_ = c.SetLinger(0)
		}, "regex x", "GET /: reading the response body failed after 4 bytes: connection reset"},
		{"resets an answer whose status counts", func(c *net.TCPConn) {
			say(head+"Content-Length: 9\r\n\r\nhalf", "")(c)
			_ = c.SetLinger(0)
		}, "", "GET /: reading the response body failed after 4 bytes: connection reset"},
		{"hangs in an answer whose status counts", func(c *net.TCPConn) {
			say(head + "Content-Length: 9\r\n\r\nhalf")(c)
			wait(c)
		}, "", "GET /: reading the response body failed after 4 bytes: no answer within 1s"},
		{"a page without an end, whose status counts", endless(head+"\r\n", long, 0), "", "GET /: status 200"},
		{"half a head", say(head + "Content"), "",
			"GET /: the response ends before the empty line that must follow its headers"},
		{"half a head and silence", func(c *net.TCPConn) { say(head + "Content")(c); wait(c) }, "",
			"GET /: no answer within 1s"},
		{"a repeated secret", say("s3cr3t\r\n\r\n"), "}\nhttp_header X-Key s3cr3t\nurl {\npath /",
			`GET /: malformed HTTP response "********"`},
		{"silence", wait, "", "GET /: no answer within 1s"},
		{"another protocol", func(c *net.TCPConn) { say("SSH-2.0-OpenSSH_9\r\n")(c); wait(c) }, "",
			`GET /: malformed HTTP response "SSH-2.0-OpenSSH_9"`},
		{"half a page", say(head + "Content-Length: 9\r\n\r\nhalf"), "regex x", "GET /: reading the response " +
			"body failed after 4 bytes: the server closed the connection"},
		{"half a page, whose status counts", say(head + "Content-Length: 9\r\n\r\nhalf"), "", "GET /: status 200"},
		{"more than it says", func(c *net.TCPConn) {
			say(head + "Content-Length: 4\r\n\r\nwell, well")(c)
			wait(c)
		}, "regex ^well$", "GET /: status 200"},
		{"a length that is none", say(head + "Content-Length: -1\r\n\r\n"), "", "GET /: status 200"},
		{"no end but that of the connection", say(head+"\r\nwe", "ll"), "regex ^well$", "GET /: status 200"},
		{"the end of one direction", func(c *net.TCPConn) {
			say(head + "\r\nwell")(c)
			_ = c.CloseWrite()
			wait(c)
		}, "regex ^well$", "GET /: status 200"},
		{"chunks", func(c *net.TCPConn) {
			say(head+"Transfer-Encoding: chunked\r\n\r\n2\r\nwe", "\r\n2\r\nll\r", "\n0\r\n\r\n")(c)
			wait(c)
		}, "regex ^well$", "GET /: status 200"},
		{"bad chunks", say(head + "Transfer-Encoding: chunked\r\n\r\nwell\r\n"), "regex x",
			"GET /: reading the response body failed after 0 bytes: invalid byte in chunk length"},
		{"an interim answer", say("HTTP/1.1 100 Continue\r\n\r\n", head+"\r\n"), "", "GET /: status 200"},
		{"interim answers only", endless("", "HTTP/1.1 100 Continue\r\n\r\n", 0), "", "GET /: the response has more than 64 KiB of headers"},
		{"an endless line", endless(head+"X: ", strings.Repeat("x", 1000), 0), "", "GET /: the response has more than 64 KiB of headers"},
		{"an endless page", endless(head+"\r\n", long, 0), "regex x",
			"GET /: the response body exceeds 16 MiB; set \"path\" to a smaller page"},
		{"a long page", say(head + "\r\n" + long + "well"), "regex well$", "GET /: status 200"},
		{"a head in drops", endless(head, "X: y\r\n", 50*time.Millisecond), "",
			"GET /: the response is still incomplete after 4s; raise connect_timeout"},
		{"many pieces", say(strings.SplitAfter(head+
			"A: b\r\nC: d\r\nE: f\r\nG: h\r\nI: j\r\nK: l\r\nM: n\r\nO: p\r\n\r\nwell", "\n")...),
			"regex ^well$",
			"GET /: status 200"},
	} {
		cases.run(c.name, func(t *testing.T) {
			l, at := listen(t, "127.0.0.1:0")
			go func() {
				for {
					conn, err := l.AcceptTCP()
					if err != nil {
						return
					}
					go func() {
						_ = conn.SetDeadline(time.Now().Add(2 * time.Minute))
						_, _ = conn.Read(make([]byte, 1024))
						c.server(conn)
						_ = conn.Close()
					}()
				}
			}()
			k := check(t, at, "HTTP_GET {\n"+timeoutFor(c.want, "1")+"url {\npath /\n"+c.wants+"\n}\n}")
			k.DelayLoop.V = time.Second // less than four times connect_timeout, which limits the response
			r := attempt(t, k)
			if r.OK != strings.HasSuffix(r.Detail, "status 200") || r.Detail != c.want {
				t.Errorf("got %v %s, want %s", r.OK, r.Detail, c.want)
			}
		})
	}
}

// TestPageGoodbye shows that a server which listens on after its answer hears of a clean end.
func TestPageGoodbye(t *testing.T) {
	l, at := listen(t, "127.0.0.1:0")
	ends := make(chan error, 2)
	go func() {
		for range cap(ends) {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 1024))
			_, _ = io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n")
			_, err = c.Read(make([]byte, 1))
			ends <- err
			_ = c.Close()
		}
	}()
	if r := run(t, at, "HTTP_GET {\nurl {\npath /\n}\n}"); !r.OK {
		t.Error(r)
	}
	for range cap(ends) {
		if err := <-ends; err != io.EOF {
			t.Errorf("the server read %v, want a clean end", err)
		}
	}
}

// TestSlowPagesInTurn: a Batch connects again with the socket of a page that took a while, and
// waits for the next such page as well.
func TestSlowPagesInTurn(t *testing.T) {
	l, at := listen(t, "127.0.0.1:0")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 1024))
			time.Sleep(50 * time.Millisecond)
			_, _ = io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\n")
			_ = c.Close()
		}
	}()
	out := make(chan []probe.Answer, 1)
	b, err := probe.NewBatch(1, func(list []probe.Answer) { out <- list })
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := check(t, at, "HTTP_GET {\nurl {\npath /\n}\n}")
	for range 5 {
		b.Start([]probe.Attempt{{Check: c}})
		if r := (<-out)[0]; !r.OK {
			t.Fatal(r)
		}
	}
}
