package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"quorate/internal/program/console"
)

// LocalNote follows the output of a change that was made with --local.
const LocalNote = "this change applies to this director only. When the cluster has quorum, run " +
	"clusterctl local adopt or clusterctl local discard"

// LocalFlag adds --local to a command. It cannot be combined with --context or with the excluded flags.
func (c *Session) LocalFlag(cmd *cobra.Command, local *bool, excluded ...string) {
	cmd.Flags().BoolVar(local, "local", false,
		`change only this director; works without cluster quorum (see "clusterctl local --help")`)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if !*local {
			return nil
		}
		if i := slices.IndexFunc(excluded, cmd.Flags().Changed); i >= 0 {
			return console.Usagef("--%s cannot be combined with --local", excluded[i])
		}
		return c.RequireSocket()
	}
}

// RequireSocket fails with --context, which connects to whichever director answers.
func (c *Session) RequireSocket() error {
	if c.Context != "" {
		return console.Usagef("local changes cannot be managed with --context: log in to the director and " +
			"run the command there")
	}
	return nil
}

// AcceptYes adds --yes to a command that never asks, so that a script can pass the same flags to a
// command and to its opposite.
func AcceptYes(cmd *cobra.Command) {
	cmd.Flags().BoolP("yes", "y", false, "has no effect: this command never asks for confirmation")
}
