package reloadcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"quorate/api"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/base/durable"
	"quorate/internal/program/hostconf"
	"quorate/node/host/judge"
	"quorate/node/host/statedir"
)

// backupSuffix ends the name under which a replaced keepalived.conf stays.
const backupSuffix = ".before-reload"

// rewriteFile makes the host's file say what this director runs. It needs no quorum.
func (m *member) rewriteFile(ctx context.Context, path string) (result, error) {
	running, err := m.gens.Running()
	if running.Files == nil {
		return result{}, cmp.Or[error](err, api.Errorf(api.CodeNotFound, "%s runs no configuration yet", m.name).
			WithHint("to give it this file: %s", hostconf.ReloadCommand(path, "--force")))
	}
	res := result{Result: "unchanged", Generation: running.Number, text: path + " is what runs"}
	var found config.Diagnostics
	if m.file, found = hostconf.Load("", path, m.record.ConfigID); found.HasErrors() || len(m.differences()) > 0 {
		if found.HasErrors() {
			m.file.Text = ""
		}
		res.Result = "written"
		if res.text, err = m.replace(path, running); err != nil {
			return res, err
		}
	}
	m.record.Failure = ""
	switch local, _ := m.gens.LocalConfig(); {
	case m.record.Staged == "":
		m.settle(false)
	case local != nil: // the next reload shares it
		m.settle(true)
	default: // an edit that waits for the other directors is withdrawn
		m.record.Applied = m.file.Text
		_, err = m.apply(ctx, path)
	}
	return res, errors.Join(err, m.record.Write(m.stateDir))
}

// replace writes this director's part of a generation to the file, and loads it. It returns what was done.
func (m *member) replace(path string, g cluster.Generation) (done string, err error) {
	target, linkErr := filepath.EvalSymlinks(path)
	if linkErr != nil {
		target = path
	}
	if st, err := os.Stat(target); err == nil && !st.Mode().IsRegular() {
		return "", api.Errorf(api.CodeUsage, "%s is not a regular file", path)
	}
	draft, backup := target+".new", target+backupSuffix
	if err := durable.WriteSynced(draft, []byte(hostconf.Part(g, m.name, m.file.Text))); err != nil {
		return "", fmt.Errorf("%s was not changed: %w", path, err)
	}
	defer func() { _ = os.Remove(draft) }()
	if err := m.vet(draft, g); err != nil {
		return "", err
	}
	done = path + " now has what " + m.name + " runs, and only root can read it"
	if linkErr == nil {
		_ = os.Remove(backup)
		if err := os.Link(target, backup); err != nil {
			return "", fmt.Errorf("%s was not changed: %w", path, err)
		}
		done += ". The previous file is " + backup
	}
	if len(m.file.Stamp.Files) > 1 {
		done += ". Its includes are no longer read"
	}
	if err := errors.Join(os.Rename(draft, target), durable.SyncDir(filepath.Dir(target))); err != nil {
		return "", fmt.Errorf("cannot replace %s: %w", path, err)
	}
	m.file, _ = hostconf.Load("", path, m.record.ConfigID)
	return done, nil
}

// vet reads the new file as a later reload would. Root's own file is trusted: a reload adds its commands to the script
// policy, and keepalived obeys all of it. It must therefore gain nothing from a push that this host forbids.
func (m *member) vet(draft string, g cluster.Generation) error {
	f, found := hostconf.Load("", draft, m.record.ConfigID)
	selfContained := len(f.Stamp.Files) == 1 && len(f.Stamp.Globs) == 0
	if found.HasErrors() || !selfContained || len(hostconf.Differences(g, m.name, f.Text)) > 0 {
		return api.Errorf(api.CodeInvalid, "what %s runs cannot be written as one file", m.name).
			WithHint("nothing was changed. To see the configuration: clusterctl render --show-secrets")
	}
	files := config.Files{hostconf.Main: f.Text}
	cfg, _ := config.Parse(hostconf.Main, files, config.Options{ConfigID: m.name})
	refused := judge.Forbidden(judge.ErrandsOf(cfg), statedir.Policy(m.stateDir), m.name)
	refused = append(refused, hostconf.TwoReadings(f.Text, m.file.Text)...)
	_, foreign := hostconf.WithoutForeignPaths(f.Text, m.file.Text)
	for _, p := range foreign {
		refused = append(refused, config.Diagnostic{Severity: config.Error, Code: judge.CodeForbidden,
			Pos: config.At(hostconf.Main, p.Line, 1), Keyword: p.Keyword,
			Message: p.Keyword + " names a path that keepalived would use as root",
			Hint:    "delete the line with clusterctl edit, or add it to this host's file yourself"})
	}
	if refused.HasErrors() {
		return input.Invalid(m.c, refused, files, "nothing was changed. These are lines of the file that would be "+
			"written; to change them: clusterctl edit")
	}
	return nil
}
