package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/rpmpack"
)

const keepalivedSummary = "quorate in place of keepalived"

const keepalivedDescription = keepalivedSummary + `
This package makes the program keepalived and keepalived.service run quorate,
with the existing /etc/keepalived/keepalived.conf. The package keepalived stays
installed.

To go back, remove this package.`

// The package quorate-keepalived is the same for all architectures. It consists of its scripts, and shares no file
// with the package keepalived. It provides keepalived for the hosts without that package, on which others may depend.
const (
	keepalivedName = "quorate-keepalived"
	keepalivedDocs = "/usr/share/doc/" + keepalivedName // a link to those of quorate
)

// keepalived makes the package quorate-keepalived.
func (r *release) keepalived(format string) error {
	target := filepath.Join(r.out, keepalivedName+"_"+r.version+"_all."+format)
	if format == "rpm" {
		return r.keepalivedRPM(target)
	}
	scripts := fields{}
	for _, name := range []string{"preinstall", "postinstall", "preremove", "postremove"} {
		scripts[name] = r.keepalivedFile(name)
	}
	contents := append(r.contents([]file{{src: r.keepalivedFile("lintian-overrides"),
		dst: "/usr/share/lintian/overrides/" + keepalivedName, mode: 0o644}}), r.directory("/etc/keepalived"),
		fields{"src": "quorate", "dst": keepalivedDocs, "type": "symlink", "file_info": r.fileInfo(0o777)})
	return r.nfpm(format, target, fields{"name": keepalivedName, "arch": "all",
		"description": keepalivedDescription, "scripts": scripts, "contents": contents,
		"depends":  []string{"quorate (>= " + r.version + ")", "procps"},
		"provides": []string{"keepalived (= 1:2.2.7)"}, "deb": fields{"compression": compression}})
}

func (r *release) keepalivedFile(name string) string {
	return filepath.Join(r.root, "deploy/keepalived", name)
}

// keepalivedRPM uses the library behind nfpm, because nfpm cannot write rpm triggers.
func (r *release) keepalivedRPM(target string) error {
	meta := rpmpack.RPMMetaData{Name: keepalivedName, Version: r.version, Release: "1", Epoch: rpmpack.NoEpoch,
		Summary: keepalivedSummary, Description: keepalivedDescription, Licence: "Apache-2.0",
		Packager: maintainer, BuildHost: "localhost", BuildTime: r.date, Compressor: compression}
	err := errors.Join(meta.Requires.Set("/bin/sh"), meta.Requires.Set("quorate >= "+r.version),
		meta.Provides.Set("keepalived = 2.2.7"))
	if err != nil {
		return err
	}
	rpm, err := rpmpack.NewRPM(meta)
	if err != nil {
		return err
	}
	for _, f := range []rpmpack.RPMFile{{Name: "/etc/keepalived", Mode: syscall.S_IFDIR | 0o755},
		{Name: keepalivedDocs, Mode: syscall.S_IFLNK | 0o777, Body: []byte("quorate")}} {
		f.Owner, f.Group, f.MTime = "root", "root", uint32(r.date.Unix()) //nolint:gosec // rpm's format
		rpm.AddFile(f)
	}
	// rpm erases the previous version after %post, so postinstall is %posttrans.
	for name, add := range map[string]func(string){"preinstall": rpm.AddPrein, "postinstall": rpm.AddPosttrans,
		"preremove": rpm.AddPreun} {
		script, err := os.ReadFile(r.keepalivedFile(name))
		if err != nil {
			return err
		}
		add(string(script))
	}
	addTriggers(rpm)
	var out bytes.Buffer
	if err := rpm.Write(&out); err != nil {
		return err
	}
	return os.WriteFile(target, out.Bytes(), 0o644)
}

// addTriggers runs deploy/package/guard when rpm installs or erases a version of keepalived. The numbers are those
// of rpm's rpmtag.h and rpmds.h.
func addTriggers(rpm *rpmpack.RPM) {
	const (
		tagScripts, tagName, tagVersion, tagFlags, tagIndex, tagProgram = 1065, 1066, 1067, 1068, 1069, 1092
		triggerIn, triggerUn, triggerPostUn                             = 1 << 16, 1 << 17, 1 << 18

		// The first argument is 0 when quorate-keepalived itself goes. A failure would stop the erasure.
		guard = `[ "$1" = 0 ] || sh /usr/share/quorate/guard rpm %s $PPID || true`
	)
	texts := func(tag int, list ...string) { rpm.AddCustomTag(tag, rpmpack.EntryStringSlice(list)) }
	texts(tagScripts, fmt.Sprintf(guard, "installed"), fmt.Sprintf(guard, "before"), fmt.Sprintf(guard, "after"))
	texts(tagProgram, "/bin/sh", "/bin/sh", "/bin/sh")
	texts(tagName, "keepalived", "keepalived", "keepalived")
	texts(tagVersion, "", "", "")
	rpm.AddCustomTag(tagFlags, rpmpack.EntryInt32([]int32{triggerIn, triggerUn, triggerPostUn}))
	rpm.AddCustomTag(tagIndex, rpmpack.EntryInt32([]int32{0, 1, 2}))
}
