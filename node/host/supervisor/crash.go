package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"time"

	"quorate/node"
)

// Restart delays: the first death costs nothing, then 0.1 s, doubling. A worker that has run for a
// minute starts the series anew. keepalived waits a second from the second death on, by which time
// a vrrp worker that is killed again could not adopt its addresses any more.
const (
	firstMoments = 5 * time.Second
	backoffMin   = 100 * time.Millisecond
	backoffMax   = 30 * time.Second
	loopAfter    = 3                      // deaths in a row: now it is a loop
	standInFrom  = 300 * time.Millisecond // shorter pauses need nobody to stand in
)

// envProbation tells a worker that was started after a row of crashes how long it is to be careful.
const envProbation = "QUORATE_PROBATION"

// envInherits tells a worker that it takes the place of one that ran.
const envInherits = "QUORATE_INHERITS"

// envDied tells a worker how the one before it ended, for the journal.
const envDied = "QUORATE_DIED"

// envUpgraded tells a worker that an upgrade ended its predecessor.
const envUpgraded = "QUORATE_UPGRADED"

// AfterUpgrade reports whether an upgrade ended this worker's predecessor.
func AfterUpgrade() bool { return os.Getenv(envUpgraded) != "" }

// envCrashes tells a worker how many of its predecessors have crashed in a row.
const envCrashes = "QUORATE_CRASHES"

// Crashes returns how many of this worker's predecessors have crashed in a row, once.
func Crashes() int {
	n, _ := strconv.Atoi(os.Getenv(envCrashes)) // unset: none
	_ = os.Unsetenv(envCrashes)
	return n
}

// PredecessorDied is the journal's entry, once, about the death of the worker whose place this one
// has taken. In a crash loop, the watchdog has sent it already.
func PredecessorDied(worker string) (e node.Entry, ok bool) {
	how := os.Getenv(envDied)
	_ = os.Unsetenv(envDied)
	n, _ := strconv.Atoi(os.Getenv(envCrashes))
	return node.Entry{Event: node.EventWorkerDied, Instance: worker, Facts: node.Facts{Count: n}, Detail: how +
		"; it has been restarted", Warn: true}, how != ""
}

// Inherits says whether this worker is one.
func Inherits() Inheritance { return Inheritance(os.Getenv(envInherits)) }

// permanentExit tells a status that a worker chose from one that Go's runtime ended it with: 2 for
// a panic, or without memory.
const permanentExit = 100

// PermanentExit is the status with which a worker ends when to start it again is of no use, given
// the one the parent is to end with.
func PermanentExit(code int) int { return permanentExit + code }

// backoff is the delay before a restart, given the delay before (negative: none yet) and whether
// the worker had run for long enough.
func backoff(last time.Duration, settled bool) time.Duration {
	switch {
	case last < 0 || settled:
		return 0
	case last == 0:
		return backoffMin
	}
	return min(2*last, backoffMax)
}

// grace returns what to do when the worker that is about to start has died, before anything else.
func (w *watchdog) grace(c *child) func() {
	if c.Grace == nil || w.DontRespawn {
		return nil
	}
	began, soon := time.Now(), backoff(c.delay, false) < standInFrom
	return func() {
		if !w.final.Load() && (soon || time.Since(began) >= w.Settled) {
			c.Grace()
		}
	}
}

// again arranges the next start.
func (w *watchdog) again(c *child, ran time.Duration) time.Duration {
	if ran >= w.Settled {
		c.crashes = 0
	}
	c.crashes++
	c.delay = backoff(c.delay, ran >= w.Settled)
	c.timer = time.AfterFunc(c.delay, func() { deliver(w, w.starts, c) })
	return c.delay
}

// later tries again to start a worker.
func (w *watchdog) later(c *child, err error) {
	w.Logger.Error("worker cannot be started", "worker", c.Name, "error", err, "meaning", meaning[c.Name])
	w.again(c, 0)
}

// meaning is what it means that a worker cannot live.
var meaning = map[string]string{
	"vrrp":    "no adverts are sent, so another director takes over the VIPs and this host releases them",
	"checker": "real servers are not checked; the IPVS tables stay as they are",
	"bgp":     "the routers drop this director's routes when graceful_restart expires",
	"cluster": "clusterctl push and status are unavailable; VIPs and services continue unchanged",
}

