package main

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/gzip"
)

// file is one of a package.
type file struct {
	src     string // empty: a directory
	dst     string // on the host
	mode    os.FileMode
	config  bool // root may change it, and an upgrade keeps that
	program bool // a Go program
}

// programs are the files that differ between architectures.
func programs(dir string) []file {
	return []file{
		{src: filepath.Join(dir, "clusterd"), dst: "/usr/sbin/clusterd", mode: 0o755, program: true},
		{src: filepath.Join(dir, "clusterbgp"), dst: "/usr/sbin/clusterbgp", mode: 0o755, program: true},
		{src: filepath.Join(dir, "clusterctl"), dst: "/usr/bin/clusterctl", mode: 0o755, program: true},
		{src: filepath.Join(dir, "clusterlab"), dst: "/usr/bin/clusterlab", mode: 0o755, program: true},
	}
}

// docDir has the layout of the source tree, so that the manual's relative links work.
const docDir = "/usr/share/doc/quorate/"

// roleDir is in Ansible's default search path for roles.
const roleDir = "/usr/share/ansible/roles/quorate/"

// zshCompletion is where Debian's zsh looks. Other distributions use site-functions.
const zshCompletion = "/usr/share/zsh/vendor-completions/_clusterctl"

// sharedFiles are all others: those of the sources, and what the programs themselves write into the
// stage. native is a directory with programs that this machine can run.
func (r *release) sharedFiles(stage, native string) (all []file, err error) {
	files := map[string]string{
		"deploy/clusterd.service":        "/usr/lib/systemd/system/",
		"deploy/quorate-scripts.service": "/usr/lib/systemd/system/",
		"deploy/net-namespace.conf":      "/usr/share/quorate/",
		"deploy/package/divert":          "/usr/share/quorate/",
		"deploy/package/guard":           "/usr/share/quorate/",
		"deploy/package/switch":          "/usr/share/quorate/",
		"deploy/package/hand-back":       "/usr/share/quorate/",
		"deploy/package/*.service":       "/usr/share/quorate/",
		"deploy/quorate-backup.service":  "/usr/lib/systemd/system/",
		"deploy/quorate-backup.timer":    "/usr/lib/systemd/system/",
		"deploy/quorate.sysusers":        "/usr/lib/sysusers.d/quorate.conf",
		"deploy/lintian-overrides":       "/usr/share/lintian/overrides/quorate",
		"deploy/quorate.tmpfiles":        "/usr/lib/tmpfiles.d/quorate.conf",
		"deploy/quorate.modprobe":        "/usr/lib/modprobe.d/00-quorate.conf", // of all files' values, the last counts
		"deploy/apparmor/clusterd":       "/etc/apparmor.d/",
	}
	for _, pattern := range []string{
		"README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md",
		"docs/*.*", "docs/contributing/*", "docs/examples/*", "docs/reference/*", "docs/zh/*",
		"examples/*.conf", "examples/*.nft", "examples/*.sh", "examples/routers/*",
		"deploy/prometheus/quorate.rules.yml",
		"deploy/container/*", "node/host/README.md", "netns-tests/README.md", "netns-tests/scenarios/*.txt",
	} {
		files[pattern] = docDir + strings.TrimSuffix(pattern, path.Base(pattern))
	}
	for _, dir := range []string{"defaults", "files", "meta", "tasks", "templates", "vars"} {
		files["deploy/ansible/roles/quorate/"+dir+"/*"] = roleDir + dir + "/"
	}
	for from, to := range files {
		found, err := filepath.Glob(filepath.Join(r.root, from))
		if err != nil || len(found) == 0 {
			return nil, fmt.Errorf("%s: no files found (%v)", from, err)
		}
		for _, src := range found {
			dst := to
			if strings.HasSuffix(to, "/") {
				dst += filepath.Base(src)
			}
			f := file{src: src, dst: dst, mode: 0o644, config: strings.HasPrefix(dst, "/etc/")}
			if strings.HasSuffix(dst, ".sh") {
				f.mode = 0o755
			}
			all = append(all, f)
		}
	}
	add := func(dst string, text []byte) error {
		src := filepath.Join(stage, path.Base(dst))
		all = append(all, file{src: src, dst: dst, mode: 0o644})
		return os.WriteFile(src, text, 0o644)
	}
	if err := r.generated(stage, native, add); err != nil {
		return nil, err
	}
	notices, err := r.notices()
	if err != nil {
		return nil, err
	}
	if err := add(docDir+"copyright", notices); err != nil {
		return nil, err
	}
	log := fmt.Sprintf("quorate (%s) stable; urgency=medium\n\n  * See CHANGELOG.md for the changes in "+
		"this release.\n\n -- %s  %s\n",
		r.version, maintainer, r.date.Format("Mon, 02 Jan 2006 15:04:05 -0700"))
	return all, add(docDir+"changelog.gz", packed([]byte(log), gzip.BestCompression))
}

// generated adds the manual pages and completions that the programs in native write.
func (r *release) generated(stage, native string, add func(string, []byte) error) error {
	ctl, pages := filepath.Join(native, "clusterctl"), filepath.Join(stage, "man")
	if _, err := r.run([]string{fmt.Sprintf("SOURCE_DATE_EPOCH=%d", r.date.Unix())}, ctl, "man",
		pages); err != nil {
		return err
	}
	found, err := filepath.Glob(filepath.Join(pages, "*.[58]"))
	if err != nil || len(found) == 0 {
		return fmt.Errorf("clusterctl man produced no manual pages (%v)", err)
	}
	for _, page := range found {
		text, err := os.ReadFile(page)
		if err != nil {
			return err
		}
		if err := add("/usr/share/man/man"+strings.TrimPrefix(filepath.Ext(page), ".")+"/"+
			filepath.Base(page)+".gz", packed(text, gzip.BestCompression)); err != nil {
			return err
		}
	}
	for shell, dst := range map[string]string{
		"bash": "/usr/share/bash-completion/completions/clusterctl",
		"zsh":  zshCompletion,
		"fish": "/usr/share/fish/vendor_completions.d/clusterctl.fish",
	} {
		text, err := r.run(nil, ctl, "completion", shell)
		if err != nil {
			return err
		}
		if err := add(dst, []byte(text)); err != nil {
			return err
		}
	}
	return nil
}
