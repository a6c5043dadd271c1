package netnstests

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/websocket"

	"quorate/internal/harness/testenv"
)

const (
	applicationPort = 8000
	// thinkTime sets the pace of wrk, which sends each request as soon as it has the last answer.
	thinkTime = 25 * time.Millisecond
	// clientTimeout is how long a client waits for its next byte.
	clientTimeout = 5 * time.Second
	// longSteps is the number of reads of a download, and of messages on a WebSocket.
	longSteps = 30
)

// downloadFile is read slowly, so a director's kernel still has to send its end after the proxy has closed
// the socket.
var downloadFile = func() []byte {
	data := make([]byte, longSteps*8192)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails
	return data
}()

// serveApplication runs the server behind the proxies on rs1. Its answers repeat the name that the proxy has
// sent.
func (s *maintenanceSite) serveApplication() {
	s.addHost("rs1")
	ln, err := s.lab.Host("rs1").Listen("tcp", fmt.Sprint(":", applicationPort))
	s.check(err)
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(thinkTime)
		_, _ = io.WriteString(w, r.Header.Get("Director"))
	})
	mux.HandleFunc("/download", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Director", r.Header.Get("Director"))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(downloadFile))
	})
	mux.Handle("/echo", websocket.Handler(func(c *websocket.Conn) {
		for text := ""; websocket.Message.Receive(c, &text) == nil; {
			_ = websocket.Message.Send(c, text+c.Request().Header.Get("Director"))
		}
	}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(ln) }()
	s.Cleanup(func() { _ = server.Close() })
}

// A tally is what one kind of client has seen.
type tally struct {
	kind           string
	served, failed int
	detail         string
}

// startWrk runs wrk until stop.
func (s *maintenanceSite) startWrk(kind string, args ...string) (stop func() tally) {
	wrk, _ := testenv.Find("wrk")
	args = append(args, "--threads", "1", "--connections", strconv.Itoa(s.wrkConnections), "--duration", "1h",
		"--timeout", clientTimeout.String(), fmt.Sprintf("http://%v/", vip))
	var out strings.Builder
	cmd := s.lab.Host("client").Command(s.ctx, wrk, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	s.check(cmd.Start())
	return func() tally {
		s.check(cmd.Process.Signal(syscall.SIGINT))
		s.check(cmd.Wait())
		sum := func(pattern string) (total int) {
			for _, found := range regexp.MustCompile(pattern).FindAllStringSubmatch(out.String(), -1) {
				n, _ := strconv.Atoi(found[1]) // the pattern has only digits
				total += n
			}
			return total
		}
		lines := regexp.MustCompile(`(?:Latency|Socket errors|Non-2xx).*`).FindAllString(out.String(), -1)
		return tally{kind, sum(`(\d+) requests in`), sum(`(?:connect|read|write|timeout|responses:) (\d+)`),
			strings.Join(strings.Fields(strings.Join(lines, "; ")), " ")}
	}
}

// hanging counts the connections of the client's kernel that have had no data for too long. wrk notices a
// timeout only when the answer arrives.
func (s *maintenanceSite) hanging() tally {
	t := tally{kind: "hanging connections"}
	list := s.run("client", fmt.Sprint("ss -HOtni state established dst ", vip))
	for _, found := range regexp.MustCompile(`.*lastrcv:(\d+).*`).FindAllStringSubmatch(list, -1) {
		if ms, _ := strconv.Atoi(found[1]); time.Duration(ms)*time.Millisecond > clientTimeout {
			t.failed, t.detail = t.failed+1, found[0]
		}
	}
	return t
}

// longClients repeat a download or a WebSocket session. They start one after another, so some are always
// under way.
type longClients struct {
	running sync.WaitGroup
	stopped atomic.Bool

	mu sync.Mutex
	tally
	lastServed map[string]time.Time // by director
}

// A longSession returns the director that has served it.
type longSession func(c net.Conn, pause func()) (director string, err error)

func (s *maintenanceSite) startLong(kind string, session longSession) *longClients {
	const clients = 4
	l := &longClients{tally: tally{kind: kind}, lastServed: map[string]time.Time{}}
	one := func() (string, error) {
		c, err := s.dialVIP()
		if err != nil {
			return "", err
		}
		defer func() { _ = c.Close() }()
		return session(c, func() {
			time.Sleep(s.longTime / longSteps)
			_ = c.SetDeadline(time.Now().Add(clientTimeout))
		})
	}
	for k := range time.Duration(clients) {
		l.running.Go(func() {
			for time.Sleep(k * s.longTime / clients); !l.stopped.Load(); {
				if director, err := one(); l.record(director, err) != nil {
					time.Sleep(s.longTime / clients)
				}
			}
		})
	}
	s.Cleanup(func() { l.stop() })
	return l
}

func (l *longClients) record(director string, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failed, l.detail = l.failed+1, fmt.Sprint(time.Now().Format(time.StampMilli), " ", err)
	} else {
		l.served, l.lastServed[director] = l.served+1, time.Now()
	}
	return err
}

