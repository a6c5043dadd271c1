package statedir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"quorate/internal/base/textfile"
	"quorate/internal/program/scriptpolicy"
)

// Default is where clusterd keeps its state unless it is told otherwise.
const Default = "/var/lib/quorate"

// PolicyPath is the script policy of the clusterd with that state directory. A second one on the
// same host has its own.
func PolicyPath(stateDir string) string {
	if filepath.Clean(stateDir) == Default {
		return "/etc/quorate/policy"
	}
	return filepath.Join(stateDir, "policy")
}

// Policy reads it.
func Policy(stateDir string) *scriptpolicy.Policy { return scriptpolicy.New(PolicyPath(stateDir)) }

// WritePolicy begins a new cluster's policy on this host, unless there is one. With anyFile it
// limits no reading, as those from before it could.
func WritePolicy(stateDir string, anyFile bool) (path string, err error) {
	path = PolicyPath(stateDir)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return path, err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, os.ErrExist) {
		return path, nil
	}
	if err != nil {
		return path, err
	}
	text := scriptpolicy.Default
	if anyFile {
		text = strings.ReplaceAll(text, "\nread ", "\n# read ")
	}
	_, err = f.WriteString(text)
	return path, errors.Join(err, f.Sync(), f.Close())
}

// PolicyRules are the lines by which a host's policy lets pushed configurations do something.
func PolicyRules(stateDir string) (rules []string) {
	b, _ := os.ReadFile(PolicyPath(stateDir)) // without one they may do everything
	for line := range strings.Lines(textfile.Text(b)) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 1 && words[0] != "socket" {
			rules = append(rules, strings.Join(words, " "))
		}
	}
	return rules
}
