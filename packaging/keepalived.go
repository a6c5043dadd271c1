package main

import (
	"maps"
	"path/filepath"
)

const keepalivedSummary = "quorate in place of keepalived"

const keepalivedDescription = keepalivedSummary + `
This package makes the program keepalived and keepalived.service run quorate,
with the existing /etc/keepalived/keepalived.conf. The package keepalived stays
installed.

To go back, remove this package.`

// keepalived makes the package quorate-keepalived, which is the same for all architectures. It consists of its
// scripts, and shares no file with the package keepalived.
func (r *release) keepalived(format string) error {
	src := func(name string) string { return filepath.Join(r.root, "deploy/keepalived", name) }
	config := fields{"name": "quorate-keepalived", "arch": "all", "description": keepalivedDescription}
	scripts := fields{"preinstall": src("preinstall"), "preremove": src("preremove")}
	contents := []fields{r.directory("/etc/keepalived"),
		{"src": "quorate", "dst": "/usr/share/doc/quorate-keepalived", "type": "symlink", "file_info": r.fileInfo(0o777)}}
	// "provides" is for the hosts without the package keepalived, on which other packages may depend.
	if format == "deb" {
		maps.Copy(scripts, fields{"postinstall": src("postinstall"), "postremove": src("postremove")})
		maps.Copy(config, fields{"depends": []string{"quorate (>= " + r.version + ")", "procps"},
			"provides": []string{"keepalived (= 1:2.2.7)"}, "deb": fields{"compression": compression}})
		contents = append(contents, r.contents([]file{
			{src: src("lintian-overrides"), dst: "/usr/share/lintian/overrides/quorate-keepalived", mode: 0o644}})...)
	} else {
		rpm := rpmFields(keepalivedSummary)
		rpm["scripts"] = fields{"posttrans": src("postinstall")} // the previous version is erased after %post
		maps.Copy(config, fields{"depends": []string{"/bin/sh", "quorate >= " + r.version},
			"provides": []string{"keepalived = 2.2.7"}, "license": "Apache-2.0", "rpm": rpm})
	}
	config["scripts"], config["contents"] = scripts, contents
	return r.nfpm(format, filepath.Join(r.out, "quorate-keepalived_"+r.version+"_all."+format), config)
}
