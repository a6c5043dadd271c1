package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"quorate/agent"
	"quorate/api"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/cluster/flows"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/console"
	"quorate/ipvs/connsync"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

func TestMain(m *testing.M) {
	// The scripts mostly wait for elections and push watches, so run more of them than there are CPUs.
	_ = flag.Set("test.parallel", "10")
	testscript.Main(m, map[string]func(){"clusterctl": func() { os.Exit(realMain()) },
		"listening": listening})
}

// TestScripts runs clusterctl as an operator would, against cluster workers with the real raft
// store on loopback.
//
//	start d1          run the cluster worker of $WORK/d1 (made by init or join); its socket is $WORK/d1.run/ctl.sock
//	stop d1           end it
//	await d1 TEXT     until "clusterctl status" of d1 contains TEXT, at most a minute
//	until RE ARG...   run "clusterctl ARG..." on d1 until its output matches RE; stdout then has that output
//	etcd              start an etcd of three members; ETCD is what --etcd wants
//	foreign d1        d1's vrrp worker follows a router that is not a member, once it has a configuration
//	refuse d1 TEXT    d1's checker refuses every generation with TEXT from now on; without TEXT it obeys again
//
// ADDR1 … ADDR4 are free addresses on loopback, DOCS is the directory of the manual.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:   "testdata/script",
		Setup: setup,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"start": cmdStart, "halt": cmdStop, "await": cmdWait, "refuse": cmdRefuse,
			"etcd": cmdEtcd, "until": cmdUntil, "foreign": cmdForeign,
		},
	})
}

type key struct{}

func cmdEtcd(ts *testscript.TestScript, _ bool, _ []string) {
	e := etcdtest.Start(ts.Value(key{}).(*workers).t, etcdtest.Config{Members: 3, Election: 5 * time.Second})
	ts.Setenv("ETCD", strings.Join(e.Endpoints, ","))
}

// addresses counts the addresses given out to scripts.
var addresses atomic.Uint32

// workers are the running cluster workers of one script.
type workers struct {
	t       testing.TB
	mu      sync.Mutex
	running map[string]*director
}

type director struct {
	cancel  context.CancelFunc
	done    chan error
	checker *worker
	vrrp    *worker
}

func setup(e *testscript.Env) error {
	l := &workers{t: e.T().(testing.TB), running: map[string]*director{}}
	// Before the first command, because a skip in the middle would wait for those in the background.
	script, err := os.ReadFile(filepath.Join("testdata/script", filepath.Base(l.t.Name())+".txt"))
	if err != nil {
		return err
	}
	if bytes.Contains(script, []byte("\nstart ")) {
		testenv.Slow(l.t)
	}
	e.Values[key{}] = l
	for i := 1; i <= 4; i++ {
		// IP addresses of their own: a port of 127.0.0.1 found free may be taken before it is
		// listened on.
		pid, n := os.Getpid(), addresses.Add(1)
		e.Setenv(fmt.Sprint("ADDR", i), fmt.Sprintf("127.%d.%d.%d:%d", 1+pid%250, pid/250%250, 1+n%250,
			8470+n/250))
	}
	e.Setenv("USER", "alice")
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	e.Setenv("DOCS", filepath.Join(here, "../../docs"))
	e.Setenv("QUORATE_SOCKET", filepath.Join(e.WorkDir, "d1.run", "ctl.sock"))
	e.Defer(func() {
		for _, d := range l.running {
			d.cancel()
			<-d.done
		}
	})
	return nil
}

