package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/agent/backup"
	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/cmd/clusterctl/lint"
	"quorate/internal/console"
	"quorate/internal/pulse"
	"quorate/internal/textfile"
	"quorate/node/host/statedir"
)

// startHint is what follows init and join.
const startHint = "start clusterd if it is not running:  systemctl enable --now clusterd"

// stateDir is where init and join write: what is asked for, else where the clusterd that waits on
// this host looks. Call next when it is written: it says what to do then.
func (c *cli) stateDir(cmd *cobra.Command, asked string) (dir string, next func() string) {
	inUse := api.StateDirInUse(c.socket)
	abs, err := filepath.Abs(asked)
	switch {
	case inUse == "":
		return asked, func() string { return startHint }
	case !cmd.Flags().Changed("state-dir") || err == nil && abs == inUse:
		return inUse, func() string { return c.awaitDaemon(cmd.Context()) }
	}
	return asked, func() string {
		return fmt.Sprintf("the running clusterd uses the state directory %s: stop clusterd, and start it "+
			"with --state-dir %s", inUse, asked)
	}
}

// awaitDaemon waits until the clusterd of this host answers as a member. The package has started it
// already, so "systemctl start" waits for nothing, and a script's next command would come too early.
func (c *cli) awaitDaemon(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout, defaultTimeout))
	defer cancel()
	cl := api.NewClient(c.socket)
	defer cl.Close()
	for pulse.Sleep(ctx, 100*time.Millisecond) {
		if _, err := cl.Node(ctx); err == nil {
			return "clusterd has loaded the new state and is running"
		}
	}
	return "clusterd does not answer yet; check its log:  journalctl -u clusterd"
}

func (c *cli) initCmd() *cobra.Command {
	var o enroll.InitOptions
	var etcd etcdFlags
	var unrestricted bool
	cmd := &cobra.Command{
		Use: "init --address IP[:PORT]", Short: "create a cluster with this host as its first director",
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Address == "" {
				return console.Usagef("init: --address is required: the address at which other directors "+
					"reach this host, for example 10.0.0.1:%s", identity.DefaultPort)
			}
			o.Address, o.Now = identity.WithPort(o.Address), time.Now()
			var next func() string
			o.StateDir, next = c.stateDir(cmd, o.StateDir)
			o.Policy = !unrestricted
			var err error
			if o.Etcd, err = c.access(&etcd); err != nil {
				return err
			}
			res, err := enroll.Init(o)
			if err != nil {
				return err
			}
			return c.sayMade(res, o, next(), nil)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Cluster, "cluster", "quorate", "`name` of the cluster")
	hostFlags(cmd, &o.Name, &o.Address, &o.StateDir)
	f.IntVar(&o.Uses, "uses", 1, "number of additional directors that can join with the printed token")
	etcd.add(f)
	unrestrictedFlag(cmd, &unrestricted)
	return cmd
}

func unrestrictedFlag(cmd *cobra.Command, v *bool) {
	cmd.Flags().BoolVar(v, "unrestricted", false,
		"do not create a script policy: pushed files can then run any program, so anyone who can push has "+
			"root on every director")
}

// hostFlags say which director this host is to be.
func hostFlags(cmd *cobra.Command, name, address, stateDir *string) {
	f := cmd.Flags()
	f.StringVar(name, "name", lint.ShortHost(),
		"`name` of this director, as used in @NAME lines (default: the host name up to the first dot)")
	f.Lookup("name").DefValue = "" // the help and the man page must not depend on the host
	f.StringVar(address, "address", "", "`IP[:PORT]` at which the other members reach this host")
	f.StringVar(stateDir, "state-dir", statedir.Default,
		"`path` of the state directory for the key and the store; if clusterd is already running, its "+
			"directory is the default")
}

// sayMade tells of the first director of a new cluster, and how the next one joins.
func (c *cli) sayMade(res *enroll.InitResult, o enroll.InitOptions, next string, plan *backup.Plan) error {
	id := res.Identity
	return c.Print(struct {
		Cluster      api.ClusterInfo `json:"cluster"`
		Name         string          `json:"name"`
		Address      string          `json:"address"`
		StateDir     string          `json:"state_dir"`
		Token        string          `json:"token"`
		TokenExpires time.Time       `json:"token_expires"`
		*backup.Plan                 // only after a restore
	}{id.Cluster, id.Name, id.Address, o.StateDir, res.Token, res.Expires, plan},
		func(w io.Writer) {
			console.Say(w, "cluster %s: this host is %s at %s (state in %s)\n\n", id.Cluster.Name,
				id.Name, id.Address, o.StateDir)
			if o.Policy {
				console.Say(w, "%s lists the programs that pushed files may run; each director has its own "+
					"copy\n",
					statedir.PolicyPath(o.StateDir))
			}
			console.Say(w, "%s\n", next)
			whom := "the next director"
			if o.Uses > 1 {
				whom = fmt.Sprintf("each of %d more directors", o.Uses)
			}
			console.Say(w, "on %s:\n", whom)
			port := ""
			if _, p, err := net.SplitHostPort(id.Address); err == nil && p != identity.DefaultPort {
				port = ":" + p
			}
			console.Say(w, "  clusterctl join --name NAME --address IP%v\n", port)
			console.Say(w, "enter this token when asked (valid until %s):\n  %s\n",
				res.Expires.Format("2006-01-02 15:04 UTC"), res.Token)
			console.Say(w, "to add another director: clusterctl token create\n")
		})
}

