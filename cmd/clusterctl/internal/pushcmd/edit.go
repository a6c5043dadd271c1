package pushcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/config"
	"quorate/internal/base/textfile"
	"quorate/internal/program/console"
	"quorate/node/host/conffile"
)

func Edit(c *cli.Session) *cobra.Command {
	p := pusher{c: c}
	var pairs []string
	cmd := &cobra.Command{
		Use: "edit", Short: "edit the active configuration and push it", Args: console.NoArgs,
		Long: `Open the active generation in the editor named by VISUAL or EDITOR (default:
vi), and push the saved file. An admin sees the secrets in it, and an operator
their masks. If you change nothing, nothing is pushed.

The exit code is 7 if someone else pushed while you were editing. If the push is
rejected, your edits remain in the file named in the error message.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			replacements, err := parseReplacements(pairs)
			if err != nil {
				return err
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			g, err := cli.Configuration(ctx, cl, p.local)
			done()
			if err != nil {
				return err
			}
			text, whole := config.Inline(g.Main, config.Files(g.Files))
			if !whole {
				return console.Usagef("generation %d has per-director includes and cannot be edited as one "+
					"file: push its source files instead", g.Number)
			}
			var path string
			var changed bool
			if len(replacements) == 0 {
				path, changed, err = runEditor(cmd.Context(), c, text)
			} else if next := replaceAddresses(text, replacements); next != text {
				path, err = writeTemporary(next)
				changed = true
			}
			if err != nil {
				return err
			}
			if !changed {
				console.Say(c.Out, "unchanged  nothing was pushed\n")
				return nil
			}
			p.ifRev, p.name = g.Number, g.Main
			if err := p.pushFile(cmd.Context(), path); err != nil {
				if p.local {
					console.Say(c.Err, "your edits are saved in %s; to retry: clusterctl push %s --local\n",
						path, shellescape.Quote(path))
					return err
				}
				console.Say(c.Err, "your edits are saved in %s; to retry: clusterctl push %s --if-rev %d\n",
					path, shellescape.Quote(path), g.Number)
				return err
			}
			return os.Remove(path)
		},
	}
	p.addFlags(cmd)
	p.addLocalFlag(cmd)
	cmd.Flags().StringSliceVar(&pairs, "replace-address", nil,
		"replace IP addresses instead of opening an editor; `OLD=NEW` pairs, separated by commas")
	return cmd
}

// runEditor opens text in the user's editor, in a private temporary file. It removes the file if the text
// is unchanged.
func runEditor(ctx context.Context, c *cli.Session, text string) (path string, changed bool, err error) {
	if path, err = writeTemporary(text); err != nil {
		return path, false, err
	}
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	run := exec.CommandContext(ctx, "/bin/sh", "-c", editor+` "$1"`, "sh", path)
	run.Stdin, run.Stdout, run.Stderr = c.In, console.Verbatim(c.Out), console.Verbatim(c.Err)
	if err := run.Run(); err != nil {
		return path, false, &api.Error{Code: api.CodeUsage,
			Message: fmt.Sprintf("the editor %s failed: %v", editor, err),
			Hint:    "nothing was changed; your edits are saved in " + path}
	}
	now, err := conffile.Source{}.ReadFile(path)
	if err != nil || !sameText(textfile.Text(now), text) {
		return path, err == nil, err
	}
	return path, false, os.Remove(path)
}

// writeTemporary saves text in a file that only its owner may read.
func writeTemporary(text string) (path string, err error) {
	f, err := os.CreateTemp("", "keepalived-*.conf")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(text)
	if err := cmp.Or(err, f.Close()); err != nil {
		return f.Name(), fmt.Errorf("write %s: %w", f.Name(), err)
	}
	return f.Name(), nil
}

// sameText ignores line ends, which an editor may change without being asked to.
func sameText(a, b string) bool {
	return strings.ReplaceAll(a, "\r\n", "\n") == strings.ReplaceAll(b, "\r\n", "\n")
}
