package membercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/agent/backup"
	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/lint"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/internal/program/control"
	"quorate/node/host/statedir"
)

// startHint is the next step after init and join.
const startHint = "start clusterd if it is not running:  systemctl enable --now clusterd"

// chooseStateDir returns the directory that init and join write to: --state-dir, or else that of a waiting
// clusterd. After writing it, call next for the text that tells the user what to do.
func chooseStateDir(c *cli.Session, cmd *cobra.Command, asked string) (dir string, next func() string) {
	inUse := api.StateDirInUse(c.Socket)
	abs, err := filepath.Abs(asked)
	switch _, file, _ := control.ReadLock(filepath.Dir(c.Socket)); {
	case file != "":
		text := "clusterd still runs standalone: restart it without -f"
		if cmd.Name() == "init" {
			text += ". Or, to switch to cluster mode without a restart, run clusterctl init again with --convert"
		}
		return asked, func() string { return text }
	case inUse == "":
		return asked, func() string {
			if api.StateDirInUse(c.Socket) == abs { // the command has started it since
				return awaitDaemon(cmd.Context(), c)
			}
			return startHint
		}
	case !cmd.Flags().Changed("state-dir") || err == nil && abs == inUse:
		return inUse, func() string { return awaitDaemon(cmd.Context(), c) }
	}
	return asked, func() string {
		return fmt.Sprintf("the running clusterd uses the state directory %s: stop clusterd, and start it "+
			"with --state-dir %s", inUse, asked)
	}
}

// awaitDaemon waits until the local clusterd responds as a member. The package has already started it, so
// "systemctl start" returns at once, and a script's next command would come too early.
func awaitDaemon(ctx context.Context, c *cli.Session) string {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout, cli.DefaultTimeout))
	defer cancel()
	cl := api.NewClient(c.Socket)
	defer cl.Close()
	for pulse.Sleep(ctx, 100*time.Millisecond) {
		if _, err := cl.Node(ctx); err == nil {
			return "clusterd has loaded the new state and is running"
		}
	}
	return "clusterd does not answer yet; check its log:  journalctl -u clusterd"
}

