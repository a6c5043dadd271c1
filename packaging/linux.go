package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// nfpm makes the packages. It is run as a program, of this version, so that quorate's own module
// has nothing to do with package formats.
const nfpm = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.43.0"

const maintainer = "The quorate maintainers <maintainers@quorate.invalid>"

const summary = "keepalived-compatible cluster of LVS directors"

const description = summary + `
quorate runs a group of Linux Virtual Server directors as one load balancer.
It provides VRRP, health checks and IPVS from one keepalived.conf, replicated
through embedded raft. Its VRRP interoperates with keepalived and FRR.

After installation, clusterd waits for "clusterctl init" or "clusterctl join".
Until then it changes nothing and does not affect a running keepalived.`

// fields are a part of nfpm's configuration. That is YAML, of which JSON is a part.
type fields map[string]any

func (r *release) deb(arch string, tree []file) error {
	return r.pack(arch, tree, "deb", fields{
		// ip_vs is in the kernel's own package, and loaded by the kernel.
		"recommends": []string{"kmod"},
		"suggests":   []string{"ipvsadm", "nftables", "bash-completion"},
	})
}

func (r *release) rpm(arch string, tree []file) error {
	return r.pack(arch, tree, "rpm", fields{
		"license": "Apache-2.0",
		"depends": []string{"/bin/sh"},
		"rpm":     fields{"summary": summary, "buildhost": "localhost", "packager": maintainer},
	})
}

func (r *release) pack(arch string, tree []file, format string, config fields) (err error) {
	var contents []fields
	for _, f := range tree {
		c := fields{"src": f.src, "dst": f.dst,
			"file_info": fields{"mode": f.mode, "mtime": r.date.Format(time.RFC3339), "owner": "root",
				"group": "root"}}
		if f.config {
			c["type"] = "config|noreplace"
		}
		contents = append(contents, c)
	}
	script := func(name string) string { return filepath.Join(r.root, "deploy/package", name) }
	for key, value := range (fields{"name": "quorate", "arch": arch, "platform": "linux",
		"version":        r.version,
		"version_schema": "none", "section": "net", "priority": "optional", "maintainer": maintainer,
		"description": description, "mtime": r.date.Format(time.RFC3339), "disable_globbing": true,
		"contents": contents,
		"scripts": fields{"postinstall": script("postinstall"), "preremove": script("preremove"),
			"postremove": script("postremove")}}) {
		config[key] = value
	}
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	file := r.name(arch, "."+format+".json")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return err
	}
	defer func() { _ = os.Remove(file) }()
	_, err = r.run([]string{fmt.Sprintf("SOURCE_DATE_EPOCH=%d", r.date.Unix())}, "go", "run", nfpm, "package",
		"--config", file, "--packager", format, "--target", r.name(arch, "."+format))
	return err
}
