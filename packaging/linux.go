package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// nfpm makes the packages. It is run as a program, of this version, so that quorate's own module
// does not need its many dependencies.
const nfpm = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1"

const maintainer = "The quorate maintainers <maintainers@quorate.invalid>"

const summary = "keepalived-compatible cluster of LVS directors"

const description = summary + `
quorate runs a group of Linux Virtual Server directors as one load balancer.
It provides VRRP, health checks and IPVS from one keepalived.conf, replicated
through embedded raft. Its VRRP interoperates with keepalived and FRR.

After installation, clusterd waits for "clusterctl init" or "clusterctl join".
Until then it changes nothing and does not affect a running keepalived.`

// compression is one that every supported distribution reads: dpkg before Debian 12 has no zstd.
const compression = "gzip"

// fields are a part of nfpm's configuration. That is YAML, of which JSON is a part.
type fields map[string]any

func (r *release) deb(arch string, tree []file) error {
	return r.pack(arch, tree, "deb", fields{
		// ip_vs is in the kernel's own package, and loaded by the kernel.
		// procps has the /bin/kill that the units reload with.
		"recommends": []string{"kmod", "procps"},
		// The package keepalived has its program under the second name while quorate-keepalived diverts it.
		"deb": fields{"compression": compression,
			"triggers": fields{"interest_noawait": []string{"/usr/sbin/keepalived", "/usr/sbin/keepalived.distrib"}}},
		"suggests": []string{"ipvsadm", "nftables", "bash-completion"},
	})
}

func (r *release) rpm(arch string, tree []file) error {
	tree = slices.Clone(tree)
	for i, f := range tree {
		if f.dst == zshCompletion {
			tree[i].dst = "/usr/share/zsh/site-functions/_clusterctl"
		}
	}
	return r.pack(arch, tree, "rpm", fields{
		"license": "Apache-2.0",
		"depends": []string{"/bin/sh"},
		"rpm": fields{"summary": summary, "buildhost": "localhost", "packager": maintainer,
			"compression": compression + ":6"}, // the default of 9 takes several times as long
	})
}

// pack makes the package quorate.
func (r *release) pack(arch string, tree []file, format string, config fields) error {
	script := func(name string) string { return filepath.Join(r.root, "deploy/package", name) }
	maps.Copy(config, fields{"name": "quorate", "arch": arch, "description": description,
		"contents": r.contents(tree),
		"scripts": fields{"preinstall": script("preinstall"), "postinstall": script("postinstall"),
			"preremove": script("preremove"), "postremove": script("postremove")}})
	return r.nfpm(format, r.name(arch, "."+format), config)
}

// contents describes files and their own directories to nfpm.
func (r *release) contents(tree []file) (contents []fields) {
	for _, f := range tree {
		c := fields{"src": f.src, "dst": f.dst, "file_info": r.fileInfo(f.mode)}
		if f.config {
			c["type"] = "config|noreplace"
		}
		contents = append(contents, c)
	}
	for _, dir := range ownDirectories(tree) {
		contents = append(contents, r.directory(dir))
	}
	return contents
}

func (r *release) directory(dst string) fields {
	return fields{"dst": dst, "type": "dir", "file_info": r.fileInfo(0o755)}
}

func (r *release) fileInfo(mode os.FileMode) fields {
	return fields{"mode": mode, "mtime": r.date.Format(time.RFC3339), "owner": "root", "group": "root"}
}

// nfpm adds what all packages have in common to config, and writes the package to target.
func (r *release) nfpm(format, target string, config fields) error {
	maps.Copy(config, fields{"platform": "linux", "version": r.version, "version_schema": "none",
		"section": "net", "priority": "optional", "maintainer": maintainer,
		"mtime": r.date.Format(time.RFC3339), "disable_globbing": true})
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	file := target + ".json"
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return err
	}
	defer func() { _ = os.Remove(file) }()
	_, err = r.run([]string{fmt.Sprintf("SOURCE_DATE_EPOCH=%d", r.date.Unix())}, "go", "run", nfpm, "package",
		"--config", file, "--packager", format, "--target", target)
	return err
}

// ownDirectories returns the directories that no other package shares. rpm removes a directory only
// if the package lists it.
func ownDirectories(tree []file) (dirs []string) {
	for _, f := range tree {
		for dir := path.Dir(f.dst); strings.Contains(dir+"/", "/quorate/"); dir = path.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}
