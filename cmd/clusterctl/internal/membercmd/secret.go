package membercmd

import (
	"context"
	"encoding/hex"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/console"
	"quorate/internal/textfile"
)

// expiryLayout formats the time until which a token is valid.
const expiryLayout = "2006-01-02 15:04 UTC"

const secretFlag = "secret-file"

func addSecretFlag(cmd *cobra.Command) {
	cmd.Flags().String(secretFlag, "",
		"use the join secret on the first line of `FILE` instead of a generated token; \"-\" reads "+
			"standard input (see docs/automation.md)")
}

// readJoinSecret returns the secret of --secret-file, or "" without that flag.
func readJoinSecret(c *cli.Session, cmd *cobra.Command) (string, error) {
	flag := cmd.Flags().Lookup(secretFlag)
	if !flag.Changed {
		return "", nil
	}
	file := flag.Value.String()
	if file == "-" {
		if in, ok := c.In.(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
			line, err := textfile.ReadLine(io.LimitReader(c.In, 16<<10))
			if err != nil {
				return "", console.Usagef("--%s: no join secret on standard input", secretFlag)
			}
			return line, nil
		}
		file = "" // prompt without echo
	}
	secret, err := c.ReadSecret("join secret", "", "--"+secretFlag, file, false)
	return secret.Text, err
}

// readCredentials fills in the token or the secret of a join. token is the command's argument, if any.
func readCredentials(c *cli.Session, cmd *cobra.Command, token string, o *enroll.JoinOptions) (err error) {
	switch withSecret := cmd.Flags().Changed(secretFlag); {
	case withSecret != (len(o.Members) > 0):
		return console.Usagef("join: --secret-file and --member must be used together")
	case withSecret && token != "":
		return console.Usagef("join: give either a token or --secret-file")
	case withSecret:
		for i, m := range o.Members {
			o.Members[i] = identity.WithPort(strings.TrimSpace(m))
		}
		o.Secret, err = readJoinSecret(c, cmd)
		return err
	case token == "" || token == "-":
		console.Say(c.Err, "join token: ")
		if token, err = textfile.ReadLine(io.LimitReader(c.In, 16<<10)); err != nil {
			console.Say(c.Err, "\n") // ends the prompt's line
			return console.Usagef("join: no token on standard input")
		}
	}
	o.Token = token
	return nil
}

// registerSecret makes the cluster accept a join secret, or renews it.
func registerSecret(ctx context.Context, c *cli.Session, cl *api.Client, req api.TokenRequest, secret string) error {
	tok, err := identity.SecretToken(secret)
	if err != nil {
		return err
	}
	req.Secret = hex.EncodeToString(tok.Secret[:])
	t, err := cl.CreateToken(ctx, req)
	if err != nil && strings.Contains(err.Error(), `unknown field "secret"`) {
		return api.Errorf(api.CodeConflict, "the running clusterd is too old for join secrets").
			WithHint("upgrade it, or use a token: clusterctl member add")
	}
	if err != nil {
		return err
	}
	return c.Print(t, func(w io.Writer) {
		console.Say(w, "join secret %.12s admits %s until %s\n", t.Hash, api.Plural(max(req.Uses, 1), "host"),
			t.Expires.Format(expiryLayout))
	})
}
