package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"quorate/agent"
	"quorate/internal/base/buildinfo"
	"quorate/internal/base/memcap"
	"quorate/internal/program/console"
	"quorate/internal/program/daemon"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "--worker=cluster" { // started by clusterd
		daemon.Main(func(ctx context.Context, o daemon.ClusterOptions, log *slog.Logger) error {
			cfg := agent.Config{StateDir: o.StateDir, RunDir: o.RunDir, MetricsAddress: o.MetricsAddress,
				Version: buildinfo.Version, Logger: log}
			if o.File != "" {
				cfg.Standalone = &agent.Standalone{Name: o.Name, File: o.File}
			}
			return agent.RunWorker(ctx, cfg)
		})
		return
	}
	os.Exit(realMain())
}

func realMain() int {
	limit := memcap.Init()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	code := make(chan int, 1)
	go func() { code <- executeWithin(ctx, limit, os.Args[1:], console.Std()) }()
	select {
	case c := <-code:
		return c
	case <-ctx.Done():
	}
	select {
	case c := <-code: // the command has cleaned up
		return c
	case <-time.After(time.Second): // the command is blocked on a file or on standard input
		return console.Interrupted(os.Stderr)
	}
}
