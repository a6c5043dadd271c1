package membercmd

import (
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"quorate/agent"
	"quorate/agent/storage"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/base/textfile"
	"quorate/internal/base/userfile"
	"quorate/internal/program/console"
)

// etcdFlags describe how the directors reach an etcd.
type etcdFlags struct {
	endpoints                  []string
	ca, cert, key              string // files
	user, passwordFile, prefix string
}

func (e *etcdFlags) add(f *pflag.FlagSet) {
	f.StringSliceVar(&e.endpoints, "etcd", nil,
		"keep the cluster store in the etcd at these comma-separated `URLs`, such as https://HOST:2379 (see "+
			"docs/directors.md)")
	f.StringVar(&e.ca, "etcd-ca", "",
		"CA certificate `file` for verifying etcd (default: the CAs that this host trusts)")
	f.StringVar(&e.cert, "etcd-cert", "", "client certificate `file` for etcd")
	f.StringVar(&e.key, "etcd-key", "", "private key `file` for --etcd-cert")
	f.StringVar(&e.user, "etcd-user", "", "etcd user `name`; prompts for the password")
	f.StringVar(&e.passwordFile, "etcd-password-file", "",
		"read the password of --etcd-user from the first line of `FILE`")
	f.StringVar(&e.prefix, "etcd-prefix", "/quorate/", "`prefix` for etcd keys; the cluster's name and ID "+
		"are appended to it")
}

// etcdAccess reads the files that the flags name, which the directors then no longer need. It returns nil
// without --etcd.
func etcdAccess(c *cli.Session, e *etcdFlags) (*storage.EtcdAccess, error) {
	if len(e.endpoints) == 0 {
		if e.ca+e.cert+e.key+e.user+e.passwordFile != "" {
			return nil, console.Usagef("the --etcd-* options need --etcd https://HOST:2379,…")
		}
		return nil, nil //nolint:nilnil // etcd is optional
	}
	a := &storage.EtcdAccess{Endpoints: e.endpoints, User: e.user, Prefix: strings.TrimSuffix(e.prefix, "/") + "/"}
	for _, f := range []struct {
		flag, file string
		to         *string
	}{{"--etcd-ca", e.ca, &a.CA}, {"--etcd-cert", e.cert, &a.Cert}, {"--etcd-key", e.key, &a.Key}} {
		if f.file == "" {
			continue
		}
		b, err := userfile.Credential.Read(f.file)
		if err != nil {
			return nil, console.Usagef("%s: %v", f.flag, err)
		}
		*f.to = textfile.Text(b)
	}
	if e.user != "" {
		password, err := c.ReadSecret("password", " of "+e.user, "--etcd-password-file", e.passwordFile, false)
		if err != nil {
			return nil, err
		}
		a.Password = password.Text
	}
	if err := a.Check(); err != nil {
		return nil, console.Usagef("--etcd: %v", err)
	}
	return a, nil
}

func Migrate(c *cli.Session) *cobra.Command {
	var to string
	var lost bool
	var etcd etcdFlags
	cmd := &cobra.Command{Use: "migrate --to {etcd | raft}",
		Short: "move the cluster store to etcd, or back to the built-in store", Args: console.NoArgs,
		Long: `Move the cluster store, including its history, while the cluster is running.
VIPs and health checks are not affected. Every reachable director first tests
its access to etcd. Directors that are down switch when they return.

To switch to another etcd, or to change the password, certificate or address of
the current one, use --to etcd with the new settings. For the current etcd this
needs no quorum, so it also works after the old credentials have expired. In
that case, run the command on a director, not through a context.

If etcd is permanently lost, use --to raft --etcd-lost on one director after
another, until a majority has switched. The others follow automatically.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			a, err := etcdAccess(c, &etcd)
			switch {
			case err != nil:
				return err
			case to != "etcd" && to != "raft":
				return console.Usagef("migrate: specify --to etcd or --to raft (the built-in store)")
			case lost && to != "raft":
				return console.Usagef("migrate: --etcd-lost requires --to raft")
			case (to == "etcd") != (a != nil):
				return console.Usagef("migrate: --to etcd requires --etcd URLS (such as " +
					"https://HOST:2379); with --to raft, omit --etcd")
			}
			ctx, cl, done := c.Client(cmd.Context(), 90*time.Second)
			defer done()
			var res agent.MigrateResult
			if err := cl.Call(ctx, http.MethodPost, "/api/v1/store",
				agent.MigrateRequest{Etcd: a, Lost: lost}, &res); err != nil {
				return err
			}
			return c.Print(res, func(w io.Writer) {
				where := "the built-in store"
				if a != nil {
					where = "etcd (key prefix " + res.Prefix + ")"
				}
				console.Say(w, "directors migrated to %s: %s\n", where, strings.Join(res.Done, ", "))
				if behind := strings.Join(res.Behind, ", "); lost && behind != "" {
					console.Say(w, "not migrated yet: %s; run the same command on those directors, one at a "+
						"time, until a majority has migrated\n", behind)
				} else if behind != "" {
					console.Say(w, "not migrated yet: %s (will follow automatically once reachable)\n",
						behind)
					if a != nil && res.Was != "" {
						console.Say(w, "if one of them is running but cannot use etcd, run the same command there\n")
					}
				}
				if res.Was != "" {
					console.Say(w, "after all directors have migrated, delete the old store: etcdctl del "+
						"--prefix %s\n", res.Was)
					console.Say(w, "etcdctl needs that etcd's --endpoints, and its --cacert, --cert and --key or --user\n")
				}
			})
		}}
	cmd.Flags().StringVar(&to, "to", "", "target `store`: etcd, or raft (built into the directors)")
	cmd.Flags().BoolVar(&lost, "etcd-lost", false,
		"build the new store from the directors' local copies of the data; use this if etcd is permanently lost")
	etcd.add(cmd.Flags())
	return cmd
}
