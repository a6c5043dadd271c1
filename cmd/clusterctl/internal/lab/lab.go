package lab

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"quorate/api"
	"quorate/internal/base/sibling"
)

// Command returns a command that passes all arguments to clusterlab, including help and completion
// requests.
func Command(name, short string) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error { return run(append([]string{name}, args...)) },
		ValidArgsFunction: func(_ *cobra.Command, args []string, last string) ([]string,
			cobra.ShellCompDirective) {
			return completions(slices.Concat([]string{name}, args, []string{last}))
		}}
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if err := run([]string{name, "--help"}); err != nil { // clusterctl help sim
			cmd.PrintErrln("clusterctl:", err)
		}
	})
	return cmd
}

// Find returns the path of clusterlab.
func Find() (string, error) {
	path, err := sibling.Find("", sibling.Clusterlab)
	if err != nil {
		return "", &api.Error{Code: api.CodeUsage, Message: err.Error(), Hint: sibling.Remedy}
	}
	return path, nil
}

// run replaces this process with clusterlab, which then owns the signals, streams and exit code.
func run(args []string) error {
	path, err := Find()
	if err != nil {
		return err
	}
	if err := unix.Exec(path, append([]string{string(sibling.Clusterlab)}, args...), os.Environ()); err != nil {
		return fmt.Errorf("run %s: %w", path, err)
	}
	return nil // not reached
}

// completions asks clusterlab to complete a command line.
func completions(args []string) ([]string, cobra.ShellCompDirective) {
	path, err := Find()
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	out, err := exec.Command(path, append([]string{cobra.ShellCompRequestCmd}, args...)...).Output()
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	var directive int
	if _, serr := fmt.Sscanf(lines[len(lines)-1], ":%d", &directive); err != nil || serr != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return lines[:len(lines)-1], cobra.ShellCompDirective(directive)
}
