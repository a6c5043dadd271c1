package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"quorate/api"
)

// Streams is what a command reads and writes; TTY says that Out is a terminal.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
	TTY      bool
	// OutWidth and ErrWidth are the columns of each stream's terminal; 0 for a file or a pipe.
	OutWidth, ErrWidth int
}

// Std are the streams of this process.
func Std() Streams {
	_, err := unix.IoctlGetTermios(int(os.Stdout.Fd()), unix.TCGETS)
	return Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, TTY: err == nil,
		OutWidth: widthOf(os.Stdout), ErrWidth: widthOf(os.Stderr)}
}

func widthOf(f *os.File) int {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Col)
}

// Console is the state that all commands of a program share: the streams, and the flags that every
// command has.
type Console struct {
	Streams
	Output  string        // -o: table, json, or what Formats allows besides
	Timeout time.Duration // --timeout; 0: the command's own
	Color   string        // --color: auto, always or never
}

// ExitCode is the error that ends the process with a code after everything has been said.
type ExitCode int

func (e ExitCode) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// Flags gives the root command the common flags, and makes every command check them. more are the
// values of -o that a command, by its name, allows besides table and json.
func (c *Console) Flags(root *cobra.Command, more map[string]string) {
	root.SilenceUsage, root.SilenceErrors = true, true
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		allowed := []string{"table", "json"}
		if f := more[cmd.Name()]; f != "" {
			allowed = append(allowed, f)
		}
		if !slices.Contains(allowed, c.Output) {
			return Usagef("-o %s: must be %s", c.Output, strings.Join(allowed, " or "))
		}
		if !slices.Contains([]string{"auto", "always", "never"}, c.Color) {
			return Usagef("--color %s: must be auto, always or never", c.Color)
		}
		return nil
	}
	f := root.PersistentFlags()
	f.StringVarP(&c.Output, "output", "o", "table",
		"output `format`: table, json, jsonl (for push, rollback, edit and events), sarif (for check) or "+
			"wide (for services)")
	DurationVar(f, &c.Timeout, "timeout", 0,
		"time limit for the command; for a push, how long each step waits for the directors (default: 30s)")
	f.StringVar(&c.Color, "color", "auto",
		"`when` to use color: auto, always or never; auto respects NO_COLOR")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return Usagef("%v; see %s --help", err, cmd.CommandPath())
	})
}

// WrapExcept wraps the output of all commands to the terminal, except for JSON and the standard output of
// the named top-level commands, which print files or draw their own screen. Call it after Flags.
func (c *Console) WrapExcept(root *cobra.Command, verbatim ...string) {
	check := root.PersistentPreRunE
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		top := cmd
		for top.HasParent() && top.Parent() != root {
			top = top.Parent()
		}
		if c.Output == "table" {
			c.Err = Wrapped(c.Err, c.ErrWidth)
			if !slices.Contains(verbatim, top.Name()) {
				c.Out = Wrapped(c.Out, c.OutWidth)
			}
		}
		return check(cmd, args)
	}
}

// Execute runs one command line and returns the exit code.
func (c *Console) Execute(ctx context.Context, root *cobra.Command, args []string) int {
	refuseUnknown(root)
	root.SetArgs(args)
	root.SetIn(c.In)
	root.SetOut(c.Out)
	root.SetErr(c.Err)
	err := root.ExecuteContext(ctx)
	var code ExitCode
	if errors.As(err, &code) {
		return int(code)
	}
	if c.Output == "table" { // a wrong flag before it keeps -o from being read
		c.Output = asked(args)
	}
	return c.complain(err)
}

// refuseUnknown has commands that only group others fail on a word that is none of them. cobra would
// print their help and succeed, and a script would go on.
func refuseUnknown(parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		refuseUnknown(cmd)
		if !cmd.HasSubCommands() || cmd.Runnable() {
			continue
		}
		cmd.SuggestionsMinimumDistance = 2
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			hint := cmd.CommandPath() + " --help lists the commands"
			if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
				hint = "did you mean " + strings.Join(near, " or ") + "?"
			}
			return api.Errorf(api.CodeUsage, "%s has no command %q", cmd.CommandPath(), args[0]).WithHint("%s", hint)
		}
	}
}

