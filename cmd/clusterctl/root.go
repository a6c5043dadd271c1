package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/accesscmd"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/configcmd"
	"quorate/cmd/clusterctl/internal/conncmd"
	"quorate/cmd/clusterctl/internal/diagcmd"
	"quorate/cmd/clusterctl/internal/helpcmd"
	"quorate/cmd/clusterctl/internal/lab"
	"quorate/cmd/clusterctl/internal/membercmd"
	"quorate/cmd/clusterctl/internal/overridecmd"
	"quorate/cmd/clusterctl/internal/pushcmd"
	"quorate/cmd/clusterctl/internal/reloadcmd"
	"quorate/cmd/clusterctl/internal/servercmd"
	"quorate/cmd/clusterctl/internal/statuscmd"
	"quorate/cmd/clusterctl/internal/takeovercmd"
	"quorate/cmd/clusterctl/internal/varcmd"
	"quorate/internal/base/buildinfo"
	"quorate/internal/base/manpage"
	"quorate/internal/base/memcap"
	"quorate/internal/program/console"
)

// execute runs one command line and returns the exit code.
func execute(ctx context.Context, args []string, s console.Streams) int {
	return executeWithin(ctx, memcap.Cap{}, args, s)
}

// executeWithin is execute for this process's own command line and streams, under its memory limit.
func executeWithin(ctx context.Context, limit memcap.Cap, args []string, s console.Streams) int {
	c := &cli.Session{Console: console.Console{Streams: s}}
	root := newRoot(c)
	for _, cmd := range root.Commands() {
		if slices.Contains(readsConfiguration, cmd.Name()) {
			delegate(cmd, limit)
		}
	}
	return c.Execute(ctx, root, args)
}

// readsConfiguration lists the commands whose memory grows with the size of a configuration.
var readsConfiguration = []string{"check", "debug", "diff", "doctor", "edit", "fmt", "get", "import", "lsp", "probe",
	"push", "reload", "render"}

// delegate makes cmd fail with an error instead of a crash if it exceeds the memory limit.
func delegate(cmd *cobra.Command, limit memcap.Cap) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch status, done, err := limit.Delegate(cmd.Context()); {
		case !done:
			return run(cmd, args)
		case err != nil:
			return api.Errorf(api.CodeUsage, "%v", err).WithHint(memcap.Remedy)
		default:
			return console.ExitCode(status)
		}
	}
}

// newRoot assembles the command tree.
func newRoot(c *cli.Session) *cobra.Command {
	root := &cobra.Command{
		Use:     "clusterctl",
		Short:   "operate the hosts that share one keepalived.conf",
		Version: buildinfo.Version,
		Long: `clusterctl operates the hosts that share one keepalived.conf, called directors:
their VIPs, health checks and, if the file has virtual servers, load balancing.`,
	}
	root.SetUsageFunc(manpage.Usage)
	c.Flags(root, map[string]string{"push": "jsonl", "rollback": "jsonl", "edit": "jsonl", "check": "sarif",
		"events": "jsonl", "services": "wide"})
	c.AddFlags(root)
	c.WrapExcept(root, "get", "diff", "fmt", "render", "import", "prometheus", "lsp", "man",
		"var", "top", "vrrp", "demo", "sim", "completion", cobra.ShellCompRequestCmd)
	groups := []struct {
		id, title string
		cmds      []*cobra.Command
	}{
		{"daily", "Everyday commands", []*cobra.Command{statuscmd.Status(c), statuscmd.Why(c), statuscmd.Events(c),
			statuscmd.Dashboard(c), diagcmd.Doctor(c), configcmd.Check(c), pushcmd.Edit(c), pushcmd.Push(c),
			pushcmd.Rollback(c), overridecmd.Failover(c), overridecmd.Drain(c), overridecmd.Undrain(c)}},
		{"lvs", "Load balancing", []*cobra.Command{statuscmd.Services(c), overridecmd.RS(c), conncmd.Conn(c),
			conncmd.Show(c), conncmd.Sync(c), servercmd.RealServer(c)}},
		{"look", "Inspect", []*cobra.Command{statuscmd.Top(c), statuscmd.Wait(c), statuscmd.Audit(c),
			statuscmd.Daemons(c), pushcmd.History(c), configcmd.Get(c), lab.Command("vrrp", "analyze VRRP traffic")}},
		{"change", "Change", []*cobra.Command{reloadcmd.Reload(c), pushcmd.Confirm(c), pushcmd.Local(c),
			pushcmd.VRID(c), varcmd.Var(c)}},
		{"check", "Files and diagnostics", []*cobra.Command{diagcmd.Debug(c, newRoot), diagcmd.Notify(c),
			diagcmd.Probe(c), diagcmd.Genhash(c), configcmd.Render(c), configcmd.Fmt(c), configcmd.Diff(c),
			configcmd.Import(c), configcmd.LSP(c)}},
		{"cluster", "Cluster", []*cobra.Command{membercmd.Init(c), membercmd.Join(c), membercmd.Token(c),
			membercmd.Member(c), accesscmd.User(c), accesscmd.Prometheus(c), accesscmd.Policy(c),
			membercmd.Snapshot(c), membercmd.Migrate(c), membercmd.Recover(c), takeovercmd.TakeOver(c),
			membercmd.Leave(c)}},
		{"lab", "Lab", []*cobra.Command{
			lab.Command("demo", "demonstrate a failover in an isolated lab on this machine"),
			lab.Command("sim", "simulate failovers, split brain and VRRP conflicts"),
		}},
	}
	for _, g := range groups {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title + ":"})
		for _, cmd := range g.cmds {
			cmd.GroupID = g.id
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(helpcmd.Version(c), helpcmd.Man())
	return root
}
