package membercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

func Token(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "token", Short: "create, list or revoke join tokens"}
	var req api.TokenRequest
	create := &cobra.Command{Use: "create", Short: "create a join token", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			secret, err := readJoinSecret(c, cmd)
			if err != nil {
				return err
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			req.By = cli.Author()
			if secret != "" {
				return registerSecret(ctx, c, cl, req, secret)
			}
			t, err := cl.CreateToken(ctx, req)
			if err != nil {
				return err
			}
			return c.Print(t, func(w io.Writer) { console.Say(w, "%s\n", t.Token) })
		}}
	console.DurationVar(create.Flags(), &req.TTL, "ttl", identity.TokenLife, "how long the token is valid")
	create.Flags().IntVar(&req.Uses, "uses", 1, "number of directors that can join with the token")
	addSecretFlag(create)
	list := &cobra.Command{Use: "list", Short: "list join tokens, without their secrets", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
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
		Args:  console.OneArg("TOKEN"), ValidArgsFunction: c.CompleteArg(tokenHashes),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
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

func tokenHashes(ctx context.Context, cl *api.Client) (out []string) {
	tokens, err := cl.Tokens(ctx)
	if err != nil {
		return nil
	}
	for _, t := range tokens {
		out = append(out, fmt.Sprintf("%.12s\texpires %s", t.Hash, t.Expires.UTC().Format(time.RFC3339)))
	}
	return out
}
