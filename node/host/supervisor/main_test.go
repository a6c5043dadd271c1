package supervisor

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/node/host/hosttest"
)

// TestMain lets the test binary be its own worker: the watchdog re-executes /proc/self/exe
// with --worker=NAME, then the words of Worker.Args.
func TestMain(m *testing.M) {
	for i, a := range os.Args[1:] {
		if name, ok := strings.CutPrefix(a, "--worker="); ok {
			os.Exit(testWorker(name, os.Args[i+2:]))
		}
	}
	os.Exit(m.Run())
}

func testWorker(name string, args []string) int {
	switch args[0] {
	case "exit": // exit CODE
		var code int
		_, _ = fmt.Sscan(args[1], &code)
		return code
	case "kill":
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		time.Sleep(time.Hour)
	case "deaf": // does not stop when told to
		signal.Ignore(syscall.SIGTERM)
		hosttest.AppendLine(args[1], fmt.Sprint("deaf ", os.Getpid()))
		_ = NotifyReady()
		time.Sleep(time.Hour) // an empty select would be a deadlock to the runtime
	case "hangs": // gives one sign of life
		life, _ := OpenLifeline()
		life.Beat()
		time.Sleep(time.Hour)
	case "slow": // slow FILE: takes its time to become ready
		time.Sleep(300 * time.Millisecond)
		hosttest.AppendLine(args[1], "ready")
		_ = NotifyReady()
		time.Sleep(time.Hour)
	case "mute": // never becomes ready
		time.Sleep(time.Hour)
	case "steady": // steady FILE: notes what happens to it
		sigs := make(chan os.Signal, 4)
		signal.Notify(sigs, syscall.SIGTERM, syscall.SIGHUP)
		line := fmt.Sprint("start ", os.Getpid())
		if e, ok := PredecessorDied(name); ok {
			line += " after " + e.Detail
		}
		hosttest.AppendLine(args[1], line)
		_ = NotifyReady()
		for s := range sigs {
			hosttest.AppendLine(args[1], s.String())
			if s == syscall.SIGTERM {
				return 0
			}
		}
	case "watches": // watches FILE: notes when the watchdog gives no sign, and when it does again
		hosttest.AppendLine(args[1], "watching")
		_ = NotifyReady()
		for sign, was := InheritedWatchdog(), false; ; time.Sleep(time.Second) {
			if now := sign.Silent(); now != was {
				hosttest.AppendLine(args[1], fmt.Sprint("silent ", now))
				was = now
			}
		}
	case "watchdog": // watchdog FILE [WORKER]: the real thing, with its signals
		if err := Watch(context.Background(),
			WatchConfig{Workers: []Worker{{Name: "vrrp", Args: []string{cmp.Or(strings.Join(args[2:], ""), "steady"),
				args[1]}}}}); err != nil {
			return 1
		}
		return 0
	case "echo": // echo PEER: says hello, answers each message with its own pid, crashes when told to
		c, err := InheritedConn(args[1])
		if err != nil || c == nil {
			return 70
		}
		c.Drain()
		_ = c.Send(Message{Kind: KindHello, Worker: name, PID: os.Getpid()})
		for {
			m, err := c.Recv(context.Background())
			if err != nil {
				return 71
			}
			if m.Error == "crash" {
				_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			}
			_ = c.Send(Message{Kind: KindApplied, Worker: name, PID: os.Getpid(), Generation: m.Generation})
		}
	case "drive": // drive PEER FILE: talks to an echo worker, makes it crash, notes what it hears
		c, err := InheritedConn(args[1])
		if err != nil || c == nil {
			return 70
		}
		hellos := 0
		for {
			m, err := c.Recv(context.Background())
			if err != nil {
				return 71
			}
			hosttest.AppendLine(args[2], fmt.Sprint(m.Kind, " ", m.Generation))
			if m.Kind == KindHello {
				if hellos++; hellos == 1 { // what came before that is drained
					_ = c.Send(Message{Kind: KindApply, Generation: 1})
					_ = c.Send(Message{Kind: KindApply, Error: "crash"})
				} else {
					_ = c.Send(Message{Kind: KindApply, Generation: 2})
				}
			}
		}
	}
	return 64
}
