package helpcmd

import (
	"cmp"
	"os/exec"

	"github.com/spf13/cobra"

	"quorate/cmd/clusterctl/internal/lab"
	"quorate/config"
	"quorate/internal/base/buildinfo"
	"quorate/internal/base/manpage"
	"quorate/internal/program/console"
	"quorate/internal/program/daemon"
)

// Page is the source of a program's man page.
type Page struct {
	Command  *cobra.Command
	Sections []manpage.Section
}

// Pages returns the pages of clusterctl, whose command tree is root, and of clusterd.
func Pages(root *cobra.Command) map[string]Page {
	return map[string]Page{
		"clusterctl": {root, []manpage.Section{exitStatus, ctlFiles}},
		"clusterd":   {daemon.Command(), []manpage.Section{daemonStatus, daemonSignals, daemonFiles}},
	}
}

// Man returns the command that writes the man pages of all three programs.
func Man() *cobra.Command {
	return &cobra.Command{Use: "man DIRECTORY", Short: "write the man pages to a directory",
		Example: "  clusterctl man /usr/local/share/man/man8",
		Args:    console.OneArg("directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, p := range Pages(cmd.Root()) {
				if err := manpage.Write(args[0], p.Command, p.Sections...); err != nil {
					return err
				}
			}
			if err := manpage.WriteList(args[0], "quorate-keywords",
				"keywords of keepalived.conf and their support in quorate",
				buildinfo.Version, keywordsIntro, keywordList()); err != nil {
				return err
			}
			program, err := lab.Find()
			if err != nil {
				return err
			}
			out, err := exec.CommandContext(cmd.Context(), program, "man", args[0]).CombinedOutput()
			if err != nil {
				return console.Usagef("%s man: %v\n%s", program, err, out)
			}
			return nil
		}}
}

var (
	exitStatus = manpage.Section{Title: "EXIT STATUS", Text: `
  0  success
  1  a check found a problem (see the command's help), or another error
  2  invalid command line
  4  the configuration has errors
  6  no cluster quorum, clusterd is unreachable, or a disk is not writable
  7  the push conflicts with another user's push
  8  a push was rolled back, or a running director did not apply it
  9  timeout

"status --check" exits with 0 HEALTHY, 1 DEGRADED, 2 CRITICAL, 3 unknown.`}
	ctlFiles = manpage.Section{Title: "FILES", Text: `
  /run/quorate/ctl.sock        control socket of the local clusterd
  /etc/quorate/policy          script policy of this host
  ~/.config/quorate/*.context  credentials for remote clusters
  /usr/share/doc/quorate/      the manual`}
	daemonStatus = manpage.Section{Title: "EXIT STATUS", Text: `
The exit codes are the same as keepalived's:

  1  fatal error
  2  a parameter is missing in the configuration
  5  the configuration has other errors
  6  the configuration is unreadable, or it has scripts but no
     enable_script_security`}
	daemonSignals = manpage.Section{Title: "SIGNALS", Text: `
  HUP        reload the configuration
  TERM, INT  send priority 0 adverts and exit
  USR1       write keepalived.data to TMPDIR
  USR2       write keepalived.stats to TMPDIR
  RTMIN+2    write keepalived.json to TMPDIR`}
	daemonFiles = manpage.Section{Title: "FILES", Text: `
  /var/lib/quorate/                key, store and saved generations
  /run/quorate/                    control socket and PID file
  /etc/quorate/policy              script policy of this host
  /etc/keepalived/keepalived.conf  loaded only if given with -f

The keywords are listed in /usr/share/doc/quorate/docs/reference/keywords.md.`}
)

const keywordsIntro = `quorate reads the keepalived.conf of keepalived 2.2.7 to 2.4.3, and adds some keywords.
A line that starts with "@NAME" applies only to the director NAME.`

func keywordList() (all []manpage.Entry) {
	for _, k := range config.Keywords() {
		text := k.Meaning
		for _, part := range [][2]string{{"Default", k.Default}, {"Range", k.Range},
			{"In quorate", k.Status}} {
			if part[1] != "" && part[1] != "-" {
				text += ". " + part[0] + ": " + part[1]
			}
		}
		all = append(all, manpage.Entry{Section: cmp.Or(k.Block, "top level"), Word: k.Name,
			Arguments: k.Arguments, Text: text})
	}
	return all
}
