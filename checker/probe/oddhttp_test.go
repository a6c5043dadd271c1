package probe_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// serveTCP runs handle for every connection to a new loopback port, and then closes the connection.
func serveTCP(t testing.TB, address string, handle func(*net.TCPConn)) netip.AddrPort {
	l, at := listen(t, address)
	go func() {
		for {
			conn, err := l.AcceptTCP()
			if err != nil {
				return
			}
			go func() {
				_ = conn.SetDeadline(time.Now().Add(3 * time.Minute))
				handle(conn)
				_ = conn.Close()
			}()
		}
	}()
	return at
}

// Steps of a scripted server, besides the text that it sends.
const (
	pause = "<pause>" // long enough for the client to read what was sent
	hang  = "<hang>"  // until the client closes the connection
	reset = "<reset>"

	longPause = "<long pause>" // for a verdict that depends on separate reads
)

// play sends a script on conn, which may be a TLS connection on top of tcp.
func play(conn net.Conn, tcp *net.TCPConn, script []string) {
	for _, step := range script {
		switch step {
		case pause:
			time.Sleep(500 * time.Millisecond)
		case longPause:
			time.Sleep(4 * time.Second)
		case hang:
			_, _ = io.Copy(io.Discard, conn)
		case reset:
			_ = tcp.SetLinger(0)
			_ = tcp.Close()
		default:
			if _, err := io.WriteString(conn, step); err != nil {
				return
			}
		}
	}
}

func readRequest(conn net.Conn) (request string) {
	for r := bufio.NewReader(conn); !strings.HasSuffix(request, "\r\n\r\n"); {
		line, err := r.ReadString('\n')
		if request += line; err != nil {
			break
		}
	}
	return request
}

func digestOf(text string) string { return fmt.Sprintf("digest %x", md5.Sum([]byte(text))) }

const (
	statusOK = "HTTP/1.1 200 OK\r\n"
	chunked  = statusOK + "Transfer-Encoding: chunked\r\n\r\n"
	chunks   = "4\r\nall \r\n7\r\nis well\r\n0\r\n\r\n"
)