func (l *longClients) servedSince(director string, t time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastServed[director].After(t)
}

func (l *longClients) stop() tally {
	l.stopped.Store(true)
	l.running.Wait()
	return l.tally
}

// dialVIP opens a connection with a small receive buffer, so that the reader sets the pace of a download.
func (s *maintenanceSite) dialVIP() (c net.Conn, err error) {
	dialer := net.Dialer{Timeout: clientTimeout, KeepAlive: -1}
	dialer.Control = func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 8192)
		})
	}
	err = s.lab.Host("client").Do(func() (err error) {
		c, err = dialer.DialContext(s.ctx, "tcp", netip.AddrPortFrom(vip, 80).String())
		return err
	})
	if err != nil {
		return nil, err
	}
	return c, c.SetDeadline(time.Now().Add(clientTimeout))
}

func getOnce(c net.Conn, path string) (*http.Response, error) {
	const request = "GET %s HTTP/1.1\r\nHost: lab\r\nConnection: close\r\n\r\n"
	if _, err := fmt.Fprintf(c, request, path); err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(c), nil)
}

func slowDownload(c net.Conn, pause func()) (string, error) {
	resp, err := getOnce(c, "/download")
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	var got bytes.Buffer
	for ; err == nil; pause() {
		_, err = io.CopyN(&got, resp.Body, int64(len(downloadFile)/longSteps))
	}
	if resp.StatusCode != http.StatusOK || !bytes.Equal(got.Bytes(), downloadFile) {
		return "", fmt.Errorf("%s with %d bytes that are not the file: %w", resp.Status, got.Len(), err)
	}
	return resp.Header.Get("Director"), nil
}

func echoSession(c net.Conn, pause func()) (director string, err error) {
	config, err := websocket.NewConfig("ws://lab/echo", "http://lab/")
	if err != nil {
		return "", err
	}
	ws, err := websocket.NewClient(config, c)
	if err != nil {
		return "", err
	}
	for k := range longSteps {
		pause()
		sent, echo, isEcho := fmt.Sprintf("message %d through ", k), "", false
		if err := websocket.Message.Send(ws, sent); err != nil {
			return "", err
		}
		if err := websocket.Message.Receive(ws, &echo); err != nil {
			return "", err
		}
		if director, isEcho = strings.CutPrefix(echo, sent); !isEcho {
			return "", fmt.Errorf("the echo of %q is %q", sent, echo)
		}
	}
	return director, ws.Close()
}

// serving returns the director that answers a new client, or an error's text.
func (s *maintenanceSite) serving() string {
	c, err := s.dialVIP()
	if err != nil {
		return err.Error()
	}
	defer func() { _ = c.Close() }()
	resp, err := getOnce(c, "/")
	if err != nil {
		return err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	name, _ := io.ReadAll(resp.Body) // a part of it is no director's name
	return string(name)
}
