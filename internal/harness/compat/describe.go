package compat

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// list is a set of lines, each of which names one interface.
type list map[string]bool

func (l list) add(format string, args ...any) { l[fmt.Sprintf(format, args...)] = true }

// Describe returns the sorted interfaces of the source tree in dir. It builds the tree's programs
// in a temporary directory and does not change dir.
func Describe(dir string) ([]string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "compat")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	src, err := loadSource(dir)
	if err != nil {
		return nil, err
	}
	l := list{}
	src.routes(l)
	src.metrics(l)
	src.events(l)
	src.webhook(l)
	if err := addParameters(l, dir); err != nil {
		return nil, err
	}
	if err := describePrograms(l, src, scratch); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(l)), nil
}

// Missing returns the lines of a release's list that the current list does not have. A current line
// may promise more, such as a new shorthand for a flag or a field that is now always present.
func Missing(release, current []string) (missing []string) {
	have := list{}
	for _, line := range current {
		have[line] = true
		if i := strings.LastIndexByte(line, ' '); strings.HasSuffix(line, " always") ||
			strings.HasPrefix(line, "flag ") && line[i+1] == '-' {
			have[line[:i]] = true
		}
	}
	for _, line := range release {
		if !have[line] {
			missing = append(missing, line)
		}
	}
	return missing
}

const listDir = "internal/harness/compat/testdata/releases"

// ListFile is the path of a release's frozen list. root is the top of the repository.
func ListFile(root, commit string) string { return filepath.Join(root, listDir, commit+".txt") }

// Frozen reads a release's frozen list.
func Frozen(root, commit string) ([]string, error) {
	text, err := os.ReadFile(ListFile(root, commit))
	return strings.Split(strings.TrimSpace(string(text)), "\n"), err
}

// Releases returns the commits that have a frozen list.
func Releases(root string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(root, listDir))
	var commits []string
	for _, e := range entries {
		commits = append(commits, strings.TrimSuffix(e.Name(), ".txt"))
	}
	return commits, err
}

// Unpack writes a commit's files from the history of the repository at root into dir. paths, if
// given, limit it to some files.
func Unpack(root, commit, dir string, paths ...string) error {
	archive, err := output(root, nil, "git", append([]string{"archive", commit}, paths...)...)
	if err != nil {
		return fmt.Errorf("%w (a shallow clone needs git fetch --unshallow)", err)
	}
	tar := exec.Command("tar", "-xC", dir)
	tar.Stdin = bytes.NewReader(archive)
	if out, err := tar.CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w: %s", commit, err, out)
	}
	return nil
}

// output runs a program in dir and returns its standard output.
func output(dir string, env []string, name string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = slices.Concat(os.Environ(), []string{"CGO_ENABLED=0"}, env)
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}
