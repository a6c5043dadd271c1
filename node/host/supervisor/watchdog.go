package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"quorate/internal/base/boost"
	"quorate/internal/program/dropin"
	"quorate/node/host/clock"
	"quorate/node/host/internal/asynclog"
)

// Worker is one process the watchdog keeps running.
type Worker struct {
	Name string   // vrrp, checker, cluster
	Args []string // after --worker=NAME
	// Program is run instead of WatchConfig.Executable. The others go on without it if it cannot
	// be.
	Program string
	// StandIn is the worker that runs, with the same arguments, while this one crashes again and
	// again and waits to be started. Empty: none.
	StandIn string
	// Grant is asked before each start for what this process is given. nil: nothing.
	Grant func() (Grant, error)
	// Grace is called at once when it has died and the next one is about to be started, by a thread
	// that ends afterwards. nil: nothing is done.
	Grace func()
	// Demand, if set, delays the first start until it is closed. The death of such a worker never
	// stops the others.
	Demand <-chan struct{}
	// Serves makes this an auxiliary of the named worker, its only peer. It starts when that worker sends
	// it a message, shares its network namespace, and is idle again when it exits with status 0.
	Serves string
}

// WatchConfig says what Watch runs.
type WatchConfig struct {
	Workers []Worker
	// Pairs names the workers that talk to each other: each pair gets a socket pair that
	// outlives both, see InheritedConn.
	Pairs [][2]string
	// Standalone gives a young worker's PermanentExit of 1, 2 or 4 keepalived's meaning: the
	// configuration cannot work, so the parent stops with that status. In a cluster the next
	// generation may repair it, so the worker is started again.
	Standalone bool
	// Settled is how long a worker must have run for its crashes to be over. 0: a minute.
	Settled time.Duration
	// DontRespawn ends everything when a worker dies.
	DontRespawn bool
	// Upgraded says that the first workers take the place of others (see Inherits).
	Upgraded bool
	// Ready is the worker whose NotifyReady makes systemd consider the service started. Empty: the
	// first.
	Ready  string
	Logger *slog.Logger
	// Started, if set, is called when that worker is ready for the first time.
	Started func()

	// StopTimeout is how long workers may take to stop before they are killed. 0: 5 s, as
	// keepalived's child_wait_time.
	StopTimeout time.Duration
	// Executable is what is run. Empty: /proc/self/exe, the running binary even if its file was
	// replaced.
	Executable string
	// Binary is the file that SignalUpgrade starts; empty: there is no upgrade.
	Binary string

	thread   chan<- func() // see onThread
	flushLog func()        // set by Watch
}

// ExitError is returned by Watch when the end of a worker is that of the parent, with the same
// status.
type ExitError struct {
	Worker string
	Code   int
	How    string // it died, if it is not started again for that reason
}

func (e *ExitError) Error() string {
	if e.How != "" {
		return fmt.Sprintf("worker %s died (%s) and is not restarted because clusterd runs with -R (--dont-respawn)",
			e.Worker, e.How)
	}
	return fmt.Sprintf("worker %s exited with status %d; restarting it would not help", e.Worker, e.Code)
}

// Watch starts the workers and keeps them running until SIGTERM, SIGINT or the end of ctx; then it
// ends them and returns nil. SIGHUP is passed on, SignalUpgrade is in upgrade.go. It is the small
// parent of the daemon: it owns no address, no socket but the pairs, and no configuration.
//
// Watch locks its OS thread, and starts the stand-in and the new binary from it: the kernel sends a
// child its parent-death signal when the *thread* that started it ends, and Go ends threads as it
// likes. The loop has another goroutine, because it takes two threads to wake a locked one.
func Watch(ctx context.Context, cfg WatchConfig) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	SealInherited() // not all workers are to have what somebody has left open for root
	sigs := make(chan os.Signal, 16)
	signal.Notify(sigs, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2,
		SignalJSON, SignalStatsClear, SignalUpgrade)
	defer signal.Stop(sigs)
	calls, result := make(chan func()), make(chan error)
	cfg.thread = calls
	logging, endLog := context.WithCancel(context.WithoutCancel(ctx))
	defer endLog()
	cfg.Logger, cfg.flushLog = asynclog.New(logging, cfg.Logger)
	defer cfg.flushLog()
	go func() { result <- watch(ctx, cfg, sigs) }()
	for {
		select {
		case f := <-calls:
			f()
		case err := <-result:
			return err
		}
	}
}

// onThread runs f on the thread of Watch.
func (w *watchdog) onThread(f func() error) error {
	if w.thread == nil {
		return f()
	}
	result := make(chan error)
	w.thread <- func() { result <- f() }
	return <-result
}

