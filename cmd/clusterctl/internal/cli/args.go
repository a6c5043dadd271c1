package cli

import (
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"quorate/internal/program/console"
)

// SomeArgs requires at least one argument, which what describes.
func SomeArgs(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return console.Usagef("%s: missing argument: %s", cmd.CommandPath(), what)
		}
		return nil
	}
}

// ParseGeneration parses an argument that is a generation number.
func ParseGeneration(arg string) (int64, error) {
	n, err := strconv.ParseInt(arg, 10, 64)
	if err != nil || n < 1 {
		return 0, console.Usagef("invalid generation %q: must be a number, 1 or higher", arg)
	}
	return n, nil
}

// Author is the user behind sudo, or else the current user. It is informational: clusterd also records the
// user that the kernel reports.
func Author() string {
	for _, v := range []string{"SUDO_USER", "USER", "LOGNAME"} {
		if u := os.Getenv(v); u != "" {
			return u
		}
	}
	return "root"
}

// FailIf returns exit code 1 if a check failed, and nil otherwise.
func FailIf(failed bool) error {
	if failed {
		return console.ExitCode(1)
	}
	return nil
}

// Suffix formats optional text for the end of a line.
func Suffix(s string) string {
	if s == "" {
		return ""
	}
	return "  " + console.Clean(s)
}