func (c *cli) joinCmd() *cobra.Command {
	var o enroll.JoinOptions
	cmd := &cobra.Command{
		Use: "join --address IP[:PORT]", Short: "add this host to an existing cluster",
		Args: cobra.MaximumNArgs(1),
		Long: `Add this host to an existing cluster. The join token is read from standard
input. Both "clusterctl init" and "clusterctl token create" print a token.

You can also pass the token as an argument. Every user on this host can then see
it while the command runs, and could use it first to join as a director.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.Address == "" {
				return console.Usagef("join: --address is required: the address at which other directors "+
					"reach this host, for example 10.0.0.2:%s", identity.DefaultPort)
			}
			token := strings.Join(args, "")
			if token == "" || token == "-" {
				console.Say(c.Err, "join token: ")
				line, err := textfile.ReadLine(io.LimitReader(c.In, 16<<10))
				if err != nil && line == "" {
					return console.Usagef("join: no token on standard input")
				}
				token = line
			}
			o.Token, o.Address, o.Now, o.Timeout = token, identity.WithPort(o.Address), time.Now,
				cmp.Or(c.Timeout, defaultTimeout)
			var next func() string
			o.StateDir, next = c.stateDir(cmd, o.StateDir)
			var lacks []string
			o.Lacks = func(rules []string) { lacks = rules }
			id, err := enroll.Join(cmd.Context(), o)
			if err != nil {
				return err
			}
			then := next()
			return c.Print(map[string]any{"cluster": id.Cluster, "name": id.Name, "address": id.Address,
				"state_dir": o.StateDir, "members": id.Roster.Members, "policy_lacks": lacks},
				func(w io.Writer) {
					console.Say(w, "joined cluster %s as %s at %s (%d members; state in %s)\n",
						id.Cluster.Name, id.Name, id.Address, len(id.Roster.Members), o.StateDir)
					if len(lacks) > 0 {
						console.Say(w,
							"this host's script policy is stricter than the policy of the director that "+
								"handled the join. Add these lines to %s, or pushes will be refused:\n",
							statedir.PolicyPath(o.StateDir))
					}
					for _, rule := range lacks {
						console.Say(w, "  %s\n", console.Clean(rule))
					}
					console.Say(w, "%s\n", then)
				})
		},
	}
	hostFlags(cmd, &o.Name, &o.Address, &o.StateDir)
	cmd.Flags().BoolVar(&o.Witness, "witness", false,
		"join as a witness, the third vote for two directors; a witness runs no VRRP or health checks and "+
			"receives no pushes")
	return cmd
}

func (c *cli) tokenCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "token", Short: "create, list or revoke join tokens"}
	var req api.TokenRequest
	create := &cobra.Command{Use: "create", Short: "create a join token", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			req.By = author()
			t, err := cl.CreateToken(ctx, req)
			if err != nil {
				return err
			}
			return c.Print(t, func(w io.Writer) { console.Say(w, "%s\n", t.Token) })
		}}
	console.DurationVar(create.Flags(), &req.TTL, "ttl", identity.TokenLife, "how long the token is valid")
	create.Flags().IntVar(&req.Uses, "uses", 1, "number of directors that can join with the token")
	list := &cobra.Command{Use: "list", Short: "list join tokens, without their secrets", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			ts, err := cl.Tokens(ctx)
			if err != nil {
				return err
			}
			return c.Print(ts, func(w io.Writer) {
				tw := console.Table(w)
				console.Say(tw, "TOKEN\tCREATED\tEXPIRES\tLEFT\tBY\tADMITTED\n")
				for _, t := range ts {
					state := ""
					if time.Now().After(t.Expires) {
						state = " (expired)"
					}
					var names []string
					for _, h := range t.Admitted {
						names = append(names, h.Name)
					}
					if t.Replaces != "" {
						names = append(names, "(replaces "+t.Replaces+")")
					}
					console.Say(tw, "%.12s\t%s\t%s%s\t%d\t%s\t%s\n", t.Hash, t.Created.Format(time.RFC3339),
						t.Expires.Format(time.RFC3339), state, t.Left,
						console.Clean(t.By), cmp.Or(strings.Join(names, " "), "-"))
				}
				_ = tw.Flush()
			})
		}}
	revoke := &cobra.Command{Use: "revoke TOKEN",
		Short: "revoke a join token, given the token or its hash",
		Args:  console.OneArg("TOKEN"), ValidArgsFunction: c.completeOne(tokenHashes),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			hash := args[0]
			if t, err := identity.ParseToken(hash); err == nil {
				hash = t.Hash()
			}
			full, err := cl.RevokeToken(ctx, hash)
			if err != nil {
				return err
			}
			return c.Print(map[string]string{"revoked": full},
				func(w io.Writer) { console.Say(w, "revoked %.12s\n", full) })
		}}
	cmd.AddCommand(create, list, revoke)
	return cmd
}

func (c *cli) recoverCmd() *cobra.Command {
	var lost []string
	var yes bool
	cmd := &cobra.Command{Use: "recover --lost NAME,…",
		Short: "continue with one director after permanent loss of the majority", Args: console.NoArgs,
		Long: `Make this director the only member of the cluster, keeping all of its data.
Without cluster quorum you cannot push or remove members, so use this command
when the other directors will never return. VIPs, health checks and IPVS are not
affected.

Run it on one director only, then join the other hosts again.

recover cannot detect a running backup behind a blocked port. It therefore shows
what it knows about each lost member and asks for confirmation. If a lost member
does return, it still belongs to the old cluster. "clusterctl status" reports
this on both sides and says what to do.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			res, err := cl.Recover(ctx, lost, yes)
			if err == nil && !yes {
				if err = c.confirmRecovery(res); err == nil {
					res, err = cl.Recover(ctx, lost, true)
				}
			}
			if err != nil {
				return err
			}
			return c.Print(res, func(w io.Writer) {
				console.Say(w, "%s continues as the only member, with generation %d; dropped: %s\n", res.Name,
					res.Generation, strings.Join(res.Lost, ", "))
				console.Say(w, "copy of the old store: %s\nto add directors: clusterctl token create\n", res.Kept)
			})
		}}
	cmd.Flags().BoolVar(&yes, "yes", false,
		"do not ask for confirmation that the members are permanently lost")
	cmd.Flags().StringSliceVar(&lost, "lost", nil,
		"comma-separated `names` of all other members, which are removed")
	return cmd
}