func (s *oddSite) addHTTP() {
	// url is the content of the url block. After a | follow settings of the check.
	add := func(name string, want verdicts, url string, script ...string) {
		url, settings, _ := strings.Cut(url, "|")
		s.add("http/"+name, want, serveTCP(s, "127.0.0.1:0", func(conn *net.TCPConn) {
			readRequest(conn)
			play(conn, conn, script)
		}), "HTTP_GET", settings+";url {;path /;"+url+";}")
	}
	const short, v11 = "|connect_timeout 2", "|http_protocol 1.1"
	well := digestOf("well")

	add("ordinary", bothUp, well, statusOK+"Content-Length: 4\r\n\r\nwell")
	add("status 503", bothDown, "", "HTTP/1.1 503 Busy\r\n\r\n")
	add("no response", bothDown, "")
	add("silence", bothDown, short, hang)
	add("HTTP/0.9", bothDown, "", "<html>well</html>\n")
	add("version 2", bothUp, "", "HTTP/2 200 OK\r\n\r\n")
	add("lower-case protocol", bothUp, "", "http/1.1 200 ok\r\n\r\n")
	add("ICY", bothUp, "", "ICY 200 OK\r\n\r\n")
	add("CGI Status line", bothUp, "", "Status: 200 OK\r\n\r\n")
	add("no protocol", bothUp, "", " 200 OK\r\n\r\n")
	add("byte order mark", bothUp, "", "\ufeff"+statusOK+"\r\n")
	add("echo -e printed literally", bothDown, "", "-e "+statusOK+"\r\n")
	add("output before the status line", bothUp, "", "1\n\n"+statusOK+"\r\n")
	add("CRLF before the status line", bothDown, "", "\r\n"+statusOK+"\r\n")
	add("empty reason phrase", bothUp, "", "HTTP/1.1 200 \r\n\r\n")
	add("no reason phrase", onlyOursUp, "", "HTTP/1.1 200\r\n\r\n")
	add("two spaces before the code", onlyOursUp, "", "HTTP/1.1  200 OK\r\n\r\n")
	add("four-digit code", bothDown, "", "HTTP/1.1 2000 OK\r\n\r\n")
	add("100 before 200", onlyOursUp, "", "HTTP/1.1 100 Continue\r\n\r\n"+statusOK+"\r\n")
	add("100 before 503", bothDown, "", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 503 Busy\r\n\r\n")
	add("103 expected", bothUp, "status_code 103", "HTTP/1.1 103 Early Hints\r\n\r\n"+statusOK+"\r\n")
	add("101 expected", bothUp, "status_code 101", "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	add("204 with a body", bothUp, well, "HTTP/1.1 204 No Content\r\n\r\nwell")

	add("header without a colon", bothUp, well, statusOK+"MySQL is running.\r\n\r\nwell")
	add("header without a colon, 503", bothDown, "", "HTTP/1.1 503 Down\r\nMySQL is down.\r\n\r\n")
	add("space in a header name", bothUp, "", statusOK+"Content Type : text/plain\r\n\r\n")
	add("control characters in a header", bothUp, "", statusOK+"X: \x00\x01\xff\r\n\r\n")
	add("indented first header", bothUp, "", statusOK+" X: y\r\n\r\n")
	add("folded header", bothUp, well, statusOK+"X: a\r\n\tb\r\n\r\nwell")
	add("3 KB of headers", bothUp, "", statusOK+"X: "+strings.Repeat("x", 3000)+"\r\n\r\n")
	add("20 KB of headers", onlyOursUp, well, statusOK+"X: "+strings.Repeat("x", 20000)+"\r\n\r\nwell")
	add("100 KB of headers", bothDown, "", statusOK+"X: "+strings.Repeat("x", 100000)+"\r\n\r\n")
	add("no empty line", bothDown, "", statusOK)
	add("bare LF", onlyOursUp, well, "HTTP/1.1 200 OK\nX: y\n\nwell")
	add("echo adds LF to CRLF", bothUp, well, statusOK+"\nContent-Type: text/plain\r\n\r\nwell")

	add("Content-Length too large", bothUp, well, statusOK+"Content-Length: 40\r\n\r\nwell")
	add("Content-Length too large, regex", bothUp, "regex well", statusOK+"Content-Length: 40\r\n\r\nwell")
	add("Content-Length too small", bothUp, well, statusOK+"Content-Length: 4\r\n\r\nwell, well")
	add("regex beyond Content-Length", bothUp, "regex well", statusOK+"Content-Length: 4\r\n\r\nall ", pause, "is well")
	add("two Content-Lengths", bothUp, well, statusOK+"Content-Length: 4\r\nContent-Length: 6\r\n\r\nwell!!")
	add("negative Content-Length", bothUp, well, statusOK+"Content-Length: -1\r\n\r\nwell")
	add("Content-Length is a word", bothUp, well, statusOK+"Content-Length: four\r\n\r\nwell")
	add("empty Content-Length", bothUp, digestOf(""), statusOK+"Content-Length:\r\n\r\nwell")
	add("space after Content-Length", bothUp, well, statusOK+"Content-Length: 2 \r\n\r\nwell")
	add("lower-case content-length", bothUp, well, statusOK+"content-length: 2\r\n\r\nwe", pause, "ll")
	add("X-Content-Length", bothUp, well, statusOK+"X-Content-Length: 4\r\n\r\nwell, well")
	add("wrong digest", bothDown, well, statusOK+"Content-Length: 4\r\n\r\nsick")

	add("digest of raw chunks", bothUp, digestOf(chunks)+v11, chunked+chunks)
	add("digest of decoded chunks", onlyOursUp, digestOf("all is well")+v11, chunked+chunks)
	add("wrong digest of chunks", bothDown, well+v11, chunked+chunks)
	add("chunks with a trailer", bothUp, digestOf("4\r\nwell\r\n0\r\nX: y\r\n\r\n")+v11,
		chunked+"4\r\nwell\r\n0\r\n", pause, "X: y\r\n\r\n")
	add("chunked, but no chunks", bothUp, well+v11, chunked+"well")
	add("no last chunk", bothUp, "regex well"+v11, chunked+"4\r\nwell\r\n")
	add("unknown Transfer-Encoding", bothUp, well, statusOK+"Transfer-Encoding: identity\r\n\r\nwell")
	add("regex across chunks", onlyOursUp, `regex "all is"`+v11, chunked+chunks)
	add("regex_no_match across chunks", bothUp, `regex "all is";regex_no_match`+v11, chunked+chunks)
	add("regex_no_match in a chunk", bothDown, `regex "is well";regex_no_match`+v11, chunked+chunks)
	add("regex across packets", bothUp, `regex "all is"`, statusOK+"\r\nal", pause, "l is well")
	add("regex in the headers only", bothUp, "regex well", statusOK+"X: well\r\n\r\nsick")
	add("regex in the status line, before the body", bothDown, "regex OK", statusOK+"\r\n", longPause, "sick")
	add("regex in the status line, with the body", bothUp, "regex OK", statusOK+"\r\nsick")
	add("regex in the status line, no body", bothDown, "regex OK", statusOK+"\r\n")
	add("regex in the status line, end of headers with the body", bothUp, "regex OK", statusOK, pause, "\r\nsick")
	add("regex_no_match in a header, with the body", bothDown, "regex sick;regex_no_match", statusOK+"X: sick\r\n\r\nwell")
	add("regex_no_match in a header, before the body", bothUp, "regex sick;regex_no_match", statusOK+"X: sick\r\n\r\n",
		longPause, "well")
	add("regex_no_match with ^", bothDown, "regex ^sick;regex_no_match", statusOK+"\r\n", longPause, "sick\n")
	add("regex_no_match beyond Content-Length", bothDown, "regex sick;regex_no_match",
		statusOK+"Content-Length: 4\r\n\r\nall is sick\n")
	add("regex with $", onlyOursUp, "regex well$", statusOK+"\r\nwell")
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, _ = io.WriteString(w, strings.Repeat("well", 100))
	_ = w.Close()
	add("gzip", bothUp, digestOf(zipped.String()), statusOK+"Content-Encoding: gzip\r\n\r\n"+zipped.String())

	add("no close", onlyOursUp, well+short, statusOK+"Content-Length: 4\r\n\r\nwell", hang)
	add("no close, regex", onlyOursUp, "regex well"+short, statusOK+"Content-Length: 4\r\n\r\nwell", hang)
	add("no close and no length", bothDown, short, statusOK+"\r\nwell", hang)
	add("hangs in the body", bothDown, short, statusOK+"Content-Length: 9\r\n\r\nwell", hang)
	add("hangs after a malformed chunk", bothDown, short+";http_protocol 1.1", chunked+"error\r\n", hang)
	add("reset after the body", onlyOursUp, "", statusOK+"Content-Length: 4\r\n\r\nwell", pause, reset)
	add("reset in the body", bothDown, "", statusOK+"Content-Length: 9\r\n\r\nwell", pause, reset)
	add("slow headers", bothUp, well, "HT", pause, "TP/1.1 20", pause, "0 OK\r\n\r", pause, "\nwell")
	slow := []string{statusOK + "\r\n"}
	for range 18 { // 9 s, which is more than four times connect_timeout
		slow = append(slow, pause, ".")
	}
	add("page that takes too long", bothUp, short+";delay_loop 8", slow...)
	add("digest of a page that takes too long", onlyKeepalivedUp, digestOf(strings.Repeat(".", 18))+short+";delay_loop 8",
		slow...)
	large := strings.Repeat("0123456789abcde\n", 17<<16)
	add("page over 16 MiB", bothUp, "regex 9abc", statusOK+"\r\n", large)
	add("digest of a page of 2 MiB", bothUp, digestOf(large[:2<<20]), statusOK+"\r\n", large[:2<<20])
	add("digest of a page over 16 MiB", onlyKeepalivedUp, digestOf(large), statusOK+"\r\n", large)
	add("regex after the first MiB", onlyKeepalivedUp, "regex well", statusOK+"\r\n", large[:2<<20], "well")
	add("regex ^ at the start of a packet", onlyKeepalivedUp, "regex ^well|connect_timeout 20", statusOK+"\r\nstatus:\n",
		pause, pause, pause, pause, "well\n")
	add("regex_no_match at the end", onlyKeepalivedUp, "regex sick$;regex_no_match", statusOK+"\r\nsick")
	add("regex that backtracks for too long", onlyKeepalivedUp, `regex "(x+x+)+y";regex_no_match`,
		statusOK+"\r\n"+strings.Repeat("x", 64)+"\n")

	// A page may depend on any detail of the request.
	for _, protocol := range []string{"1.0", "1.0C", "1.1"} {
		at := serveTCP(s, "127.0.0.1:0", func(conn *net.TCPConn) {
			play(conn, conn, []string{statusOK + "\r\n" + readRequest(conn)})
		})
		s.add("http/echo of request "+protocol, bothUp, at, "HTTP_GET",
			"http_protocol "+protocol+";url {;path /;"+digestOf(keepalivedRequest(protocol, at))+";}")
	}
}

func keepalivedRequest(protocol string, at netip.AddrPort) string {
	closing := "Connection: close\r\n"
	if protocol == "1.0" {
		closing = ""
	}
	return fmt.Sprintf("GET / HTTP/%s\r\nUser-Agent: KeepAliveClient\r\n%sHost: %s\r\n\r\n", protocol[:3], closing, at)
}
