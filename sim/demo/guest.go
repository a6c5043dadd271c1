package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"quorate/internal/harness/lab"
	"quorate/sim/uml"
)

// guestTimeout bounds a guest: boot, the whole show at a guest's speed, halt.
const guestTimeout = 4 * time.Minute

// ecmpMemoryMB is the memory of a guest that also runs a router and the bgp workers, the tests of
// an automatic failover, or a user's programs.
const ecmpMemoryMB = 768

// guestVar tells the program inside a guest what the one outside has decided, as JSON of guest.
const guestVar = "QUORATE_DEMO_GUEST"

type guest struct {
	Why      string
	Keep     string
	Programs lab.Programs // a guest has its own PATH
	Terminal *window
}

// An outcomeLock is a path that the guest creates before it reports its result, and the host before it
// stops a slow guest. Only one of them succeeds, so a fallback never replaces a failure that the guest found.
type outcomeLock string

func outcomeLockIn(keep string) outcomeLock { return outcomeLock(filepath.Join(keep, ".outcome")) }

// takeForHost reports whether the host may stop the guest.
func (l outcomeLock) takeForHost() bool { return os.Mkdir(string(l), 0o755) == nil }

// takeForGuest reports whether the guest may report its result.
func (l outcomeLock) takeForGuest() bool { return !errors.Is(os.Mkdir(string(l), 0o755), fs.ErrExist) }

func (l outcomeLock) release() { _ = os.Remove(string(l)) } // it may not have been taken

// runGuestOrVIP runs the demo in a guest. If the user left the level open and the guest does not start or is
// too slow, it starts again without one.
func runGuestOrVIP(ctx context.Context, o Options, why string) error {
	const again = "The demo starts again at level vip, which shows the failover without load balancing."
	mayFallBack := o.Level == Auto && !o.ECMP
	err := runGuest(ctx, o, why, mayFallBack)
	if mayFallBack && errors.Is(err, uml.ErrUnavailable) {
		_, _ = fmt.Fprintf(o.Out, "%v\n%s\n\n", err, again)
		return o.runAt(ctx, VIP, why+"; uml did not start")
	}
	slow, ok := errors.AsType[*slowGuestError](err)
	if !ok {
		return err
	}
	_, _ = fmt.Fprintf(o.Out, "\nThis machine is too busy: %v.\nThe guest was stopped. %s\n\n", slow, again)
	if err := setAsideGuestFiles(o.Keep); err != nil {
		return err
	}
	return o.runAt(ctx, VIP, fmt.Sprintf("%s; uml too slow: %v", why, slow))
}

// setAsideGuestFiles keeps the next run from overwriting the logs and the capture of a stopped guest.
func setAsideGuestFiles(keep string) error {
	files := []string{captureFile}
	for _, d := range directors {
		files = append(files, logFile(d.name))
	}
	for _, name := range files {
		err := os.Rename(filepath.Join(keep, name), filepath.Join(keep, "uml-"+name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("keep the guest's logs: %w", err)
		}
	}
	return nil
}

// runGuest runs this program, with these arguments, on a kernel of its own. If the guest is slow, it either
// stops the guest and returns a slowGuestError, or only warns.
func runGuest(ctx context.Context, o Options, why string, stopIfSlow bool) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("--level uml: %w", err)
	}
	g := guest{Why: why, Keep: o.Keep, Programs: o.programs}
	job := uml.Job{Argv: append([]string{self}, os.Args[1:]...), Timeout: guestTimeout, Stdout: o.Out}
	if o.ECMP || o.shell || o.Fault == Route {
		job.MemoryMB = ecmpMemoryMB
	}
	if o.shell {
		g.Terminal = userTerminal()
		detach, err := attachConsole(&job, g.Terminal != nil)
		if err != nil {
			return fmt.Errorf("cannot connect to the guest's console: %w", err)
		}
		defer detach()
	}
	text, err := json.Marshal(g)
	if err != nil {
		return err
	}
	job.Env = []string{guestVar + "=" + string(text)}
	run := func(ctx context.Context) error { return runJob(ctx, job, o.Level) }
	if o.shell { // it has no result that slowness could spoil
		return run(ctx)
	}
	lock := outcomeLockIn(o.Keep)
	lock.release() // --keep may hold a run that was killed
	defer lock.release()
	meter := &cpuMeter{began: time.Now()}
	return supervise(ctx, run, meter.sample, func(slow *slowGuestError) bool {
		if stopIfSlow {
			return lock.takeForHost()
		}
		fmt.Fprintf(os.Stderr, "warning: this machine is too busy: %v.\n  The demo continues, but may time out. "+
			"If it does, run it again when a CPU is idle.\n", slow)
		return false
	})
}

func runJob(ctx context.Context, job uml.Job, asked Level) error {
	code, err := uml.Run(ctx, job)
	switch {
	case err != nil && asked == UML:
		return fmt.Errorf("--level uml: %w", err)
	case err != nil:
		return err
	case code != 0:
		return &ExitError{code}
	}
	return nil
}

// supervise calls run, and asks stop the first time that the guest is slow. It returns the result of run,
// or a slowGuestError if it has stopped the guest.
func supervise(ctx context.Context, run func(context.Context) error, sample func() cpuUse,
	stop func(*slowGuestError) bool) error {
	running, cancel := context.WithCancel(ctx)
	var stoppedFor *slowGuestError
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if slow := awaitSlow(running, sample); slow != nil && stop(slow) {
			stoppedFor = slow
			cancel()
		}
	})
	err := run(running)
	cancel()
	watcher.Wait()
	if stoppedFor != nil && errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return stoppedFor
	}
	return err
}
