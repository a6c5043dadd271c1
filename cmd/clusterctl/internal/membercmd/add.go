package membercmd

import (
	"cmp"
	"io"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/internal/program/dropin"
	"quorate/node/host/statedir"
)

func memberAddCmd(c *cli.Session) *cobra.Command {
	req := api.TokenRequest{By: cli.Author()}
	var m cluster.Member
	cmd := &cobra.Command{Use: "add [NAME]", Short: "print the join command and a token for a new director",
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Create a join token for one host, and print the command to run on that host. The
member list and the quorum do not change until the host joins.

NAME and --address are checked against the member list and filled into the
command. The token is not tied to them: any host can use it, once.`,
		Example: "  clusterctl member add d4 --address 192.0.2.14",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, address := "NAME", "IP"
			if len(args) > 0 {
				m.Name, name = args[0], args[0]
				if err := identity.CheckName(name); err != nil {
					return console.Usagef("%v", err)
				}
			}
			if m.Address != "" {
				address, m.Address = m.Address, identity.WithPort(m.Address)
				if err := identity.CheckAddress(m.Address); err != nil {
					return console.Usagef("%v", err)
				}
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			own, err := cl.Node(ctx)
			if err != nil {
				return err
			}
			for _, old := range own.Store.Members {
				if own.Standalone == "" && (old.Name == m.Name || old.Address == m.Address) {
					return api.Errorf(api.CodeConflict, "%s at %s is already a member", old.Name, old.Address).
						WithHint("%s", adviseReplacement(old.Name, own.Store.HasQuorum))
				}
			}
			t, err := cl.CreateToken(ctx, req)
			if err != nil {
				return err
			}
			command := "clusterctl join --name " + shellescape.Quote(name) + " --address " +
				shellescape.Quote(address)
			if m.Witness {
				command += " --witness"
			}
			return c.Print(struct {
				api.CreatedToken
				Command string `json:"command"`
			}{t, command}, func(w io.Writer) {
				console.Say(w, "on the new host:\n  %s\nenter this token when asked (valid until %s):\n  %s\n",
					command, t.Expires.Format(expiryLayout), t.Token)
				if !m.Witness {
					advisePackage(c, w)
				}
			})
		}}
	cmd.Flags().StringVar(&m.Address, "address", "", "`IP[:PORT]` at which the other members reach the new host")
	cmd.Flags().BoolVar(&m.Witness, "witness", false, "print the command for a witness, which only votes")
	console.DurationVar(cmd.Flags(), &req.TTL, "ttl", identity.TokenLife, "how long the token is valid")
	return cmd
}

// advisePackage tells the user to give a new director the package on which this host's scripts may rely.
func advisePackage(c *cli.Session, w io.Writer) {
	if c.Context == "" && dropin.Follows(cmp.Or(api.StateDirInUse(c.Socket), statedir.Default)) != "" {
		console.Say(w, "this host has the package quorate-keepalived; install it on the new host too\n")
	}
}

// adviseReplacement says how a new host gets the name or address of a member.
func adviseReplacement(name string, hasQuorum bool) string {
	if hasQuorum {
		return "choose another name and address, or replace that director: clusterctl member replace " +
			shellescape.Quote(name)
	}
	return "without cluster quorum, no member can be added or replaced. Start the other members. If they are " +
		"permanently lost, see clusterctl recover --help, and then repeat this command"
}
