package helpcmd

import (
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"quorate/agent/rules"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/base/buildinfo"
	"quorate/internal/program/console"
)

func Version(c *cli.Session) *cobra.Command {
	return &cobra.Command{Use: "version",
		Short: "print the program version and the store schema version",
		Long: `Print the version of this program. The number labelled "rules" is the newest
schema (data format) of the cluster store that this program supports.

Directors of different versions can run in one cluster. Features that need a
newer schema are refused until the last director is upgraded. Once the cluster
uses the newer schema, a host that supports only an older one cannot join.

"clusterctl member list" shows each director's version. See
docs/compatibility.md for upgrade paths.`,
		Args: console.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			v := struct {
				Version string `json:"version"`
				Rules   int    `json:"rules"`
				Go      string `json:"go"`
			}{buildinfo.Version, rules.Version, runtime.Version()}
			return c.Print(v, func(w io.Writer) {
				console.Say(w, "clusterctl %v\n", v.Version)
				console.Say(w, "rules      %d\n", v.Rules)
				console.Say(w, "built by   %s for %s/%s\n", v.Go, runtime.GOOS, runtime.GOARCH)
			})
		}}
}
