package main

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/config"
	"quorate/internal/buildinfo"
	"quorate/internal/console"
	"quorate/internal/manpage"
)

// cli is the state that all commands share.
type cli struct {
	console.Console
	socket  string
	context string // of a cluster that is reached from elsewhere; empty: the clusterd of this host
	from    *identity.Context
	pass    string // that opens its key
	// undecodedPass is the last passphrase file as earlier releases read it: with its byte order
	// mark, or as UTF-16. What they encrypted with it must still open.
	undecodedPass string
}

// defaultTimeout is for a command without --timeout.
const defaultTimeout = 30 * time.Second

// execute runs one command line and returns the exit code.
func execute(ctx context.Context, args []string, s console.Streams) int {
	c := &cli{Console: console.Console{Streams: s}}
	return c.Execute(ctx, c.root(), args)
}

// root makes the command tree.
func (c *cli) root() *cobra.Command {
	root := &cobra.Command{
		Use:     "clusterctl",
		Short:   "operate a cluster of LVS directors",
		Version: buildinfo.Version,
		Long:    `clusterctl operates a cluster of LVS directors that share one keepalived.conf.`,
	}
	root.SetUsageFunc(manpage.Usage)
	c.Flags(root, map[string]string{"push": "jsonl", "rollback": "jsonl", "edit": "jsonl", "check": "sarif",
		"events":   "jsonl",
		"services": "wide"})
	root.PersistentFlags().StringVar(&c.socket, "socket",
		cmp.Or(os.Getenv("QUORATE_SOCKET"), api.DefaultSocket),
		"`path` of the local clusterd's control socket; also set by QUORATE_SOCKET")
	root.PersistentFlags().StringVar(&c.context, "context", os.Getenv("QUORATE_CONTEXT"),
		"connect to a remote cluster, using the context `name` or file from \"clusterctl user add\"; "+
			"also set by QUORATE_CONTEXT")
	c.WrapExcept(root, "get", "diff", "fmt", "render", "import", "prometheus", "lsp", "man",
		"top", "vrrp", "demo", "sim", "completion", cobra.ShellCompRequestCmd)
	groups := []struct {
		id, title string
		cmds      []*cobra.Command
	}{
		{"look", "Inspect", []*cobra.Command{c.statusCmd(), c.dashboardCmd(), c.topCmd(), c.servicesCmd(),
			c.connCmd(), c.showCmd(), c.syncCmd(), c.eventsCmd(), c.waitCmd(),
			c.whyCmd(), c.auditCmd(), c.historyCmd(), c.getCmd(), c.vridCmd(),
			c.labCmd("vrrp", "analyze VRRP traffic")}},
		{"change", "Change", []*cobra.Command{c.pushCmd(), c.editCmd(), c.confirmCmd(), c.rollbackCmd(), c.drainCmd(), c.undrainCmd(),
			c.failoverCmd(), c.rsCmd()}},
		{"check", "Check", append([]*cobra.Command{c.checkCmd(), c.doctorCmd(), c.debugCmd(), c.notifyCmd(),
			c.probeCmd(), c.genhashCmd()}, c.configCmds()...)},
		{"cluster", "Cluster", []*cobra.Command{c.initCmd(), c.joinCmd(), c.tokenCmd(), c.memberCmd(),
			c.userCmd(), c.prometheusCmd(), c.policyCmd(), c.snapshotCmd(), c.migrateCmd(), c.recoverCmd(),
			c.realServerCmd()}},
		{"lab", "Lab", []*cobra.Command{
			c.labCmd("demo", "demonstrate a failover in an isolated lab on this machine"),
			c.labCmd("sim", "simulate failovers, split brain and VRRP conflicts"),
		}},
	}
	for _, g := range groups {
		if len(g.cmds) == 0 {
			continue
		}
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title + ":"})
		for _, cmd := range g.cmds {
			cmd.GroupID = g.id
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(c.versionCmd(), c.manCmd())
	return root
}

// client is for the local clusterd; the context ends with --timeout, or after def. The returned
// function frees both.
func (c *cli) client(ctx context.Context, def time.Duration) (context.Context, *api.Client, func()) {
	return c.clientFor(ctx, cmp.Or(c.Timeout, def))
}

// clientFor does not look at --timeout: a push hands that to the server, which then has something
// to say.
func (c *cli) clientFor(ctx context.Context, limit time.Duration) (context.Context, *api.Client, func()) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	if c.context == "" {
		cl := api.NewClient(c.socket)
		return ctx, cl, func() { cl.Close(); cancel() }
	}
	from, err := c.loadContext()
	var cl *api.Client
	if err == nil {
		cl, err = from.Client()
	}
	if err != nil {
		return ctx, api.NewRemoteClient(c.context, useless{err}), cancel
	}
	return ctx, cl, func() { cl.Close(); cancel() }
}

// loadContext reads the file of --context, and asks for its passphrase if it has one.
func (c *cli) loadContext() (*identity.Context, error) {
	if c.from != nil {
		return c.from, nil
	}
	from, err := identity.LoadContext(c.context)
	if err != nil {
		return nil, err
	}
	if from.IsSealed() {
		if c.pass, err = c.secretWord("passphrase", " of "+c.context, "QUORATE_PASSPHRASE_FILE",
			os.Getenv("QUORATE_PASSPHRASE_FILE"), false); err != nil {
			return nil, api.Errorf(api.CodeUsage, "%s is encrypted: %v", c.context, err).
				WithHint("without a terminal: export QUORATE_PASSPHRASE_FILE=FILE, with the passphrase on " +
					"the first line of FILE")
		}
		if err := from.Unseal(c.pass); err != nil {
			if c.undecodedPass == "" || c.undecodedPass == c.pass || from.Unseal(c.undecodedPass) != nil {
				return nil, err
			}
			c.pass = c.undecodedPass
		}
	}
	c.from = from
	return from, nil
}

// useless is the way to a cluster whose context cannot be used.
type useless struct{ error }

func (u useless) RoundTrip(*http.Request) (*http.Response, error) { return nil, u.error }

// showDiagnostics prints findings with the lines they are about, errors last: on a terminal they are
// what is seen.
func showDiagnostics(w io.Writer, ds []config.Diagnostic, src config.Source) {
	ds = slices.Clone(ds)
	slices.SortStableFunc(ds, func(a, b config.Diagnostic) int { return cmp.Compare(a.Severity, b.Severity) })
	b := bufio.NewWriter(console.Verbatim(w)) // there may be thousands
	_ = config.Diagnostics(ds).Format(b, src) // a terminal that is gone cannot be told
	_ = b.Flush()
}
