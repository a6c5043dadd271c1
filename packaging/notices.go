package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// dependency is a module that is linked into a program.
type dependency struct {
	path, version string
	texts         []string // licences and notices, as they want to be passed on
	licence       string   // its SPDX name, empty: not known
}

// dependencies are those of all programs.
func (r *release) dependencies() (all []dependency, err error) {
	const format = "{{with .Module}}{{if not .Main}}{{.Path}}\t{{.Version}}\t{{.Dir}}{{end}}{{end}}"
	list, err := r.run([]string{"GOOS=linux"}, "go", "list", "-deps", "-f", format, "./cmd/...")
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSpace(list), "\n")
	slices.Sort(lines)
	for _, line := range slices.Compact(lines) {
		f := strings.Split(line, "\t")
		if len(f) != 3 {
			continue
		}
		d := dependency{path: f[0], version: f[1]}
		names, err := os.ReadDir(f[2])
		if err != nil {
			return nil, err
		}
		for _, n := range names {
			upper := strings.ToUpper(n.Name())
			is := strings.HasPrefix(upper, "LICEN") || strings.HasPrefix(upper, "COPYING") ||
				strings.HasPrefix(upper, "NOTICE")
			if !is || n.IsDir() || strings.HasSuffix(upper, ".GO") {
				continue
			}
			text, err := os.ReadFile(filepath.Join(f[2], n.Name()))
			if err != nil {
				return nil, err
			}
			d.texts = append(d.texts, strings.TrimSpace(string(text)))
			if d.licence == "" && !strings.HasPrefix(upper, "NOTICE") {
				d.licence = nameOf(string(text))
			}
		}
		if len(d.texts) == 0 {
			return nil, fmt.Errorf("%s has no licence, so it cannot be redistributed", d.path)
		}
		all = append(all, d)
	}
	return all, nil
}

// nameOf is the SPDX name of a licence by words that only it has, in the order in which they count.
func nameOf(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	for _, l := range [][2]string{
		{"Apache License Version 2.0", "Apache-2.0"},
		{"Mozilla Public License Version 2.0", "MPL-2.0"}, {"Mozilla Public License, version 2.0", "MPL-2.0"},
		{"Permission is hereby granted, free of charge", "MIT"},
		{"Permission to use, copy, modify, and/or distribute", "ISC"}, {"Permission to use, copy, modify, and distribute", "ISC"},
		{"Neither the name of", "BSD-3-Clause"}, {"may not be used to endorse", "BSD-3-Clause"},
		{"Redistribution and use in source and binary forms", "BSD-2-Clause"},
	} {
		if strings.Contains(text, l[0]) {
			return l[1]
		}
	}
	return ""
}

// notices is the copyright file: ours, and what the authors of linked modules want to be passed on.
func (r *release) notices() ([]byte, error) {
	all, err := r.dependencies()
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "quorate is licensed under the Apache License, Version 2.0. On Debian systems its text is in\n"+
		"/usr/share/common-licenses/Apache-2.0.\n\nCopyright the authors of quorate.\n\nIts programs contain the Go standard library and the modules below.\n")
	var texts []string
	of := map[string][]string{}
	for _, d := range all {
		for _, t := range d.texts {
			if of[t] == nil {
				texts = append(texts, t)
			}
			of[t] = append(of[t], d.path+" "+d.version)
		}
	}
	for _, t := range texts {
		fmt.Fprintf(&b, "\n%s\n%s\n\n%s\n", strings.Repeat("-", 78), strings.Join(of[t], "\n"), t)
	}
	return b.Bytes(), nil
}

// Of a CycloneDX document what we use.
type (
	document struct {
		Format      string      `json:"bomFormat"`
		SpecVersion string      `json:"specVersion"`
		Serial      string      `json:"serialNumber"`
		Version     int         `json:"version"`
		Metadata    metadata    `json:"metadata"`
		Components  []component `json:"components"`
		Depends     []depends   `json:"dependencies"`
	}
	metadata struct {
		Time      string    `json:"timestamp"`
		Component component `json:"component"`
	}
	component struct {
		Type     string       `json:"type"`
		Ref      string       `json:"bom-ref"`
		Name     string       `json:"name"`
		Version  string       `json:"version"`
		PURL     string       `json:"purl,omitempty"`
		Hashes   []hash       `json:"hashes,omitempty"`
		Licences []licenceRef `json:"licenses,omitempty"`
	}
	hash struct {
		Algorithm string `json:"alg"`
		Content   string `json:"content"`
	}
	licenceRef struct {
		Licence struct {
			ID string `json:"id"`
		} `json:"license"`
	}
	depends struct {
		Ref string   `json:"ref"`
		On  []string `json:"dependsOn"`
	}
)

func licences(id string) []licenceRef {
	if id == "" {
		return nil
	}
	l := licenceRef{}
	l.Licence.ID = id
	return []licenceRef{l}
}

// bill writes the bill of materials: which modules are in which program, as the programs say
// themselves.
func (r *release) bill(arch string, tree []file) error {
	all, err := r.dependencies()
	if err != nil {
		return err
	}
	licence := map[string]string{}
	for _, d := range all {
		licence[d.path] = d.licence
	}
	own := component{Type: "application", Ref: "quorate", Name: "quorate", Version: r.version,
		Licences: licences("Apache-2.0")}
	doc := document{Format: "CycloneDX", SpecVersion: "1.6", Version: 1,
		Metadata: metadata{Time: r.date.Format(time.RFC3339), Component: own}}
	modules, whole := map[string]*debug.Module{}, depends{Ref: own.Ref}
	for _, f := range tree {
		if !f.program {
			continue
		}
		info, err := buildinfo.ReadFile(f.src)
		if err != nil {
			return err
		}
		sum, err := sha256Of(f.src)
		if err != nil {
			return err
		}
		name := path.Base(f.dst)
		doc.Components = append(doc.Components, component{Type: "application", Ref: name, Name: name,
			Version: r.version,
			Hashes:  []hash{{"SHA-256", sum}}, Licences: licences("Apache-2.0")})
		whole.On = append(whole.On, name)
		parts := depends{Ref: name}
		std := &debug.Module{Path: "std", Version: strings.TrimPrefix(info.GoVersion, "go")}
		for _, m := range append(info.Deps, std) {
			if m.Replace != nil {
				m = m.Replace
			}
			modules[purl(m)] = m
			parts.On = append(parts.On, purl(m))
		}
		doc.Depends = append(doc.Depends, parts)
	}
	doc.Depends = append(doc.Depends, whole)
	for ref, m := range modules {
		c := component{Type: "library", Ref: ref, Name: m.Path, Version: m.Version, PURL: ref,
			Licences: licences(licence[m.Path])}
		if m.Path == "std" {
			c.Licences = licences("BSD-3-Clause")
		}
		doc.Components = append(doc.Components, c)
	}
	slices.SortFunc(doc.Components, func(a, b component) int { return strings.Compare(a.Ref, b.Ref) })
	doc.Serial = serial(doc)
	text, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(r.name(arch, ".cdx.json"), append(text, '\n'), 0o644)
}

func purl(m *debug.Module) string { return "pkg:golang/" + m.Path + "@" + m.Version }

// serial is a UUID of the document's content: equal builds have equal bills.
func serial(doc document) string {
	text, _ := json.Marshal(doc) // which has only texts in it
	h := sha256.Sum256(text)
	h[6], h[8] = h[6]&0x0f|0x80, h[8]&0x3f|0x80 // version 8: made by a rule of one's own
	return fmt.Sprintf("urn:uuid:%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}
