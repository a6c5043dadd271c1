package ipvstable

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorate/node"
	"quorate/node/host/internal/checkpoint"
)

// A daemon that replaces another one finds the sysctls already changed, and would take them for the operator's choice.
// So it copies the other daemon's record of the previous values.

// readOthers reads the records of the daemons with these run directories.
func (t *tuning) readOthers(runDirs []string) {
	for _, dir := range runDirs {
		var theirs tunedFile
		if checkpoint.ReadJSON(filepath.Join(dir, tunedName), &theirs) == nil && theirs.Boot == t.kept.Boot {
			t.theirs = append(t.theirs, theirs.Sysctls...)
		}
	}
}

// theirChange returns another daemon's record of a sysctl that still has that daemon's value.
func (t *tuning) theirChange(name string) (_ sysctlBefore, found bool) {
	at := slices.IndexFunc(t.theirs, func(k sysctlBefore) bool { return k.Name == name })
	if at < 0 {
		return sysctlBefore{}, false
	}
	now, err := os.ReadFile(t.file(name))
	return t.theirs[at], err == nil && strings.TrimSpace(string(now)) == t.theirs[at].Set
}

// inherit copies only the records of the listed sysctls, because the other daemon may go on needing the rest.
func (t *tuning) inherit(list []node.Sysctl) error {
	had := len(t.kept.Sysctls)
	for _, v := range list {
		if k, found := t.theirChange(v.Name); found && !t.holds(v.Name) {
			t.kept.Sysctls = append(t.kept.Sysctls, k)
		}
		t.theirs = slices.DeleteFunc(t.theirs, func(k sysctlBefore) bool { return k.Name == v.Name })
	}
	if len(t.kept.Sysctls) == had {
		return nil
	}
	return t.save()
}
