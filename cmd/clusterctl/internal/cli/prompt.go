package cli

import (
	"bufio"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"quorate/api"
	"quorate/internal/base/textfile"
	"quorate/internal/base/userfile"
	"quorate/internal/program/console"
)

// Confirm states what will happen and asks a question on the terminal. A script gets an error instead,
// whose hint ends with otherwise.
func (c *Session) Confirm(what, question, otherwise string) error {
	if !c.TTY || c.Output != "table" {
		return &api.Error{Code: api.CodeUsage, Message: what,
			Hint: "nothing was changed; to confirm: " + otherwise}
	}
	return c.Ask(what + ". " + question)
}

// Ask returns an error unless the user answers yes.
func (c *Session) Ask(question string) error {
	console.Say(c.Err, "%s [y/N] ", console.Clean(question))
	answer, _ := bufio.NewReader(io.LimitReader(c.In, 100)).ReadString('\n')
	if a := strings.ToLower(strings.TrimSpace(answer)); a != "y" && a != "yes" {
		return &api.Error{Code: api.CodeUsage, Message: "nothing was changed"}
	}
	return nil
}

// Secret is a password or passphrase.
type Secret struct {
	Text string
	// undecoded is the first line of the file as earlier releases read it: with its byte order mark,
	// or as UTF-16. Files that they encrypted with it must still open.
	undecoded string
}

// Try calls open with the secret and, if that fails, with its undecoded form. It returns the text that
// worked, or the first error.
func (s Secret) Try(open func(string) error) (string, error) {
	err := open(s.Text)
	if err != nil && s.undecoded != "" && s.undecoded != s.Text && open(s.undecoded) == nil {
		return s.undecoded, nil
	}
	return s.Text, err
}

// PassphraseFlag adds --passphrase-file.
func PassphraseFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "passphrase-file", "",
		"read the passphrase from the first line of `FILE` instead of prompting")
}

// ReadSecret reads a secret from file, which flag names. Without a file it prompts, twice for a new
// secret.
func (c *Session) ReadSecret(what, of, flag, file string, isNew bool) (Secret, error) {
	if file == "" {
		text, err := c.promptSecret(what, of, flag, isNew)
		return Secret{Text: text}, err
	}
	info, err := os.Stat(file)
	if err != nil {
		return Secret{}, console.Usagef("%s: %v", flag, err)
	}
	if info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
		return Secret{}, &api.Error{Code: api.CodeUsage, Message: "other users can read " + file,
			Hint: "chmod 600 " + shellescape.Quote(file)}
	}
	b, err := userfile.Credential.Read(file)
	if err != nil {
		return Secret{}, console.Usagef("%s: %v", flag, err)
	}
	text := textfile.FirstLine(b)
	if strings.TrimSpace(text) == "" {
		return Secret{}, console.Usagef("%s: the first line of %s has no %s", flag, file, what)
	}
	line, _, _ := strings.Cut(string(b), "\n")
	return Secret{text, strings.TrimRight(line, "\r")}, checkLength(what, text, isNew)
}

func (c *Session) promptSecret(what, of, flag string, isNew bool) (string, error) {
	in, ok := c.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", console.Usagef("cannot prompt for the %s without a terminal; save it in a file, and "+
			"set %s to the file's path", what, flag)
	}
	ask := func(what string) (string, error) {
		console.Say(c.Err, "%s: ", what)
		b, err := term.ReadPassword(int(in.Fd()))
		console.Say(c.Err, "\n")
		return string(b), err
	}
	pass, err := ask(what + of)
	if err != nil || pass == "" {
		return "", console.Usagef("no %s was entered", what)
	}
	if err := checkLength(what, pass, isNew); err != nil {
		return "", err
	}
	if isNew {
		if again, err := ask("again"); err != nil || again != pass {
			return "", console.Usagef("the two passphrases differ; nothing was written")
		}
	}
	return pass, nil
}

// minSecret is the minimum length of a new passphrase. Anyone who has the file can guess without limit.
const minSecret = 12

func checkLength(what, word string, isNew bool) error {
	if n := utf8.RuneCountInString(word); isNew && n < minSecret {
		return console.Usagef("the %s is too short: it has %d characters but needs at least %d", what, n, minSecret)
	}
	return nil
}