func cmdStart(ts *testscript.TestScript, _ bool, args []string) {
	l := ts.Value(key{}).(*workers)
	name := args[0]
	ctx, cancel := context.WithCancel(context.Background())
	vrrp := newWorker("vrrp")
	d := &director{cancel: cancel, done: make(chan error, 1), checker: newWorker("checker"), vrrp: vrrp}
	d.checker.owner = strings.HasSuffix(name, "1")
	e, err := connsync.Conn{Protocol: unix.IPPROTO_TCP, State: 1, Timeout: 900,
		Client:  netip.MustParseAddrPort("10.0.0.9:99"),
		Virtual: netip.MustParseAddrPort("10.0.0.100:80"),
		Server:  netip.MustParseAddrPort("10.0.0.11:80")}.Entry()
	ts.Check(err)
	d.checker.conn = e
	for i := 1; i <= 4; i++ {
		if strings.HasSuffix(name, fmt.Sprint(i)) {
			vrrp.instance(name, 120-10*i)
		}
	}
	vrrp.director, vrrp.saved = name, &generations.Dir{Path: ts.MkAbs(name + "/generations")}
	run := ts.MkAbs(name + ".run")
	cfg := agent.Config{StateDir: ts.MkAbs(name), RunDir: run, Version: "test", VRRP: vrrp,
		Checker: d.checker,
		Interfaces: func(string) (map[string][]netip.Prefix, error) {
			return map[string][]netip.Prefix{"eth0": nil, "lo": nil}, nil
		}}
	go func() { d.done <- agent.Run(ctx, cfg) }()
	l.mu.Lock()
	l.running[name] = d
	l.mu.Unlock()
	cl := api.NewClient(filepath.Join(run, "ctl.sock"))
	defer cl.Close()
	await(ts, name+" is up", func() (bool, string) {
		n, err := cl.Node(ctx)
		if err != nil {
			return false, err.Error()
		}
		return n.StoreError == "" || n.Removed != nil, n.StoreError
	})
}

func cmdStop(ts *testscript.TestScript, _ bool, args []string) {
	l := ts.Value(key{}).(*workers)
	d := l.running[args[0]]
	d.cancel()
	ts.Check(<-d.done)
	delete(l.running, args[0])
}

func cmdWait(ts *testscript.TestScript, _ bool, args []string) {
	socket := ts.MkAbs(args[0] + ".run/ctl.sock")
	cmdUntil(ts, false, []string{regexp.QuoteMeta(args[1]), "status", "--socket", socket})
}

func cmdUntil(ts *testscript.TestScript, _ bool, args []string) {
	want, err := regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	command := args[1:]
	if !slices.Contains(command, "--socket") {
		command = append([]string{"--socket", ts.Getenv("QUORATE_SOCKET")}, command...)
	}
	var b strings.Builder
	await(ts, fmt.Sprintf("%v shows %s", command, args[0]), func() (bool, string) {
		b.Reset()
		code := execute(context.Background(), command, console.Streams{Out: &b, Err: &b})
		return code == 0 && want.MatchString(b.String()), b.String()
	})
	console.Say(ts.Stdout(), "%s", b.String())
}

func await(ts *testscript.TestScript, what string, f func() (bool, string)) {
	ts.Check(poll.Until(context.Background(), poll.Limit, what, func() error {
		if ok, got := f(); !ok {
			return fmt.Errorf("last seen:\n%s", got)
		}
		return nil
	}))
}

func cmdRefuse(ts *testscript.TestScript, _ bool, args []string) {
	w := ts.Value(key{}).(*workers).running[args[0]].checker
	w.mu.Lock()
	defer w.mu.Unlock()
	w.refuse = strings.Join(args[1:], " ")
}

func cmdForeign(ts *testscript.TestScript, _ bool, args []string) {
	w := ts.Value(key{}).(*workers).running[args[0]].vrrp
	w.mu.Lock()
	defer w.mu.Unlock()
	in := w.insts[0]
	in.State, in.Master = "BACKUP", netip.MustParseAddr("10.0.0.9")
	w.insts = []node.InstanceStatus{in}
	w.heard = []node.HeardRouter{{Interface: "eth0", Family: "ipv4", VRID: 51, Address: in.Master,
		MAC: "02:00:00:00:00:09", Priority: 200, VIPs: []string{"10.0.0.100"}, Ours: true}}
}

// worker stands for the vrrp or checker worker: it runs what it is told, at once, and says so once
// a second.
type worker struct {
	name string
	out  chan supervisor.Message

	director string
	saved    *generations.Dir // has the overrides

	mu     sync.Mutex
	gen    int64
	refuse string
	insts  []node.InstanceStatus
	heard  []node.HeardRouter
	owner  bool   // of the address, with one connection
	conn   []byte // as the kernel tells of it
}

func newWorker(name string) *worker {
	return &worker{name: name, out: make(chan supervisor.Message, 100)}
}

