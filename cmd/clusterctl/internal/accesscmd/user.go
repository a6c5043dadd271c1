package accesscmd

import (
	"cmp"
	"context"
	"io"
	"os"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/remote"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/internal/program/scriptpolicy"
)

func User(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "user",
		Short: "manage users for remote access"}
	cmd.AddCommand(userAddCmd(c), userListCmd(c), userRemoveCmd(c), userRekeyCmd(c))
	return cmd
}

func Policy(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "policy",
		Short: "print the default script policy",
		Args:  console.NoArgs,
		Long: `Print the script policy that a new cluster starts with. The policy limits what
pushed configurations may run, read and write on a host.

On a director without a policy file, a pushed configuration can run any program
and access any file as root. To install the default policy, run as root:

  mkdir -p /etc/quorate
  clusterctl policy > /etc/quorate/policy`,
		RunE: func(*cobra.Command, []string) error {
			return c.Print(map[string]string{"policy": scriptpolicy.Default},
				func(w io.Writer) { console.Say(w, "%s", scriptpolicy.Default) })
		}}
}

func userAddCmd(c *cli.Session) *cobra.Command {
	var role, file, passFile string
	var sealed bool
	req := api.UserRequest{By: cli.Author()}
	cmd := &cobra.Command{Use: "add NAME --role ROLE",
		Short: "create a user for remote access",
		Args:  console.OneArg("NAME"),
		Long: `Create a key for a new user, and write it to a context file together with the
directors' addresses and keys. The user puts the file into ~/.config/quorate and
runs:

  clusterctl --context NAME status

The roles are:

  viewer    reads the cluster state, with passwords masked
  operator  also pushes, drains, moves VIPs and overrides real servers
  admin     also adds and removes directors and users, and sees passwords

Anyone who has the file has the role. The file holds the only copy of the key.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if role == "" {
				return console.Usagef("user add: --role is required: viewer, operator or admin")
			}
			var pem []byte
			var err error
			req.Name, req.Role = args[0], api.Role(role)
			if req.Key, pem, err = remote.NewUserKey(); err != nil {
				return err
			}
			var pass cli.Secret
			if sealed || passFile != "" {
				if pass, err = c.ReadSecret("passphrase", " for user "+args[0], "--passphrase-file",
					passFile, true); err != nil {
					return err
				}
			}
			file = cmp.Or(file, args[0]+remote.ContextSuffix)
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			u, err := cl.AddUser(ctx, req)
			if err != nil {
				return err
			}
			if err := saveContext(u, pem, pass.Text, file); err != nil {
				_, _ = cl.RemoveUser(ctx, u.Name) // nobody has the key
				return err
			}
			return c.Print(map[string]any{"user": u.User, "file": file}, func(w io.Writer) {
				console.Say(w, "%s is %s of cluster %s%s\n", u.Name, u.Role.WithArticle(), u.Cluster.Name,
					expiry(u.User))
				console.Say(w,
					"the key is in %s. Move this file to %s's machine, as ~/.config/quorate/%s. The user "+
						"can then run:\n", file, u.Name, u.Cluster.Name+remote.ContextSuffix)
				console.Say(w, "  clusterctl --context %s status\n", shellescape.Quote(u.Cluster.Name))
			})
		}}
	cmd.Flags().StringVar(&role, "role", "", "`role` of the user: viewer, operator or admin")
	cmd.Flags().StringVar(&file, "file", "", "write the context to `FILE` (default: NAME"+
		remote.ContextSuffix+")")
	cmd.Flags().BoolVar(&sealed, "passphrase", false,
		"encrypt the key with a passphrase; every command will ask for it")
	cli.PassphraseFlag(cmd, &passFile)
	console.DurationVar(cmd.Flags(), &req.TTL, "expires", 0,
		"how long the key is valid, such as 90d (default: until the user is removed)")
	return cmd
}

// saveContext writes a user's context file. With an empty passphrase, the key is not encrypted.
func saveContext(u api.CreatedUser, pem []byte, pass, path string) error {
	c := remote.NewContext(u, pem)
	if pass != "" {
		if err := c.Seal(pass); err != nil {
			return err
		}
	}
	return c.Save(path)
}

func expiry(u api.User) string {
	switch {
	case u.Expires.IsZero():
		return ""
	case u.Expired(time.Now()):
		return ", expired " + u.Expires.Format("2006-01-02")
	}
	return " until " + u.Expires.Format("2006-01-02 15:04 UTC")
}

func userListCmd(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "list", Short: "list users, who created them and when they expire",
		Args: console.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			us, err := cl.Users(ctx)
			if err != nil {
				return err
			}
			return c.Print(us, func(w io.Writer) {
				tw := console.Table(w)
				console.Say(tw, "NAME\tROLE\tCREATED\tEXPIRES\tBY\n")
				for _, u := range us {
					end := "never"
					if !u.Expires.IsZero() {
						end = u.Expires.Format(time.RFC3339)
					}
					if u.Expired(time.Now()) {
						end += " (expired)"
					}
					console.Say(tw, "%s\t%s\t%s\t%s\t%s\n", u.Name, u.Role, u.Created.Format(time.RFC3339), end,
						console.Clean(u.By))
				}
				_ = tw.Flush()
			})
		}}
}

func userRemoveCmd(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "remove NAME", Short: "revoke a user's key on all directors",
		Args: console.OneArg("NAME"), ValidArgsFunction: c.CompleteArg(userNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			u, err := cl.RemoveUser(ctx, args[0])
			if err != nil {
				return err
			}
			return c.Print(u, func(w io.Writer) { console.Say(w, "removed user %s\n", u.Name) })
		}}
}

func userNames(ctx context.Context, cl *api.Client) (out []string) {
	users, err := cl.Users(ctx)
	if err != nil {
		return nil
	}
	for _, u := range users {
		out = append(out, u.Name+"\t"+string(u.Role))
	}
	return out
}

func userRekeyCmd(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "rekey", Short: "replace your own key (requires --context)",
		Args: console.NoArgs,
		Long: `Generate a new key for the user whose context file you select with --context,
and save it in that file. The old key stops working, so copies of the old file
stop working too.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if c.Context == "" {
				return console.Usagef("user rekey: --context is required: clusterctl --context NAME " +
					"user rekey")
			}
			from, pass, err := c.LoadContext()
			if err != nil {
				return err
			}
			path, err := remote.ContextPath(c.Context)
			if err != nil {
				return err
			}
			key, pem, err := remote.NewUserKey()
			if err != nil {
				return err
			}
			// Save the new key first, in case the response is lost.
			next := path + ".next"
			u := api.CreatedUser{User: api.User{Name: from.User}, Cluster: from.Cluster,
				Members: from.Members}
			if err := saveContext(u, pem, pass, next); err != nil {
				return err
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			if u, err = cl.Rekey(ctx, key); err != nil {
				e := *api.AsError(err)
				e.Hint = strings.TrimPrefix(e.Hint+"; the cluster may have switched to the new key "+
					"despite this error. If "+path+" no longer works, use the new key in "+next, "; ")
				return &e
			}
			if err := saveContext(u, pem, pass, path); err != nil {
				return err
			}
			_ = os.Remove(next)
			return c.Print(u.User, func(w io.Writer) {
				console.Say(w, "%s has a new key in %s\n", u.Name, path)
			})
		}}
}
