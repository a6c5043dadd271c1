package membercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

func Member(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "member",
		Short: "manage the members of the cluster"}
	cmd.AddCommand(memberListCmd(c), memberAddCmd(c), memberRemoveCmd(c), memberReplaceCmd(c),
		memberAddressCmd(c), memberRekeyCmd(c))
	return cmd
}

// memberLine is one row of member list.
type memberLine struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Role    string `json:"role"`
	State   string `json:"state"`
	Version string `json:"version,omitempty"`
}

func memberListCmd(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "list", Short: "list the members and how many of them may fail",
		Args: console.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			st, err := health.Of(ctx, cl)
			if err != nil {
				return err
			}
			lines := membersOf(st)
			return c.Print(lines, func(w io.Writer) { showMembers(w, st, lines) })
		}}
}

func membersOf(st *health.Status) []memberLine {
	lines := []memberLine{}
	for _, n := range st.Nodes {
		lines = append(lines, memberLine{n.Name, n.Address, n.Role, n.State, n.Version})
	}
	return lines
}

func showMembers(w io.Writer, st *health.Status, lines []memberLine) {
	tw := console.Table(w)
	console.Say(tw, "NAME\tADDRESS\tROLE\tSTATE\tVERSION\n")
	for _, m := range lines {
		console.Say(tw, "%s\t%s\t%s\t%s\t%s\n", m.Name, m.Address, m.Role, m.State,
			cmp.Or(console.Clean(m.Version), "-"))
	}
	_ = tw.Flush()
	if st.Removed {
		console.Say(w, "\n%s\n", console.Clean(st.Problems[0].Text))
		return
	}
	console.Say(w, "\n%s\n", st.Tolerance)
}

func memberRemoveCmd(c *cli.Session) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{Use: "remove NAME",
		Short: "remove a director from the cluster",
		Args:  console.OneArg("NAME"), ValidArgsFunction: c.CompleteArg(cli.MemberNames),
		Long: `Remove a director from the cluster. The command first waits up to 8 s for other
directors to take over its VIPs. The director then releases any remaining VIPs;
if it is unreachable, it releases them when it reconnects. A director on release
0.6.0 never learns that it was removed, so stop or upgrade clusterd on such a
director. To return, a removed director must join again.

Removing a director that owns VIPs requires confirmation on the terminal, or
--yes.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			st, err := health.Of(ctx, cl)
			if err != nil {
				return err
			}
			if err := confirmRemoval(ctx, c, cl, st, args[0], yes); err != nil {
				return err
			}
			var listed []string
			if g, err := cl.Generation(ctx, 0); err == nil { // a removed director would no longer answer
				listed = listedAsUnicastPeer(g.Generation, st, args[0])
			}
			m, err := cl.RemoveMember(ctx, args[0])
			if err != nil {
				return err
			}
			users, _ := cl.Users(ctx) // only for a hint: the removal has succeeded
			return c.Print(m, func(w io.Writer) {
				console.Say(w, "removed %s (%s)\n", m.Name, m.Address)
				if len(listed) > 0 {
					console.Say(w, "unicast_peer still lists %s. Unless a router keeps that address, "+
						"delete it on a remaining director: clusterctl edit\n", strings.Join(listed, ", "))
				}
				for _, u := range users {
					if strings.Contains(u.By+" ", "@"+m.Name+" ") {
						console.Say(w, "user %s (%s) was created on %s and still has access. If that "+
							"director was compromised, run clusterctl user remove %s\n",
							u.Name, u.Role.WithArticle(), m.Name, shellescape.Quote(u.Name))
					}
				}
				if slices.ContainsFunc(st.Nodes, func(n health.NodeLine) bool {
					return n.Name == m.Name && n.State == "unreachable"
				}) {
					console.Say(w, "%s does not answer and may still hold its VIPs: power it off or "+
						"stop its clusterd\n",
						m.Name)
				}
			})
		}}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation, even if the director owns VIPs")
	return cmd
}

func memberReplaceCmd(c *cli.Session) *cobra.Command {
	req := api.TokenRequest{By: cli.Author()}
	cmd := &cobra.Command{Use: "replace OLD",
		Short: "create a join token for a host that replaces a director",
		Args:  console.OneArg("OLD"), ValidArgsFunction: c.CompleteArg(cli.MemberNames),
		Long: `Create a join token for one replacement host. Nothing changes until that host
joins. The join removes OLD from the cluster, even if OLD is still running.
The new host can reuse OLD's name and address.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			req.Replaces = args[0]
			t, err := cl.CreateToken(ctx, req)
			if err != nil {
				return err
			}
			return c.Print(t, func(w io.Writer) {
				console.Say(w, "on the new host:\n  clusterctl join --name %s --address IP\nenter this token when "+
					"asked (valid until %s):\n  %s\n",
					shellescape.Quote(req.Replaces), t.Expires.Format(expiryLayout), t.Token)
				console.Say(w, "the old %s is removed when the new host joins\n", req.Replaces)
				advisePackage(c, w)
			})
		}}
	console.DurationVar(cmd.Flags(), &req.TTL, "ttl", identity.TokenLife, "how long the token is valid")
	return cmd
}

