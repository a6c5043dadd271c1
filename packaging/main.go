package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// release is what all its files have in common.
type release struct {
	root    string // of the sources
	out     string
	version string
	date    time.Time // of the commit
	only    string    // what to make, empty: everything
}

func main() {
	r := release{}
	epoch := flag.String("epoch", os.Getenv("SOURCE_DATE_EPOCH"),
		"release date, as a Unix timestamp")
	archs := flag.String("arch", "amd64,arm64", "comma-separated GOARCH values")
	flag.StringVar(&r.root, "root", ".", "source directory")
	flag.StringVar(&r.out, "out", "dist", "output directory")
	flag.StringVar(&r.version, "version", "", "version")
	flag.StringVar(&r.only, "only", "",
		"build only these outputs (comma-separated): tar, image, deb, rpm, bill")
	flag.Parse()
	seconds, err := strconv.ParseInt(*epoch, 10, 64)
	r.date = time.Unix(seconds, 0).UTC()
	if r.version == "" {
		err = errors.New("-version is missing")
	}
	if err == nil {
		err = r.make(strings.Split(*archs, ","))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func (r *release) make(archs []string) (err error) {
	if r.root, err = filepath.Abs(r.root); err != nil {
		return err
	}
	if r.out, err = filepath.Abs(r.out); err != nil {
		return err
	}
	if err := r.hasChangelog(); err != nil {
		return err
	}
	// Only what is ours: somebody may have named a directory that has more in it.
	old, _ := os.ReadDir(r.out)
	for _, f := range old {
		if !ours(f.Name()) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(r.out, f.Name())); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	stage, err := os.MkdirTemp("", "quorate-release-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(stage)) }()
	dir := func(arch string) string { return filepath.Join(r.out, "quorate_"+r.version+"_linux_"+arch) }
	for _, arch := range archs {
		if err := r.build(dir(arch), "linux", arch); err != nil {
			return err
		}
	}
	native := dir(runtime.GOARCH)
	if runtime.GOOS != "linux" || !slices.Contains(archs, runtime.GOARCH) {
		native = filepath.Join(stage, "native")
		if err := r.build(native, runtime.GOOS, runtime.GOARCH); err != nil {
			return err
		}
	}
	shared, err := r.sharedFiles(stage, native)
	if err != nil {
		return err
	}
	for _, arch := range archs {
		tree := slices.Concat(programs(dir(arch)), shared)
		slices.SortFunc(tree, func(a, b file) int { return cmp.Compare(a.dst, b.dst) })
		for _, kind := range []struct {
			name string
			make func(arch string, tree []file) error
		}{{"tar", r.tar}, {"image", r.image}, {"deb", r.deb}, {"rpm", r.rpm}, {"bill", r.bill}} {
			if !r.wants(kind.name) {
				continue
			}
			progress("packing the %s for %s", kind.name, arch)
			if err := kind.make(arch, tree); err != nil {
				return err
			}
		}
	}
	for _, format := range []string{"deb", "rpm"} {
		if !r.wants(format) {
			continue
		}
		if err := r.keepalived(format); err != nil {
			return err
		}
	}
	return r.sums()
}

// progress names a step that can take minutes.
func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, "release: "+format+"\n", args...) }

func (r *release) wants(kind string) bool {
	return r.only == "" || slices.Contains(strings.Split(r.only, ","), kind)
}

// ours reports whether a name in the output directory belongs to a release.
func ours(name string) bool {
	return strings.HasPrefix(name, "quorate_") || strings.HasPrefix(name, "quorate-keepalived_")
}

// name is the path of a file of the release.
func (r *release) name(arch, suffix string) string {
	return filepath.Join(r.out, "quorate_"+r.version+"_"+arch+suffix)
}

// hasChangelog refuses a release that does not say what it changes for operators. Builds between
// releases need no entry.
func (r *release) hasChangelog() error {
	if strings.Contains(r.version, "+") {
		return nil
	}
	text, err := os.ReadFile(filepath.Join(r.root, "CHANGELOG.md"))
	if err == nil && !strings.Contains("\n"+string(text), "\n## "+r.version+"\n") {
		err = fmt.Errorf(
			"CHANGELOG.md has no heading \"## %s\": add it and describe the changes for operators",
			r.version)
	}
	return err
}

// sums writes SHA256SUMS, for sha256sum --check.
func (r *release) sums() error {
	var text strings.Builder
	err := filepath.WalkDir(r.out, func(path string, d os.DirEntry, err error) error {
		rel, _ := filepath.Rel(r.out, path)
		if err != nil || d.IsDir() || !ours(rel) {
			return err
		}
		sum, err := sha256Of(path)
		fmt.Fprintf(&text, "%s  %s\n", sum, rel)
		return err
	})
	return errors.Join(err, os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), []byte(text.String()), 0o644))
}

func sha256Of(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return fmt.Sprintf("%x", h.Sum(nil)), err
}
