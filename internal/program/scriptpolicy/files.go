package scriptpolicy

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Writes checks whether a pushed configuration may create or write a file. It returns the resolved
// path that was checked.
func (p *Policy) Writes(path string) (string, error) {
	r, err := p.read()
	if r == nil || err != nil {
		return path, err
	}
	if at := resolved(path); covers(r.write, at) {
		return at, nil
	}
	// Suggest the file only: its directory may hold scripts.
	return "", p.forbidsFile("write", path)
}

// Reads checks whether a pushed configuration may read a file. The content could otherwise leak
// through the status, or to a server of the user who pushed.
func (p *Policy) Reads(path string) error {
	r, err := p.read()
	if r == nil || err != nil || len(r.read) == 0 {
		return err
	}
	at := resolved(path)
	if st, err := os.Lstat(at); err == nil && st.Mode()&fs.ModeSymlink != 0 {
		// A link owned by root is as good as a policy line for its target.
		if sys, ok := st.Sys().(*syscall.Stat_t); ok && sys.Uid != 0 {
			if at, err = filepath.EvalSymlinks(at); err != nil {
				return err
			}
		}
	}
	if covers(r.read, at) || covers(r.write, at) {
		return nil
	}
	return p.forbidsFile("read", path)
}

// forbidsFile suggests a line only if it would be valid.
func (p *Policy) forbidsFile(verb, path string) error {
	if !filepath.IsAbs(path) {
		return fmt.Errorf("the script policy does not allow a pushed configuration to %s %s: use an absolute path", verb, path)
	}
	return &Forbidden{What: verb + " " + path, Line: verb + " " + path, By: p.path}
}

// resolved resolves symbolic links in the directory part: /bin/sh becomes /usr/bin/sh.
func resolved(path string) string {
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, filepath.Base(path))
}

// directory resolves a directory and adds a trailing slash.
func directory(d string) string {
	real, err := filepath.EvalSymlinks(d)
	if err != nil {
		real = filepath.Clean(d)
	}
	return strings.TrimSuffix(real, "/") + "/"
}

// covers reports whether the list names path or a directory above it.
func covers(list []string, path string) bool {
	return slices.ContainsFunc(list, func(rule string) bool {
		return path == rule || strings.HasSuffix(rule, "/") && strings.HasPrefix(path, rule)
	})
}

// Trusted refuses a file that a user other than root could have written, directly or through a parent
// directory (enable_script_security). It applies only to what root runs.
func Trusted(path string) error {
	if InUserNamespace() {
		return nil // root here is an ordinary user outside, and the host's root shows as nobody
	}
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	for p := real; ; p = filepath.Dir(p) {
		st, err := os.Lstat(p)
		if err != nil {
			return err
		}
		sys, ok := st.Sys().(*syscall.Stat_t)
		writable := st.Mode().Perm()&0o002 != 0 || st.Mode().Perm()&0o020 != 0 && ok && sys.Gid != 0
		// In a sticky directory others can add files, but not replace ours.
		if writable && st.IsDir() && st.Mode()&os.ModeSticky != 0 {
			writable = false
		}
		if !ok || sys.Uid != 0 || writable {
			return fmt.Errorf("%s is not owned by root, or is writable by others", p)
		}
		if p == "/" || p == "." {
			return nil
		}
	}
}

// InUserNamespace reports whether user IDs are remapped, so that root is not the host's root.
func InUserNamespace() bool {
	b, err := os.ReadFile("/proc/self/uid_map")
	return err == nil && !slices.Equal(strings.Fields(string(b)), []string{"0", "0", "4294967295"})
}