func Init(c *cli.Session) *cobra.Command {
	var f clusterFlags
	cmd := &cobra.Command{
		Use: "init --address IP[:PORT]", Short: "create a cluster with this host as its first director",
		Args: console.NoArgs,
		Long: `Create a cluster with this host as its first director, and print a join token.

Repeating the command prints "unchanged" and exits with 0. If the arguments
differ from the first run, the command reports the difference and exits with 7.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.opts.Address == "" {
				return addressRequired("init", "10.0.0.1")
			}
			return createCluster(c, cmd, &f, nil)
		},
	}
	cmd.Flags().StringVar(&f.opts.Cluster, "cluster", "quorate", "`name` of the cluster")
	cmd.Flags().BoolVar(&f.convert, "convert", false,
		"replace the running keepalived or standalone clusterd (-f FILE) with the first member, without "+
			"downtime. Its configuration becomes generation 1")
	f.addFlags(cmd)
	return cmd
}

// clusterFlags are the flags of the commands that create a cluster.
type clusterFlags struct {
	opts         enroll.InitOptions
	etcd         etcdFlags
	unrestricted bool
	convert      bool
}

func (f *clusterFlags) addFlags(cmd *cobra.Command) {
	hostFlags(cmd, &f.opts.Name, &f.opts.Address, &f.opts.StateDir)
	f.etcd.add(cmd.Flags())
	cmd.Flags().IntVar(&f.opts.Uses, "uses", 1, "number of additional directors that can join with the printed token")
	console.DurationVar(cmd.Flags(), &f.opts.TTL, "ttl", identity.TokenLife, "how long the token is valid")
	addSecretFlag(cmd)
	cmd.Flags().BoolVar(&f.unrestricted, "unrestricted", false,
		"let pushed configurations run any program (no script policy); anyone who can push then has root "+
			"on every director")
}

// createCluster makes this host the first director of a new cluster. For a restore, open returns the
// backup.
func createCluster(c *cli.Session, cmd *cobra.Command, f *clusterFlags, open func() (*backup.Backup, error)) (err error) {
	var convert *conversion
	var adopt *adoption
	if _, standalone, _ := control.ReadLock(filepath.Dir(c.Socket)); f.convert && standalone == "" {
		adopt, err = planAdoption(cmd.Context(), c, f.opts.Name, f.unrestricted)
	}
	if f.convert && adopt == nil && err == nil {
		convert, err = planConversion(c, cmd, f)
	}
	if err != nil {
		return err
	}
	o := f.opts
	if o.TTL <= 0 {
		return console.Usagef("--ttl must be positive")
	}
	if o.Secret, err = readJoinSecret(c, cmd); err != nil {
		return err
	}
	if o.Etcd, err = etcdAccess(c, &f.etcd); err == nil && open != nil {
		o.Backup, err = open()
	}
	if err != nil {
		return err
	}
	o.Address, o.Now, o.Policy = identity.WithPort(o.Address), time.Now(), !f.unrestricted
	var next func() string
	o.StateDir, next = chooseStateDir(c, cmd, o.StateDir)
	if id, err := enroll.AlreadyInitialized(o); err != nil {
		return err
	} else if id != nil && convert != nil {
		return convert.resume(cmd.Context(), id)
	} else if id != nil && adopt != nil {
		return adopt.resume(cmd.Context(), id)
	} else if id != nil {
		return showUnchanged(c, id)
	}
	res, err := enroll.Init(o)
	if err == nil && convert != nil {
		err = convert.run(cmd.Context())
		next = func() string { return convertedNote }
	}
	if err == nil && adopt != nil {
		err = adopt.run(cmd.Context())
		next = adopt.note
	}
	if err != nil {
		return err
	}
	var plan *backup.Plan
	if o.Backup != nil {
		plan = new(o.Backup.Plan(o.Now))
		showRestored(c, o.Backup, plan, res.Unfit)
	}
	return showCreated(c, res, o, next(), plan, adopt != nil)
}

func addressRequired(command, example string) error {
	return console.Usagef("%s: --address is required: the address at which other directors reach this host, "+
		"for example %s:%s", command, example, identity.DefaultPort)
}

// hostFlags adds the flags that describe this host as a director.
func hostFlags(cmd *cobra.Command, name, address, stateDir *string) {
	f := cmd.Flags()
	f.StringVar(name, "name", lint.ShortHost(),
		"`name` of this director, as used in @NAME lines (default: the host name up to the first dot)")
	f.Lookup("name").DefValue = "" // the help and the man page must not depend on the host
	f.StringVar(address, "address", "", "`IP[:PORT]` at which the other members reach this host")
	f.StringVar(stateDir, "state-dir", statedir.Default,
		"`path` of the state directory (default: the running clusterd's, otherwise "+statedir.Default+
			")")
	f.Lookup("state-dir").DefValue = "" // the text above gives the default
}

// showCreated describes the new cluster, and how the next director joins.
func showCreated(c *cli.Session, res *enroll.InitResult, o enroll.InitOptions, next string, plan *backup.Plan,
	adopted bool) error {
	id := res.Identity
	return c.Print(struct {
		Result       string          `json:"result"`
		Cluster      api.ClusterInfo `json:"cluster"`
		Name         string          `json:"name"`
		Address      string          `json:"address"`
		StateDir     string          `json:"state_dir"`
		Token        string          `json:"token"`
		TokenExpires time.Time       `json:"token_expires"`
		*backup.Plan                 // only after a restore
	}{"created", id.Cluster, id.Name, id.Address, o.StateDir, res.Token, res.Expires, plan}, func(w io.Writer) {
		console.Say(w, "cluster %s: this host is %s at %s (state in %s)\n\n", id.Cluster.Name,
			id.Name, id.Address, o.StateDir)
		if o.Policy {
			console.Say(w, "a pushed configuration may run only the programs listed in %s; each director "+
				"has its own list\n", statedir.PolicyPath(o.StateDir))
		}
		console.Say(w, "%s\n", next)
		whom := "the next director"
		if o.Uses > 1 {
			whom = fmt.Sprintf("each of the other %d directors", o.Uses)
		}
		console.Say(w, "on %s:\n", whom)
		port := ""
		if _, p, err := net.SplitHostPort(id.Address); err == nil && p != identity.DefaultPort {
			port = ":" + p
		}
		join := "clusterctl join"
		if adopted {
			join += " --convert"
		}
		if o.Secret != "" {
			console.Say(w, "  %s --name NAME --address IP%v --member %s --secret-file FILE\n", join, port,
				shellescape.Quote(id.Address))
			console.Say(w, "the join secret is valid until %s\n", res.Expires.Format(expiryLayout))
			return
		}
		console.Say(w, "  %s --name NAME --address IP%v\n", join, port)
		console.Say(w, "enter this token when asked (valid until %s):\n  %s\n",
			res.Expires.Format(expiryLayout), res.Token)
		if adopted {
			console.Say(w, "each further host needs a token of its own: clusterctl token create\n")
			return
		}
		console.Say(w, "to add another director: clusterctl member add\n")
	})
}