// SignalJSON asks for keepalived.json: SIGRTMIN+2 as the C library counts (keepalived
// --signum=JSON).
const SignalJSON = syscall.Signal(36)

// SignalStatsClear asks for keepalived.stats, and then resets its counters (keepalived --signum=STATS_CLEAR).
const SignalStatsClear = syscall.Signal(63)

// child is a Worker and what became of it.
type child struct {
	Worker
	conns   []inherited
	cmd     *exec.Cmd // nil while dead
	started time.Time
	delay   time.Duration // before the latest restart; -1: never restarted
	timer   *time.Timer
	crashes int       // in a row
	idle    bool      // an auxiliary worker that is not needed
	reload  bool      // asked for while dead
	ready   bool      // cmd has reported that it is up, so it handles SIGHUP
	missed  bool      // a reload was asked for before that
	standIn *exec.Cmd // nil: none runs
	pulse   *pulse    // of cmd
	verdict string    // why the watchdog ended cmd itself
	died    string    // how the one before cmd ended, until the next one has been told
}

type inherited struct {
	peer string
	f    *os.File
}

type death struct {
	c     *child
	state *os.ProcessState
}

type watchdog struct {
	WatchConfig
	children  []*child
	held      []*time.Timer // see holdBack
	deaths    chan death
	starts    chan *child
	steady    chan *exec.Cmd // has run for as long as Settled
	ready     chan string
	done      chan struct{} // closed when nobody reads the channels above any more
	sign      *os.File      // see WatchdogSign
	shown     *os.File      // the same, to read
	shelf     []*os.File    // see openShelf
	stopping  bool
	upgrading bool        // see WatchdogSign.Upgrading
	final     atomic.Bool // no worker is started again
	told      bool
}

func watch(ctx context.Context, cfg WatchConfig, sigs <-chan os.Signal) error {
	w := &watchdog{WatchConfig: cfg}
	if err := w.prepare(); err != nil {
		return err
	}
	defer w.closePairs()
	defer close(w.done)
	if err := w.openSign(); err != nil {
		return err
	}
	defer func() { _, _ = w.sign.Close(), w.shown.Close() }()
	look, err := clock.NewAlarm()
	if err != nil {
		return err
	}
	defer look.Close()
	if w.Upgraded && w.Ready != "vrrp" { // no other worker ends a boost that it inherits
		boost.End()
	}
	for _, c := range w.children {
		if c.idle {
			continue
		}
		if c.Demand != nil {
			go func() {
				select {
				case <-c.Demand:
					deliver(w, w.starts, c)
				case <-w.done:
				}
			}()
			continue
		}
		if w.Upgraded && c.Name != w.Ready {
			w.holdBack(c)
			continue
		}
		err := w.start(c)
		if err != nil && c.Program == "" {
			w.stop()
			return fmt.Errorf("start worker %s: %w", c.Name, err)
		}
		if err != nil {
			w.later(c, err)
		}
	}
	if w.Upgraded {
		boost.End()
	}
	time.AfterFunc(2*time.Second, shrink) // the workers have started by then
	look.SetPulse(lookEvery)
	for {
		select {
		case <-look.C:
			if look.Rang() {
				w.lookAfter()
				w.reapOrphans()
				look.SetPulse(w.nextLook())
			}
		case <-ctx.Done():
			w.Logger.Info("Stopping", "cause", context.Cause(ctx))
			w.stop()
			return nil
		case s := <-sigs:
			if s == syscall.SIGHUP {
				w.Logger.Info("Reloading ...")
				w.reloadAll()
				w.hurry() // it may have been the configuration
				continue
			}
			if s == SignalUpgrade {
				w.Logger.Error("The upgrade failed; the old binary keeps running", "error", w.upgrade(ctx))
				continue
			}
			if s == syscall.SIGUSR1 || s == syscall.SIGUSR2 || s == SignalJSON || s == SignalStatsClear { // dumps
				for _, c := range w.children {
					if c.cmd != nil && c.Name == "vrrp" {
						_ = c.cmd.Process.Signal(s)
					}
				}
				continue
			}
			w.Logger.Info("Stopping", "signal", s.String())
			w.stop()
			return nil
		case d := <-w.deaths:
			if err := w.died(d); err != nil {
				w.stop()
				return err
			}
		case c := <-w.starts:
			if err := w.start(c); err != nil {
				w.later(c, err)
			}
			look.SetPulse(lookEvery)
		case cmd := <-w.steady:
			w.settled(cmd)
		case name := <-w.ready:
			if name == w.Ready && !w.told {
				w.told = true
				w.releaseHeld()
				w.Logger.Info("Startup complete")
				w.sdNotify(daemon.SdNotifyReady)
				if w.Started != nil {
					w.Started()
				}
			}
			w.becameReady(w.find(name))
		}
	}
}

