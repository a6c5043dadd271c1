package takeovercmd

import (
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/node/host/judge"
	"quorate/node/host/statedir"
)

// keepalived runs its file as root, and knows no script policy. But every operator of the cluster can push a
// configuration, also while this host is down, and the cluster worker can write the saved one.

// refuseForbidden fails if the host's script policy forbids what a director reads of a configuration.
func refuseForbidden(c *cli.Session, main string, src config.Source, director, stateDir string) error {
	cfg, invalid := config.Parse(main, src, config.Options{ConfigID: director})
	if invalid.HasErrors() { // the policy would not see those lines
		return input.Invalid(c, invalid, src, "nothing was changed, because the saved configuration is invalid")
	}
	if found := judge.Forbidden(judge.ErrandsOf(cfg), statedir.Policy(stateDir), director); found.HasErrors() {
		return input.Invalid(c, found, src, "nothing was changed, because keepalived would do this as root. Remove "+
			"these lines with clusterctl edit, or allow them in "+statedir.PolicyPath(stateDir))
	}
	return nil
}
