package varcmd

import (
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

// Var returns the command.
func Var(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "var", Short: "read or write variables that scripts share",
		Long: `Variables are short values in the cluster store. Scripts use them to agree on a
fact, such as which database is the primary. Reads and writes need cluster
quorum, so a read never returns an outdated value.`}
	cmd.AddCommand(get(c), list(c), set(c), remove(c))
	return cmd
}

func read(c *cli.Session, cmd *cobra.Command) (api.Variables, error) {
	ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
	defer done()
	return cl.Variables(ctx)
}

func get(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "get NAME", Short: "print a variable's value, or an empty line if it is not set",
		Args: console.OneArg("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := api.CheckVariableName(args[0]); err != nil {
				return err
			}
			all, err := read(c, cmd)
			if err != nil {
				return err
			}
			value := all[args[0]]
			return c.Print(api.Variables{args[0]: value}, func(w io.Writer) { console.Say(w, "%s\n", value) })
		}}
}

func list(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "list", Short: "list all variables", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := read(c, cmd)
			if err != nil {
				return err
			}
			return c.Print(all, func(w io.Writer) {
				tw := console.Table(w)
				console.Say(tw, "NAME\tVALUE\n")
				for _, name := range slices.Sorted(maps.Keys(all)) {
					console.Say(tw, "%s\t%s\n", name, console.Clean(all[name]))
				}
				_ = tw.Flush()
			})
		}}
}

func set(c *cli.Session) *cobra.Command {
	return writer(c, &cobra.Command{Use: "set NAME VALUE", Short: "set a variable",
		Long: `Set a variable. With --if, the comparison and the write are one atomic step,
and the exit status is 7 if the variable has another value.

After a timeout or a loss of cluster quorum, the write may still take effect.`,
		Example: `# Succeeds on only one of the directors that try
clusterctl var set primary d2 --if d1`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return console.Usagef("%s: expected NAME and VALUE, got %d arguments", cmd.CommandPath(), len(args))
			}
			return api.Variables{args[0]: args[1]}.Check()
		}})
}

func remove(c *cli.Session) *cobra.Command {
	return writer(c, &cobra.Command{Use: "delete NAME", Short: "delete a variable", Args: console.OneArg("NAME")})
}

// writer completes a command whose arguments are a name and, unless it deletes, a value.
func writer(c *cli.Session, cmd *cobra.Command) *cobra.Command {
	expected := cmd.Flags().String("if", "", "write only if the variable has this `VALUE`; \"\" means not set")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req := api.VariableRequest{Name: args[0]}
		if len(args) > 1 {
			req.Value = args[1]
		}
		if cmd.Flags().Changed("if") {
			req.If = expected
		}
		ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
		defer done()
		if _, err := cl.SetVariable(ctx, req); err != nil {
			return err
		}
		return c.Print(api.Variables{req.Name: req.Value}, func(io.Writer) {})
	}
	return cmd
}