// asked is the value of -o in a command line that could not be read as a whole.
func asked(args []string) string {
	for k, a := range args {
		if a == "--" {
			break
		}
		for _, flag := range []string{"--output", "-o"} {
			rest, is := strings.CutPrefix(a, flag)
			if is && rest == "" && k+1 < len(args) {
				rest = args[k+1]
			}
			if rest = strings.TrimPrefix(rest, "="); is && (rest == "json" || rest == "jsonl") {
				return rest
			}
		}
	}
	return "table"
}

// Print writes a result: as JSON, or by the table function.
func (c *Console) Print(v any, table func(io.Writer)) error {
	if c.Output == "table" {
		table(c.Out)
		return nil
	}
	return c.JSON(v)
}

// JSON writes a result that is JSON whatever -o says.
func (c *Console) JSON(v any) error {
	enc := json.NewEncoder(Verbatim(c.Out))
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// Interrupted says that a signal has ended the command, and returns the exit code that goes with
// it.
func Interrupted(w io.Writer) int {
	Say(w, "clusterctl: interrupted\n")
	return 130
}

// complain prints an error with its remedy and returns the exit code that goes with it.
func (c *Console) complain(err error) int {
	if err == nil {
		return 0
	}
	if errors.Is(err, context.Canceled) {
		return Interrupted(c.Err)
	}
	e := api.AsError(err)
	if strings.HasPrefix(e.Message, "unknown command") { // cobra's own
		e = &api.Error{Code: api.CodeUsage, Message: e.Message, Hint: "clusterctl --help lists the commands"}
	}
	if c.Output == "json" || c.Output == "jsonl" {
		if b, jerr := json.Marshal(e); jerr == nil {
			Say(c.Err, "%s\n", b)
			return e.Code.ExitCode()
		}
	}
	w := Wrapped(c.Err, c.ErrWidth)
	Say(w, "clusterctl: %s\n", Clean(strings.TrimPrefix(e.Message, "clusterctl ")))
	if e.Hint != "" {
		Say(w, "  %s\n", Clean(e.Hint))
	}
	return e.Code.ExitCode()
}

// UseColor says whether escape sequences are wanted.
func (c *Console) UseColor() bool {
	return c.Color == "always" || c.Color == "auto" && c.TTY && os.Getenv("NO_COLOR") == "" &&
		os.Getenv("TERM") != "dumb"
}

// Usagef is an error of the command line: exit code 2.
func Usagef(format string, args ...any) error {
	return &api.Error{Code: api.CodeUsage, Message: fmt.Sprintf(format, args...)}
}

// NoArgs refuses arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef("%s takes no argument, got %q", cmd.CommandPath(), args[0])
	}
	return nil
}

// OneArgAtMost wants one argument or none.
func OneArgAtMost(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 {
			return Usagef("%s: expected at most one %s", cmd.CommandPath(), what)
		}
		return nil
	}
}

// OneArg wants exactly one argument, which what names.
func OneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return Usagef("%s: expected one %s, got %d arguments", cmd.CommandPath(), what, len(args))
		}
		return nil
	}
}

// Say prints to a stream whose failure cannot be reported anywhere.
func Say(w io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }

// Name is a name in a list: in quotes if it could pass for more columns. One blank does not, and
// stands in the names of services.
func Name(s string) string {
	s = strings.ReplaceAll(strings.ReplaceAll(Clean(s), "\t", "  "), "\n", "  ")
	if strings.Contains(s, "  ") || strings.Contains(s, "->") {
		return shellescape.Quote(s)
	}
	return s
}

// Clean keeps foreign text from steering the terminal.
func Clean(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' || r >= 0x7f && r < 0xa0 || unicode.Is(unicode.Bidi_Control, r) {
			return '?'
		}
		return r
	}, s)
}
