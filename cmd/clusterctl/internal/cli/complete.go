package cli

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/remote"
)

// completionTimeout is short, because a user has just pressed Tab.
const completionTimeout = time.Second

// Completer asks clusterd for completions. Each is a word, a tab and a description. If the request fails,
// there are none.
type Completer func(ctx context.Context, cl *api.Client) []string

// CompleteArg completes the first argument.
func (c *Session) CompleteArg(f Completer) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return c.complete(f)(cmd, args, "")
	}
}

func (c *Session) complete(f Completer) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		if c.Context != "" {
			if from, err := remote.LoadContext(c.Context); err != nil || from.IsSealed() {
				return nil, cobra.ShellCompDirectiveNoFileComp // a completion must not prompt
			}
		}
		ctx, cl, done := c.ClientFor(cmp.Or(cmd.Context(), context.Background()), completionTimeout)
		defer done()
		return f(ctx, cl), cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteFlag completes the value of a flag.
func (c *Session) CompleteFlag(cmd *cobra.Command, flag string, f Completer) {
	if err := cmd.RegisterFlagCompletionFunc(flag, c.complete(f)); err != nil {
		panic(fmt.Sprintf("%s --%s: %v", cmd.Name(), flag, err)) // there is no such flag
	}
}

// MemberNames completes the name of a director.
func MemberNames(ctx context.Context, cl *api.Client) (out []string) {
	own, err := cl.Node(ctx)
	if err != nil {
		return nil
	}
	for _, m := range own.Store.Members {
		out = append(out, m.Name+"\t"+m.Address)
	}
	return out
}

// GenerationNumbers completes a generation number.
func GenerationNumbers(ctx context.Context, cl *api.Client) (out []string) {
	gens, err := cl.Generations(ctx)
	if err != nil {
		return nil
	}
	for _, g := range gens {
		what := g.Time.UTC().Format("2006-01-02 15:04") + " " + g.Author + " " + g.Message
		if g.Active {
			what = "active, " + what
		}
		out = append(out, fmt.Sprintf("%d\t%s", g.Number, what))
	}
	return out
}

// InstanceNames completes the name or a VIP of an instance.
func InstanceNames(ctx context.Context, cl *api.Client) (out []string) {
	own, err := cl.Node(ctx)
	if err != nil {
		return nil
	}
	for _, i := range own.Instances {
		out = append(out, i.Name+"\t"+i.State+" here")
		for _, v := range i.VIPs {
			out = append(out, v+"\t"+i.Name)
		}
	}
	return out
}
