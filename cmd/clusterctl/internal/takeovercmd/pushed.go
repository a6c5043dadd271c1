package takeovercmd

import (
	"os/exec"
	"path/filepath"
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

// refuseForbidden fails if keepalived could do anything with f.text that the host's script policy forbids. The other
// arguments name the configuration that the text was translated from.
func (f *keepalivedFile) refuseForbidden(c *cli.Session, main string, src config.Source, director, stateDir string) error {
	// The source comes first, because its findings have the lines that the user can edit.
	if err := f.obeysPolicy(c, main, src, director, stateDir); err != nil {
		return err
	}
	if len(f.unclear) > 0 {
		return input.Invalid(c, f.unclear, src, "nothing was changed, because keepalived could read these lines "+
			"differently, and would obey them as root. Change them with clusterctl edit")
	}
	return f.obeysPolicy(c, f.Path, config.Files{f.Path: f.text}, director, stateDir)
}

// obeysPolicy fails if the script policy forbids what a director reads of a configuration.
func (f *keepalivedFile) obeysPolicy(c *cli.Session, main string, src config.Source, director, stateDir string) error {
	cfg, invalid := config.Parse(main, src, config.Options{ConfigID: director})
	if invalid.HasErrors() { // the policy would not see those lines
		return input.Invalid(c, errorsIn(invalid), src, "nothing was changed, because the configuration is invalid")
	}
	errands := judge.ErrandsOf(cfg)
	errands.Programs = slices.DeleteFunc(errands.Programs, func(p config.Program) bool {
		replacesBuiltIn := len(p.Argv) == 1 && f.scripts[p.Argv[0]] != ""
		return replacesBuiltIn || p.Block != "" && portTestWithBash.MatchString(strings.Join(p.Argv, "\x00"))
	})
	for k, p := range errands.Programs {
		errands.Programs[k].Argv = slices.Concat([]string{asServiceFinds(p.Argv[0])}, p.Argv[1:])
	}
	if found := judge.Forbidden(errands, statedir.Policy(stateDir), director); found.HasErrors() {
		return input.Invalid(c, found, src, "nothing was changed, because keepalived would do this as root. Remove "+
			"these lines with clusterctl edit, or allow them in "+statedir.PolicyPath(stateDir))
	}
	return nil
}

// asServiceFinds resolves a program's name in the PATH of a systemd service, which may have more than this command's.
func asServiceFinds(program string) string {
	if strings.Contains(program, "/") {
		return program
	}
	for _, dir := range []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
		if path, err := exec.LookPath(filepath.Join(dir, program)); err == nil {
			return path
		}
	}
	return program
}
