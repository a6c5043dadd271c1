package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"syscall"

	"github.com/spf13/cobra"

	"quorate/internal/base/buildinfo"
	"quorate/internal/base/manpage"
	"quorate/internal/program/console"
	"quorate/sim/real"
)

func main() { os.Exit(realMain()) }

func realMain() int {
	if was, err := real.ServeAgent(); was { // a guest's part of "sim run --backend uml"
		fmt.Fprintln(os.Stderr, "the scenario runner has exited:", err)
		return 1
	}
	if os.Getenv("GOGC") == "" {
		// a simulated world is small and makes many small things: a third faster for a few
		// megabytes
		debug.SetGCPercent(400)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return execute(ctx, os.Args[1:], console.Std())
}

// cli is the state that all commands share.
type cli struct{ console.Console }

// execute runs one command line and returns the exit code.
func execute(ctx context.Context, args []string, s console.Streams) int {
	c := &cli{console.Console{Streams: s}}
	return c.Execute(ctx, c.root(), args)
}

// root makes the command tree.
func (c *cli) root() *cobra.Command {
	// What people type is clusterctl, so that is what usage and errors say.
	root := &cobra.Command{Use: "clusterctl",
		Short: "clusterctl runs this program for its demo, sim and vrrp commands"}
	root.SetUsageFunc(manpage.Usage)
	c.Flags(root, nil)
	c.WrapExcept(root)
	root.Version = buildinfo.Version
	root.SetVersionTemplate("clusterlab version {{.Version}}\n")
	root.AddCommand(c.demoCmd(), c.simCmd(), c.vrrpCmd(), manCmd())
	return root
}

// manCmd writes the manual pages of these commands, for "clusterctl man". Its own program has a
// page that leads to theirs.
func manCmd() *cobra.Command {
	return &cobra.Command{Use: "man DIRECTORY", Hidden: true, Args: console.OneArg("directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, c := range cmd.Root().Commands() {
				if c.IsAvailableCommand() && c.Name() != "completion" && c.Name() != "help" {
					if err := manpage.Write(args[0], c); err != nil {
						return err
					}
				}
			}
			return os.WriteFile(filepath.Join(args[0], "clusterlab.8"), []byte(".so man8/clusterctl.8\n"), 0o644)
		}}
}