func memberAddressCmd(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "address NAME IP[:PORT]",
		Short:             "change the address at which a director is reached",
		ValidArgsFunction: c.CompleteArg(cli.MemberNames),
		Long: `Tell the cluster about a director's new IP address. You can do so before or
after you change the address on the host:

  before  Run this command on any director. It takes effect as soon as the host
          gets the new address.
  after   Run this command on the host whose address changed. If the others have
          new addresses too, run it there as well. It needs no cluster quorum.

On a clone of a running director, the command is refused.

Nothing restarts, and VRRP and health checks are not affected. The exception is
a configuration with the old address in unicast_peer or unicast_src_ip. In that
case, drain the director first, and push a file with the new address before you
undrain it.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return console.Usagef("%s: expected NAME and IP[:PORT]", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			st, err := health.Of(ctx, cl)
			if err != nil {
				return err
			}
			res, err := cl.SetAddress(ctx, args[0], identity.WithPort(args[1]))
			if err != nil {
				return err
			}
			return c.Print(res, func(w io.Writer) {
				switch {
				case res.Known:
					console.Say(w, "%s now has the address %s\n", res.Name, res.Address)
				case res.Sought:
					console.Say(w, "%s does not answer at %s yet; this director keeps trying that address. "+
						"If you have not done so, run the same command on %[1]s\n", res.Name, res.Address)
				case res.Here:
					console.Say(w, "%s now has the address %s, but the cluster's member list still shows "+
						"the old one. The list is updated automatically once that director can reach a "+
						"majority of the members\n", res.Name, res.Address)
				default:
					console.Say(w, "%s will use the address %s once one of its interfaces has that IP\n",
						res.Name, res.Address)
				}
				warnOldAddress(ctx, c, cl, st, res)
			})
		}}
}

func memberRekeyCmd(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "rekey [NAME]",
		Short:             "replace a director's key",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: c.CompleteArg(cli.MemberNames),
		Long: `Make director NAME generate a new key and announce it to the other members.
Without NAME, rekey the director that handles the request. The old key stops
working, and all join tokens are revoked. If the store is in etcd, new writes
are also encrypted with a new secret.

The director remains a member. Nothing restarts, and VRRP and health checks are
not affected. If the old key was stolen, see docs/security.md for further steps.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			name := strings.Join(args, "")
			if name == "" {
				st, err := cl.Node(ctx)
				if err != nil {
					return err
				}
				name = st.Name
			}
			res, err := cl.RekeyMember(ctx, name)
			if err != nil {
				return err
			}
			return c.Print(res, func(w io.Writer) {
				if !res.Known {
					console.Say(w,
						"%s has a new key and will notify the other members once it can reach a majority "+
							"of them\n", res.Name)
					return
				}
				console.Say(w, "%s has a new key, and the old key is revoked\n", res.Name)
				if len(res.Behind) > 0 {
					console.Say(w, "%s did not answer, and will accept the old key until "+
						"contact is restored\n", strings.Join(res.Behind, ", "))
				}
			})
		}}
}

// warnOldAddress warns if the active configuration contains the director's previous address.
func warnOldAddress(ctx context.Context, c *cli.Session, cl *api.Client, st *health.Status, res api.AddressResult) {
	i := slices.IndexFunc(st.Nodes, func(n health.NodeLine) bool { return n.Name == res.Name })
	g, err := cl.Generation(ctx, 0)
	if i < 0 || err != nil {
		return
	}
	host, _, _ := net.SplitHostPort(st.Nodes[i].Address)
	now, _, _ := net.SplitHostPort(res.Address)
	if now == host {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(g.Files)) {
		if slices.Contains(strings.Fields(g.Files[name]), host) {
			console.Say(c.Err,
				"%s still contains the old address %s; check unicast_peer and unicast_src_ip\n  %s\n",
				name, host, unicastAdvice(res, now))
		}
	}
}

// unicastAdvice explains how to change an address that unicast adverts use. A host without the old address
// is in FAULT until the new one is pushed, and that push is refused until the host has it.
func unicastAdvice(res api.AddressResult, now string) string {
	if res.Known || res.Here || res.Sought {
		return "clusterctl status prints the command that replaces it; until then " + res.Name +
			" cannot own a VIP"
	}
	return fmt.Sprintf("to avoid an outage:\n"+
		"    1. clusterctl drain %[1]s\n"+
		"    2. add %[2]s to an interface of %[1]s\n"+
		"    3. push a configuration that uses %[2]s\n"+
		"    4. clusterctl undrain %[1]s",
		shellescape.Quote(res.Name), now)
}

// confirmRemoval asks before the owner of a VIP is removed, which interrupts every connection to the VIP.
// If a drain would be refused, it warns even with --yes.
func confirmRemoval(ctx context.Context, c *cli.Session, cl *api.Client, st *health.Status, name string,
	yes bool) error {
	var vips []string
	for _, v := range st.VIPs {
		if v.Owner == name || slices.Contains(v.Owners, name) {
			vips = append(vips, v.VIP)
		}
	}
	if len(vips) == 0 {
		return nil
	}
	effect := "which another director will take over"
	_, err := cl.Move(ctx, api.MoveRequest{Node: name, DryRun: true})
	if err != nil && api.AsError(err).Code == api.CodeConflict {
		effect = "and its removal may cause an outage"
		console.Say(c.Err, "warning: %s\n", console.Clean(api.AsError(err).Message))
	}
	if yes {
		return nil
	}
	return c.Confirm(fmt.Sprintf("%s owns %s, %s", name, strings.Join(vips, ", "), effect),
		"Remove "+name+"?", fmt.Sprintf("clusterctl member remove %s --yes", shellescape.Quote(name)))
}
