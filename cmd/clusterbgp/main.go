package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"quorate/internal/base/buildinfo"
	"quorate/node/host/speaker"
	"quorate/node/host/supervisor"
)

const usage = `Do not run clusterbgp by hand. clusterd starts it when the configuration has
BGP neighbors. To see the sessions, run "clusterctl status".`

func main() {
	switch strings.Join(os.Args[1:], " ") {
	case "--version":
		fmt.Println("clusterbgp version", buildinfo.Version)
	case "--help", "-h":
		fmt.Println(usage)
	case "--worker=bgp":
		if err := work(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	default:
		fmt.Fprintln(os.Stderr, usage)
		os.Exit(2)
	}
}

func work() error {
	signal.Ignore(syscall.SIGHUP)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	checker, err := supervisor.InheritedConn("checker")
	if err != nil {
		return err
	}
	if checker == nil {
		return errors.New("do not run clusterbgp by hand: clusterd starts it")
	}
	_ = os.WriteFile("/proc/self/comm", []byte("clusterd: bgp"), 0) // only for ps
	life, err := supervisor.OpenLifeline()
	if err != nil {
		return err
	}
	defer life.Close()
	return speaker.Run(ctx, checker, life)
}
