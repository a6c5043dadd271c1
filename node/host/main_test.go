package host

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/node/host/supervisor"
)

// TestMain lets the test binary be its own worker: the watchdog re-executes /proc/self/exe
// with --worker=NAME, then the words of Worker.Args.
func TestMain(m *testing.M) {
	for i, a := range os.Args[1:] {
		if name, ok := strings.CutPrefix(a, "--worker="); ok {
			os.Exit(testWorker(name, os.Args[i+2:]))
		}
	}
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("12") // the tests mostly wait for timers, each in its own namespace
	}
	os.Exit(m.Run())
}

func testWorker(name string, args []string) int {
	if name == "stand-in" { // crashy CONFIG RUNDIR FILE
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		if err := RunStandIn(ctx, args[2], slog.New(slog.NewTextHandler(os.Stdout, nil))); err != nil {
			fmt.Println(err)
			return 1
		}
		return 0
	}
	switch args[0] {
	case "crashing": // crashing ADDRESS CONFIG RUNDIR FILE: a director and its watchdog; while FILE exists each vrrp worker panics
		if err := awaitEth0(args[1], true); err != nil {
			fmt.Println(err)
			return 1
		}
		err := supervisor.Watch(context.Background(), supervisor.WatchConfig{Standalone: true,
			Settled: 3 * time.Second,
			Logger:  slog.New(slog.NewTextHandler(os.Stdout, nil)),
			Workers: []supervisor.Worker{{Name: "vrrp", Args: append([]string{"crashy"}, args[2:]...),
				StandIn: "stand-in"}}})
		if err != nil {
			fmt.Println(err)
			return 1
		}
		return 0
	case "crashy": // crashy CONFIG RUNDIR FILE
		if _, err := os.Stat(args[3]); err == nil {
			panic("the file is there")
		}
		return vrrpProcess(args[1], args[2])
	case "exec": // exec ADDRESS PROGRAM...: see interop_test.go
		return execProcess(args[1], args[2:])
	case "director": // director ADDRESS CONFIG [RUNDIR]: see directors_test.go
		return directorProcess(args[1], args[2], args[3:]...)
	}
	return 64
}