// instance makes d1 the owner of a VIP and all others its backups.
func (w *worker) instance(director string, priority int) {
	state := "BACKUP"
	if director == "d1" {
		state = "MASTER"
	}
	w.insts = []node.InstanceStatus{{Name: "VI_1", Interface: "eth0", VRID: 51, State: state,
		Priority: priority,
		Base:     priority,
		VIPs:     []string{"10.0.0.100/32"}, Reason: "startup", Since: time.Date(2026, 11, 20, 13, 0, 0, 0,
			time.UTC)}}
}

func (w *worker) Send(m supervisor.Message) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if q := m.Question; q != nil { // every director has one service and one connection
		answer := `{"services":[{"service":"tcp 10.0.0.100:80","up":1,"total":1,"quorum":1,"servers":[{"server":"10.0.0.11:80","up":true,"weight":1}],"kernel":[{"protocol":"TCP","address":"10.0.0.100:80","scheduler":"rr"}]}]}`
		if q.Conns != nil {
			answer = `{"total":1,"connections":[{"protocol":"TCP","client":"10.0.0.9:99","virtual":"10.0.0.100:80","server":"10.0.0.11:80","state":"SYN_RECV"}]}`
		}
		w.out <- supervisor.Message{Kind: supervisor.KindAnswer, Worker: w.name, ID: q.ID, Part: 1,
			Last: true,
			Data: []byte(answer)}
	}
	if m.Flows != nil && m.Flows.Inject != nil {
		w.share(supervisor.Flows{Injected: &flows.Injected{Seq: m.Flows.Inject.Seq}})
	}
	if m.Flows != nil && m.Flows.Scan != nil { // it has reported its only connection
		w.share(supervisor.Flows{Seq: 1, Heard: &flows.Heard{ScanEnd: m.Flows.Scan.ID}})
	}
	if m.Flows != nil && m.Flows.Probe != nil {
		w.share(supervisor.Flows{Seq: 1, Heard: &flows.Heard{Marker: m.Flows.Probe.ID}})
	}
	if m.Kind == supervisor.KindOrders && w.saved != nil {
		w.applyDrain()
	}
	if m.Kind != supervisor.KindApply {
		return nil
	}
	if w.name == "checker" && w.gen == 0 {
		vip := []netip.Addr{netip.MustParseAddr("10.0.0.100")}
		host := flows.Host{Moving: vip, Fresh: true}
		if w.owner {
			host.Here = vip
		}
		w.share(supervisor.Flows{Host: &host}, supervisor.Flows{Programmed: &flows.Programmed{}})
		if w.owner {
			w.share(supervisor.Flows{Seq: 1, Heard: &flows.Heard{Entries: w.conn, Count: 1}})
		}
	}
	if w.refuse != "" {
		w.out <- supervisor.Message{Kind: supervisor.KindApplied, Worker: w.name, Generation: m.Generation,
			Error: w.refuse}
		return nil
	}
	w.gen = m.Generation
	w.out <- supervisor.Message{Kind: supervisor.KindApplied, Worker: w.name, Generation: m.Generation}
	return nil
}

// applyDrain reports the director's saved drain, but moves no VIP.
func (w *worker) applyDrain() {
	orders, _ := w.saved.VIPOrders()
	at := slices.IndexFunc(orders, func(o node.VIPOrder) bool { return o.Node == w.director && o.Drains() })
	w.insts = slices.Clone(w.insts)
	for k := range w.insts {
		if w.insts[k].Order = nil; at >= 0 {
			w.insts[k].Order = &orders[at]
		}
	}
}

// share says something about connections.
func (w *worker) share(list ...supervisor.Flows) {
	for _, f := range list {
		w.out <- supervisor.Message{Kind: supervisor.KindFlows, Worker: w.name, Flows: &f}
	}
}

func (w *worker) Recv(ctx context.Context) (supervisor.Message, error) {
	select {
	case <-ctx.Done():
		return supervisor.Message{}, ctx.Err()
	case m := <-w.out:
		return m, nil
	case <-time.After(300 * time.Millisecond):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	insts, heard := w.insts, w.heard
	if w.gen == 0 {
		insts, heard = nil, nil
	}
	return supervisor.SplitStatus(supervisor.Message{Worker: w.name, PID: 42, Generation: w.gen}, insts, nil,
		nil, heard...)[0], nil
}
