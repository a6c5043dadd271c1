package speaker

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/poll"
	"quorate/internal/harness/routerlab"
	"quorate/internal/harness/testenv"
	"quorate/node/announce"
	"quorate/node/host/supervisor"
	"quorate/sim/netns"
)

// patience is shorter than the plans' restart time, so no test passes because stale routes expire.
const patience = 20 * time.Second

var (
	addr                 = netip.MustParseAddr
	router4, router6     = addr("10.0.0.254"), addr("2001:db8::fe")
	director4, director6 = addr("10.0.0.1"), addr("2001:db8::1")
	vip4, vip6, extraVIP = addr("198.51.100.1"), addr("2001:db8:1::1"), addr("198.51.100.2")

	binDir string
)

func TestMain(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		f.Value.Set("8") // the tests mostly wait
	}
	m.Run()
	os.RemoveAll(binDir)
}

var build = sync.OnceValue(func() (err error) {
	if binDir, err = os.MkdirTemp("", "speaker"); err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-ldflags=-s -w", "-o", binDir, "quorate/cmd/clusterbgp")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return os.Chmod(binDir, 0o755)
})

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually polls until f returns no complaint.
func eventually(t *testing.T, f func() string) {
	t.Helper()
	poll.Eventually(t, "the expected state", poll.Empty(f))
}

// lab has a director and a router's host. It plays the supervisor and the checker worker.
type lab struct {
	*testing.T
	net              *netns.Lab
	director, router *netns.Host
	plan             announce.Plan
	worker           *netns.Cmd
	checker          *supervisor.Conn
	workerEnd        *os.File
	report, entry    atomic.Pointer[supervisor.Message]

	mu       sync.Mutex
	repeated *announce.Plan
}

func newLab(t *testing.T) *lab {
	testenv.NeedRoot(t)
	testenv.Need(t, "ip", "ss")
	t.Parallel()
	check(t, build())
	network, err := netns.New(netns.Options{IPv6: true})
	check(t, err)
	t.Cleanup(func() { network.Close() })
	l := &lab{T: t, net: network, plan: announce.Plan{Director: "d1", LocalAS: 65010, HoldTime: 9 * time.Second,
		GracefulRestart: time.Minute, Routes: []announce.Route{{VIP: vip4, MED: 100}, {VIP: vip6, MED: 100}},
		Neighbors: []announce.Neighbor{{Addr: netip.AddrPortFrom(router4, 179), RemoteAS: 65000}}}}
	l.director, l.router = l.host("director", director4, director6), l.host("router", router4, router6)
	ours, theirs, err := supervisor.NewPair()
	check(t, err)
	defer ours.Close()
	l.checker, err = supervisor.OpenConn(ours)
	check(t, err)
	l.workerEnd = theirs
	t.Cleanup(func() { l.checker.Close(); theirs.Close() })
	go l.listen()
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(time.Second) {
			l.mu.Lock()
			l.checker.Send(supervisor.Message{Kind: supervisor.KindPlan, Plan: l.repeated})
			l.mu.Unlock()
		}
	}()
	return l
}

func (l *lab) listen() {
	for {
		switch m, err := l.checker.Recv(l.Context()); {
		case err != nil:
			return
		case m.Kind == supervisor.KindSessions:
			l.report.Store(&m)
		case m.Kind == supervisor.KindEntry:
			l.entry.Store(&m)
		}
	}
}

func (l *lab) host(name string, v4, v6 netip.Addr) *netns.Host {
	h, err := l.net.AddHost(name, v4.String()+"/24")
	check(l, err)
	l.run(h, "ip address add "+v6.String()+"/64 dev eth0 nodad")
	return h
}

func (l *lab) run(h *netns.Host, line string) string {
	l.Helper()
	words := strings.Fields(line)
	out, err := h.Command(l.Context(), words[0], words[1:]...).Output()
	check(l, err)
	return string(out)
}

// send sends the plan now and every second.
func (l *lab) send() {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.plan
	p.Routes, p.Neighbors = slices.Clone(p.Routes), slices.Clone(p.Neighbors)
	l.repeated = &p
	check(l, l.checker.Send(supervisor.Message{Kind: supervisor.KindPlan, Plan: &p}))
}

// start runs clusterbgp without privileges.
func (l *lab) start(env ...string) {
	l.send()
	var out strings.Builder
	cmd := l.director.Command(l.Context(), filepath.Join(binDir, "clusterbgp"), "--worker=bgp")
	cmd.Env, cmd.ExtraFiles = append(env, "QUORATE_CONNS=checker=3"), []*os.File{l.workerEnd}
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: 65534, Gid: 65534}
	check(l, cmd.Start())
	l.worker = cmd
	l.Cleanup(func() {
		if cmd.Wait(); out.Len() > 0 {
			l.Errorf("clusterbgp printed: %s", &out)
		}
	})
}

// session waits until the running worker reports a matching session with the plan's neighbor i.
func (l *lab) session(i int, ok func(announce.Session) bool) (s announce.Session) {
	l.Helper()
	eventually(l.T, func() string {
		if m := l.report.Load(); m != nil && m.PID == l.worker.Process.Pid && i < len(m.BGP.Sessions) {
			if s = m.BGP.Sessions[i]; ok(s) {
				return ""
			}
		}
		return fmt.Sprintf("unexpected session %+v", s)
	})
	return s
}

func up(s announce.Session) bool { return s.Up && s.Error == "" }

func says(text string) func(announce.Session) bool {
	return func(s announce.Session) bool { return strings.Contains(s.Error, text) && s.Todo != "" }
}

func (l *lab) startRouter(h *netns.Host, kind routerlab.Kind, n routerlab.Neighbor) *routerlab.Router {
	testenv.Need(l, "bgpd", "bird")
	r, err := routerlab.Start(l.Context(), routerlab.On(h), routerlab.Options{Kind: kind, Dir: l.TempDir(),
		AS: 65000, GracefulRestart: true, Neighbors: []routerlab.Neighbor{n}})
	check(l, err)
	l.Cleanup(func() {
		if l.Failed() {
			l.Log(r.Log())
		}
		r.Stop()
	})
	return r
}

func (l *lab) watch(h *netns.Host, vip netip.Addr) (w *routerlab.Watcher) {
	check(l, h.Do(func() (err error) { w, err = routerlab.Watch(vip); return }))
	l.Cleanup(w.Close)
	return w
}

// shows waits until the answer to a query contains every text.
func (l *lab) shows(r *routerlab.Router, query string, texts ...string) {
	l.Helper()
	eventually(l.T, func() string {
		out, err := r.Query(l.Context(), query)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Sprintf("%s lacks %q: %v\n%s", query, text, err, out)
			}
		}
		return ""
	})
}

func eachRouter(t *testing.T, test func(*lab, routerlab.Kind)) {
	t.Parallel()
	for _, kind := range []routerlab.Kind{routerlab.FRR, routerlab.BIRD} {
		t.Run(string(kind), func(t *testing.T) { test(newLab(t), kind) })
	}
}