func (w *watchdog) prepare() error {
	if len(w.Workers) == 0 {
		return errors.New("no worker to run")
	}
	w.Logger = cmp.Or(w.Logger, slog.Default())
	w.Settled = cmp.Or(w.Settled, time.Minute)
	w.StopTimeout = cmp.Or(w.StopTimeout, 5*time.Second)
	w.Executable = cmp.Or(w.Executable, "/proc/self/exe")
	w.Ready = cmp.Or(w.Ready, w.Workers[0].Name)
	w.deaths = make(chan death)
	w.starts = make(chan *child)
	w.steady = make(chan *exec.Cmd)
	w.ready = make(chan string)
	w.done = make(chan struct{})
	for _, wk := range w.Workers {
		w.children = append(w.children, &child{Worker: wk, delay: -1, idle: wk.Serves != ""})
	}
	for _, p := range w.Pairs {
		a, b := w.find(p[0]), w.find(p[1])
		if a == nil || b == nil {
			w.closePairs()
			return fmt.Errorf("internal error: cannot connect workers %s and %s: one of them is not "+
				"configured to run", p[0], p[1])
		}
		fa, fb, err := NewPair()
		if err != nil {
			w.closePairs()
			return err
		}
		a.conns = append(a.conns, inherited{b.Name, fa})
		b.conns = append(b.conns, inherited{a.Name, fb})
	}
	return w.openShelf()
}

func (w *watchdog) find(name string) *child {
	i := slices.IndexFunc(w.children, func(c *child) bool { return c.Name == name })
	if i < 0 {
		return nil
	}
	return w.children[i]
}

func (w *watchdog) closePairs() {
	for _, c := range w.children {
		for _, in := range c.conns {
			_ = in.f.Close()
		}
	}
}

func (w *watchdog) start(c *child) error {
	w.dismiss(c)
	namespace, err := w.namespaceFor(c)
	if err != nil {
		return err
	}
	defer func() { _ = namespace.Close() }()
	r, pw, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _ = pw.Close() }()
	var given Grant
	if c.Grant != nil {
		if given, err = c.Grant(); err != nil {
			_ = r.Close()
			return err
		}
		defer given.close()
	}
	var words []string
	files := []*os.File{pw, w.shown}
	for _, in := range c.conns {
		words = append(words, fmt.Sprintf("%s=%d", in.peer, 3+len(files)))
		files = append(files, in.f)
	}
	if given.Socket != nil {
		words = append(words, fmt.Sprintf("%s=%d", socketName, 3+len(files)))
		files = append(files, given.Socket)
	}
	cmd := &exec.Cmd{
		Path: cmp.Or(c.Program, w.Executable),
		Args: append([]string{dropin.Current().ProcessName(c.Name), "--worker=" + c.Name}, c.Args...),
		Env: append(append(workerEnv(), EnvReady+"=3", envSign+"=4", envConns+"="+
			strings.Join(words, ","), envAsRoot+"="+given.AsRoot), w.inheritance(c)...),
		Stdin:      nil,
		Stdout:     os.Stdout,
		Stderr:     os.Stderr,
		ExtraFiles: files,
		SysProcAttr: &syscall.SysProcAttr{
			// A worker must not outlive the watchdog: nobody would restart or stop it.
			Pdeathsig: syscall.SIGTERM,
			// A ^C at the terminal is for the parent, which stops the workers in order.
			Setpgid: true,
		},
	}
	given.namespace = namespace
	ended, err := given.launch(cmd, w.grace(c))
	if err != nil {
		_ = r.Close()
		return err
	}
	life := &pulse{line: &lifelineEnd{fd: -1}}
	c.cmd, c.pulse, c.started, c.reload, c.verdict, c.died = cmd, life, time.Now(), false, "", ""
	c.ready, c.missed = false, false
	w.Logger.Info("worker started", "worker", c.Name, "pid", cmd.Process.Pid)
	if c.crashes >= loopAfter {
		time.AfterFunc(w.Settled, func() { deliver(w, w.steady, cmd) })
	}
	go life.line.follow(r, ended, func() { deliver(w, w.ready, c.Name) })
	go func() {
		<-ended
		deliver(w, w.deaths, death{c, cmd.ProcessState})
	}()
	return nil
}

func deliver[T any](w *watchdog, ch chan<- T, v T) {
	select {
	case ch <- v:
	case <-w.done:
	}
}

// workerEnv is our environment without what is meant for this process alone.
func workerEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(s string) bool {
		name, _, _ := strings.Cut(s, "=")
		return strings.HasPrefix(name, "WATCHDOG_") || slices.Contains([]string{"NOTIFY_SOCKET", envConns, EnvReady,
			envSign, envDied, envCrashes, envProbation, envInherits, envAsRoot, envUnobserved}, name)
	})
}

