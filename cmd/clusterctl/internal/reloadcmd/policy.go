package reloadcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/internal/program/hostconf"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/judge"
	"quorate/node/host/statedir"
)

// AllowScripts adds the commands and files of a host's own configuration to its script policy. keepalived uses them as
// root says, so this applies only if nobody else could have written the files. It refuses what stays forbidden.
func AllowScripts(c *cli.Session, f hostconf.File, root, stateDir, name, meanwhile string) error {
	files := config.Files{hostconf.Main: f.Text}
	cfg, _ := config.Parse(hostconf.Main, files, config.Options{ConfigID: name})
	errands, path := judge.ErrandsOf(cfg), statedir.PolicyPath(stateDir)
	var untrusted error
	if root != "" {
		untrusted = errors.New("the configuration is that of a container")
	}
	for file := range f.Stamp.Files {
		untrusted = cmp.Or(untrusted, scriptpolicy.Trusted(file))
	}
	var added []string
	for untrusted == nil { // a command may need a line for its user first
		lines := slices.DeleteFunc(judge.MissingRules(errands, statedir.Policy(stateDir)),
			func(line string) bool { return slices.Contains(added, line) })
		if len(lines) == 0 {
			break
		}
		if err := appendRules(path, f.Path, lines, len(added) == 0); err != nil {
			return fmt.Errorf("%s: cannot extend the script policy: %w", meanwhile, err)
		}
		added = append(added, lines...)
	}
	if len(added) > 0 {
		console.Say(c.Err, "added to the script policy %s, for %s:\n", path, f.Path)
	}
	for _, line := range added {
		console.Say(c.Err, "  %s\n", console.Clean(scriptpolicy.MaskLine(line)))
	}
	found := judge.Forbidden(errands, statedir.Policy(stateDir), name)
	switch {
	case !found.HasErrors():
		return nil
	case untrusted != nil:
		meanwhile += fmt.Sprintf(". The script policy was not extended, because %v", untrusted)
	}
	found, files = f.Locate(found, files)
	return input.Invalid(c, found, files, meanwhile+". Follow the hints above, and try again")
}

func appendRules(policy, source string, lines []string, first bool) error {
	f, err := os.OpenFile(policy, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	if first {
		lines = slices.Insert(slices.Clone(lines), 0, "", fmt.Sprintf("# Used by %q.", source))
	}
	_, err = f.WriteString(strings.Join(lines, "\n") + "\n")
	return errors.Join(err, f.Sync(), f.Close())
}
