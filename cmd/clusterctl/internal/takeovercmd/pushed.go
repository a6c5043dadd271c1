package takeovercmd

import (
	"slices"
	"strings"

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

// ignoredPaths are the keywords that quorate ignores, so that no policy covers them, and whose value is a path that
// keepalived reads, writes or deletes.
var ignoredPaths = []string{"config_save_dir", "iproute_etc_dir", "iproute_usr_dir", "json_dump_file",
	"reload_check_config", "reload_file", "reload_time_file", "stats_dump_file", "tmp_config_directory"}

// withoutForeignPaths returns a result of config.ForKeepalived without those lines of ignoredPaths that the host's
// own file lacks.
func withoutForeignPaths(text, own string) (rest string, dropped []string) {
	words := func(line string) string { return strings.Join(strings.Fields(line), " ") }
	had := map[string]bool{}
	for line := range strings.Lines(own) {
		had[words(line)] = true
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		keyword, _, _ := strings.Cut(words(line), " ")
		if slices.Contains(ignoredPaths, strings.Trim(keyword, `"`)) && !had[words(line)] {
			dropped = append(dropped, keyword)
		} else {
			out.WriteString(line)
		}
	}
	return out.String(), dropped
}