// died logs a death and arranges the restart, or returns an *ExitError.
func (w *watchdog) died(d death) error {
	pid := d.c.cmd.Process.Pid
	ran := time.Since(d.c.started)
	d.c.cmd = nil
	how, code := "killed by "+SignalName(d.state), -1
	if d.state.Exited() {
		code = d.state.ExitCode()
		how = fmt.Sprintf("exited with status %d", code)
	}
	if d.c.idle = d.c.Serves != "" && code == 0; w.stopping || d.c.idle {
		w.Logger.Info("worker stopped", "worker", d.c.Name, "pid", pid, "how", how)
		return nil
	}
	if code := code - permanentExit; w.Standalone && d.c.essential() && ran < firstMoments &&
		(code == 1 || code == 2 || code == 4) {
		w.Logger.Error("worker failed permanently", "worker", d.c.Name, "pid", pid, "how",
			fmt.Sprintf("exited with status %d", code))
		return &ExitError{Worker: d.c.Name, Code: code}
	}
	if w.DontRespawn && d.c.essential() {
		w.Logger.Error("worker died, and is not restarted because clusterd runs with -R (--dont-respawn)",
			"worker", d.c.Name, "pid", pid, "how", how)
		return &ExitError{Worker: d.c.Name, Code: max(code, 1), How: how}
	}
	d.c.died = cmp.Or(d.c.verdict, how)
	delay := w.again(d.c, ran)
	w.crashed(d.c, "worker", d.c.Name, "pid", pid, "how", how, "ran", ran.Round(time.Millisecond),
		"restart_in", delay)
	return nil
}

// SignalName is a signal in words, SIGTERM for instance.
func SignalName(s *os.ProcessState) string {
	ws, ok := s.Sys().(syscall.WaitStatus)
	if !ok || !ws.Signaled() {
		return s.String()
	}
	name := ws.Signal().String()
	if ws.CoreDump() {
		name += ", core dumped"
	}
	return fmt.Sprintf("signal %d (%s)", ws.Signal(), name)
}

func (w *watchdog) signal(s syscall.Signal, which func(*child) bool) {
	for _, c := range w.children {
		if c.cmd != nil && which(c) {
			_ = c.cmd.Process.Signal(s) // one that has just ended is reaped by its own goroutine
		}
	}
}

func (w *watchdog) alive(which func(*child) bool) bool {
	return slices.ContainsFunc(w.children, func(c *child) bool { return c.cmd != nil && which(c) })
}

// lastWords is how long the kernel goes on to tell of connections when their addresses have gone.
const lastWords = 150 * time.Millisecond

// stop ends every worker: TERM, and KILL for those that have not gone in time. In a cluster the
// vrrp worker is the first one: who takes over its addresses is then told of the last connections.
// The cluster worker is the last one, since it writes down how the others end.
func (w *watchdog) stop() {
	w.stopping = true
	w.final.Store(true)
	w.sdNotify(daemon.SdNotifyStopping)
	w.noticeStop()
	named := func(name string) func(*child) bool { return func(c *child) bool { return c.Name == name } }
	if !w.Standalone && w.alive(named("cluster")) && w.alive(named("vrrp")) && w.alive(named("checker")) {
		w.end(syscall.SIGTERM, named("vrrp"))
		time.Sleep(lastWords)
	}
	w.end(syscall.SIGTERM, func(c *child) bool { return c.Name != "cluster" })
	w.end(syscall.SIGTERM, func(*child) bool { return true })
}

// end ends some of the workers and waits for them; for good, since stopping is set.
func (w *watchdog) end(s syscall.Signal, which func(*child) bool) {
	for _, c := range w.children {
		if c.timer != nil {
			c.timer.Stop()
		}
		w.dismiss(c)
	}
	w.signal(s, which)
	w.signal(syscall.SIGCONT, which) // one that was stopped would hear of it too late
	limit := time.NewTimer(w.StopTimeout)
	defer limit.Stop()
	for w.alive(which) {
		select {
		case d := <-w.deaths:
			_ = w.died(d) // only logs while stopping
		case <-w.ready:
		case <-w.starts: // the timer was faster; it stays dead
		case <-w.steady:
		case <-limit.C:
			for _, c := range w.children {
				if c.cmd != nil && which(c) {
					w.Logger.Error("worker did not stop in time; killing it", "worker", c.Name, "pid",
						c.cmd.Process.Pid)
				}
			}
			w.signal(syscall.SIGKILL, which)
		}
	}
}

func (w *watchdog) sdNotify(state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		w.Logger.Warn("cannot notify systemd", "state", state, "error", err)
	}
}
