package membercmd

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/base/textfile"
	"quorate/internal/base/userfile"
	"quorate/internal/program/console"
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
			return readLine(c, "--"+secretFlag, "join secret")
		}
		file = "" // prompt without echo
	}
	secret, err := c.ReadSecret("join secret", "", "--"+secretFlag, file, false)
	return secret.Text, err
}

// readLine reads a credential from standard input, for a command or a flag.
func readLine(c *cli.Session, who, what string) (string, error) {
	line, err := textfile.ReadLine(userfile.Credential.Limit(c.In))
	switch {
	case errors.As(err, new(userfile.TooLargeError)):
		return "", console.Usagef("%s: standard input is %v", who, err)
	case err != nil:
		return "", console.Usagef("%s: no %s on standard input", who, what)
	}
	return line, nil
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
		if token, err = readLine(c, "join", "token"); err != nil {
			console.Say(c.Err, "\n") // ends the prompt's line
			return err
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
	if err != nil {
		return err
	}
	return c.Print(t, func(w io.Writer) {
		console.Say(w, "join secret %.12s admits %s until %s\n", t.Hash, api.Plural(max(req.Uses, 1), "host"),
			t.Expires.Format(expiryLayout))
	})
}