// crashed tells of a death. When it becomes a row that is said once, with what it means; later ones
// are no news.
func (w *watchdog) crashed(c *child, words ...any) {
	log := w.Logger.Error
	if c.crashes > loopAfter {
		log = w.Logger.Info
	}
	log("worker died", words...)
	if c.crashes == loopAfter {
		w.Logger.Error("worker crashes repeatedly", "worker", c.Name, "crashes", c.crashes, "meaning",
			meaning[c.Name],
			"then", fmt.Sprintf("clusterd keeps restarting the worker, with delays of up to %v; reload to "+
				"retry immediately", backoffMax),
			"remedy", "look for the cause in the worker's last output, earlier in this log")
	}
	if c.crashes >= loopAfter {
		c.journalDeath()
	}
	if c.StandIn != "" && c.delay >= standInFrom {
		w.standIn(c)
	}
}

// journalDeath sends the entry of a death to the cluster worker, in place of a successor that may die before it can.
func (c *child) journalDeath() {
	at := slices.IndexFunc(c.conns, func(in inherited) bool { return in.peer == "cluster" })
	if at < 0 {
		return
	}
	e := node.Entry{Time: time.Now().Round(time.Microsecond), Event: node.EventWorkerDied, Instance: c.Name,
		Facts: node.Facts{Count: c.crashes}, Detail: c.died + "; it crashes repeatedly", Warn: true}
	socket, err := c.conns[at].f.SyscallConn()
	if err == nil && (&Conn{rc: socket}).Send(Message{Kind: KindEntry, Worker: c.Name, Entry: &e}) == nil {
		c.died = ""
	}
}

// settled ends a row of crashes.
func (w *watchdog) settled(cmd *exec.Cmd) {
	for _, c := range w.children {
		if c.cmd == cmd {
			w.Logger.Info("worker is stable again", "worker", c.Name, "crashes", c.crashes,
				"runs_for", w.Settled)
			c.crashes, c.delay = 0, -1
		}
	}
}

// hurry starts at once what waits for its next attempt, which is the reload as well.
func (w *watchdog) hurry() {
	for _, c := range w.children {
		if c.cmd != nil {
			continue
		}
		if c.reload = true; c.timer != nil && c.timer.Stop() {
			c.timer.Reset(0)
		}
	}
}

// inheritance is the environment of a worker that had predecessors.
func (w *watchdog) inheritance(c *child) (env []string) {
	switch {
	case c.reload:
		env = append(env, envInherits+"="+string(InheritReload))
	case w.Upgraded || !c.started.IsZero():
		env = append(env, envInherits+"="+string(InheritAll))
	}
	if slices.ContainsFunc(w.children, (*child).dormant) {
		env = append(env, envUnobserved+"=1")
	}
	if w.Upgraded && c.started.IsZero() {
		env = append(env, envUpgraded+"=1")
	}
	if c.died != "" {
		env = append(env, envDied+"="+c.died)
	}
	if c.crashes > 0 {
		env = append(env, envCrashes+"="+strconv.Itoa(c.crashes))
	}
	if c.crashes >= loopAfter {
		env = append(env, envProbation+"="+w.Settled.String())
	}
	return env
}

// OnProbation returns how long this worker is to be careful, once.
func OnProbation() time.Duration {
	d, err := time.ParseDuration(os.Getenv(envProbation))
	_ = os.Unsetenv(envProbation)
	if err != nil {
		return 0
	}
	return d
}

// standIn starts the process that runs in the place of a worker.
func (w *watchdog) standIn(c *child) {
	cmd := exec.Command(w.Executable, append([]string{"--worker=" + c.StandIn}, c.Args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = workerEnv(), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := w.onThread(cmd.Start); err != nil {
		w.Logger.Error("worker cannot be started", "worker", c.StandIn, "error", err)
		return
	}
	c.standIn = cmd
}

// dismiss ends it. What it was about to do the next worker does.
func (w *watchdog) dismiss(c *child) {
	if c.standIn != nil {
		_ = c.standIn.Process.Kill()
		_ = c.standIn.Wait()
		c.standIn = nil
	}
}

// Inheritance says where the first reading of a worker looks.
type Inheritance string

const (
	InheritNothing Inheritance = "" // at the file: it is the first worker of a daemon
	// at what was noted, as a worker died or an upgrade replaces it; at the file if that is not
	// possible
	InheritAll Inheritance = "all"
	// at the file, as a reload came while there was no worker; at what was noted if the file is
	// refused
	InheritReload Inheritance = "reload"
)
