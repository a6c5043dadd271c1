package configcmd

import (
	"context"
	"errors"
	"slices"
	"time"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/console"
)

// otherDirectors stands for the directors that a file does not name.
const otherDirectors = "(others)"

// memberNames returns the directors of the cluster, or nil if no clusterd answers.
func memberNames(ctx context.Context, c *cli.Session) (names []string) {
	ctx, cl, done := c.Client(ctx, 5*time.Second)
	defer done()
	if own, err := cl.Node(ctx); err == nil {
		for _, m := range own.Store.Members {
			if !m.Witness {
				names = append(names, m.Name)
			}
		}
	}
	return names
}

// firstAffected returns the first director that reads different statements in old and now, or "" if there
// is none. It tries as, and with all set then every other director.
func firstAffected(ctx context.Context, c *cli.Session, old, now input.Config, as string, all bool) string {
	names := []string{as}
	if all {
		if _, stored := old.Source.(config.Files); stored {
			names = append(names, memberNames(ctx, c)...)
		}
		names = append(names, otherDirectors)
	}
	for i := 0; i < len(names); i++ {
		opt, po := config.Options{ConfigID: names[i]}, config.PrintOptions{ShowSecrets: true}
		is, _ := config.Print(now.Main, now.Source, opt, po)
		if was, _ := config.Print(old.Main, unmasked(old, now, names[i]).Source, opt, po); was != is {
			return names[i]
		}
		if !all {
			break
		}
		for _, f := range []input.Config{old, now} {
			ids := slices.DeleteFunc(slices.Clone(f.Read(names[i]).Names),
				func(id string) bool { return slices.Contains(names, id) })
			names = slices.Insert(names, i+1, ids...)
		}
	}
	return ""
}

// reserveStatus1 makes an error that would exit with status 1 exit with 2, so that a script cannot mistake
// it for a difference.
func reserveStatus1(err error) error {
	var code console.ExitCode
	if err == nil || errors.As(err, &code) || errors.Is(err, context.Canceled) {
		return err
	}
	if e := *api.AsError(err); e.Code.ExitCode() == 1 {
		e.Code = api.CodeUsage
		return &e
	}
	return err
}
