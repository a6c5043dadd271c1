package takeovercmd

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"quorate/api"
	"quorate/config"
	"quorate/internal/program/control"
	"quorate/node/host/conffile"
	"quorate/node/host/generations"
	"quorate/node/host/proc"
)

// ownConfig returns the instances that clusterd runs, which its file may no longer have.
func (h *handover) ownConfig(own *api.NodeStatus) (*config.Config, error) {
	pid, file, stateDir := control.ReadLock(h.runDir)
	if _, standsIn := noteOf(pid); standsIn {
		return standInConfig(pid)
	}
	opt := config.Options{ConfigID: own.Name, NoServices: true}
	if file != "" {
		k, _ := proc.KeepalivedOf(pid)
		main, files, err := conffile.Running(h.runDir, pid, file)
		if err != nil {
			return nil, err
		}
		cfg, _ := config.Parse(main, keptFiles{files, k}, opt)
		return withKeys(cfg.WithoutCluster(), ""), nil
	}
	if slices.ContainsFunc(own.Workers, func(w api.WorkerStatus) bool {
		return w.Worker == "vrrp" && w.Applied != own.Generation.Saved
	}) {
		return nil, fmt.Errorf("clusterd has not applied generation %d", own.Generation.Saved)
	}
	g, err := (&generations.Dir{Path: filepath.Join(stateDir, "generations")}).Running()
	if g.Files == nil {
		return nil, cmp.Or(err, errNoConfiguration)
	}
	cfg, _ := config.Parse(g.Main, config.Files(g.Files), opt)
	return withKeys(cfg, ""), nil
}

// standInConfig returns the instances that a clusterd runs under the name keepalived.
func standInConfig(pid int) (*config.Config, error) {
	note, found := noteOf(pid)
	if !found {
		return nil, errors.New("the daemon has ended")
	}
	k, _ := proc.KeepalivedOf(pid)
	main, files, err := conffile.Running(note.RunDir, pid, note.File)
	if err != nil {
		return nil, err
	}
	cfg, _ := config.ParseAsKeepalived(main, keptFiles{files, k}, config.Options{ConfigID: k.ConfigID, Outline: true})
	return withKeys(cfg.WithoutCluster(), k.Root()), nil
}

// keptFiles are the files that a daemon has loaded, with its environment.
type keptFiles struct {
	config.Files
	config.Environment
}

func (keptFiles) Stored() {}

// withKeys reads the auth_hmac key files below root. A key that cannot be read stays empty, and matches no
// advert.
func withKeys(cfg *config.Config, root string) *config.Config {
	secrets := map[string]string{}
	for _, f := range cfg.KeyFiles() {
		secrets[f.V], _ = conffile.Key(root + f.V)
	}
	return cfg.WithKeys(secrets)
}
