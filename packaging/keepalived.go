package main

import (
	"maps"
	"path/filepath"
)

const keepalivedSummary = "quorate in place of the keepalived package"

const keepalivedDescription = keepalivedSummary + `
This package provides the program keepalived and keepalived.service, and runs
the existing /etc/keepalived/keepalived.conf with quorate.

To go back, install the package keepalived again.`

// keepalived makes the package quorate-keepalived, which is the same for all architectures.
func (r *release) keepalived(format string) error {
	src := func(name string) string { return filepath.Join(r.root, "deploy/keepalived", name) }
	unit := src(format + ".service")
	config := fields{"name": "quorate-keepalived", "arch": "all", "description": keepalivedDescription,
		"conflicts": []string{"keepalived"}}
	scripts := fields{"preremove": src("preremove"), "postremove": src("postremove")}
	contents := []fields{r.directory("/etc/keepalived"),
		{"src": "clusterd", "dst": "/usr/sbin/keepalived", "type": "symlink", "file_info": r.fileInfo(0o777)},
		{"src": "quorate", "dst": "/usr/share/doc/quorate-keepalived", "type": "symlink", "file_info": r.fileInfo(0o777)}}
	var tree []file
	if format == "deb" {
		scripts["postinstall"] = src("finish")
		maps.Copy(config, fields{"depends": []string{"quorate (>= " + r.version + ")", "procps"},
			"provides": []string{"keepalived (= 1:2.2.7)"}, "replaces": []string{"keepalived"},
			// apt runs a config script only if the package has templates.
			"deb": fields{"compression": compression,
				"scripts": fields{"config": src("prepare"), "templates": src("templates")}}})
		tree = []file{
			{src: unit, dst: "/lib/systemd/system/keepalived.service", mode: 0o644},
			{src: unit, dst: "/usr/share/quorate-keepalived/keepalived.service", mode: 0o644},
			{src: src("lintian-overrides"), dst: "/usr/share/lintian/overrides/quorate-keepalived", mode: 0o644},
			// Owning the file saves it when the old package is purged. It equals Debian's byte for byte,
			// so dpkg keeps an edited one without asking.
			{src: src("options"), dst: "/etc/default/keepalived", mode: 0o644, config: true},
		}
	} else {
		scripts["preinstall"] = src("prepare")
		rpm := rpmFields(keepalivedSummary)
		rpm["scripts"] = fields{"posttrans": src("finish")} // the old package is erased after %post
		// No "replaces": that is Obsoletes, with which any upgrade would install this package.
		maps.Copy(config, fields{"depends": []string{"/bin/sh", "quorate >= " + r.version},
			"provides": []string{"keepalived = 2.2.7"}, "license": "Apache-2.0", "rpm": rpm})
		tree = []file{{src: unit, dst: "/usr/lib/systemd/system/keepalived.service", mode: 0o644}}
	}
	config["scripts"], config["contents"] = scripts, append(contents, r.contents(tree)...)
	return r.nfpm(format, filepath.Join(r.out, "quorate-keepalived_"+r.version+"_all."+format), config)
}