// confirmRecovery shows what is known of those who are said to be lost, and asks: one that lives
// would go on with a cluster of its own.
func (c *cli) confirmRecovery(res *api.RecoverResult) error {
	what := fmt.Sprintf("%s would continue without %s", res.Name, strings.Join(res.Lost, ", "))
	if !c.TTY || c.Output != "table" {
		return &api.Error{Code: api.CodeUsage, Message: what + ": " +
			console.Clean(strings.Join(res.Known, " | ")),
			Hint: fmt.Sprintf("nothing was changed; check each of those members. If they are "+
				"permanently lost: clusterctl recover --lost %s --yes",
				shellescape.Quote(strings.Join(res.Lost, ",")))}
	}
	for _, l := range res.Known {
		console.Say(c.Err, "%s\n", console.Clean(l))
	}
	return c.ask(what + ". If any of them is still running, it stays in the old cluster. Are they " +
		"permanently lost?")
}

// agree asks on a terminal whether that is meant. Scripts get an error that names what says so
// there.
func (c *cli) agree(what, question, otherwise string) error {
	if !c.TTY || c.Output != "table" {
		return &api.Error{Code: api.CodeUsage, Message: what,
			Hint: "nothing was changed; to proceed: " + otherwise}
	}
	return c.ask(what + ". " + question)
}

// ask wants a yes.
func (c *cli) ask(question string) error {
	console.Say(c.Err, "%s [y/N] ", console.Clean(question))
	answer, _ := bufio.NewReader(io.LimitReader(c.In, 100)).ReadString('\n')
	if a := strings.ToLower(strings.TrimSpace(answer)); a != "y" && a != "yes" {
		return &api.Error{Code: api.CodeUsage, Message: "nothing was changed"}
	}
	return nil
}

// author is who pushes: the person behind sudo, else the user. It is a remark: clusterd notes the
// user that the kernel names.
func author() string {
	for _, v := range []string{"SUDO_USER", "USER", "LOGNAME"} {
		if u := os.Getenv(v); u != "" {
			return u
		}
	}
	return "root"
}
