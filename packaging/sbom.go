package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// cyclonedx is run as a program, like nfpm, so that it stays out of go.mod.
const cyclonedx = "github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0"

// goLicence matches the modules that have the Go project's BSD-3-Clause licence. cyclonedx-gomod
// mistakes that text for BSD-Source-Code, and detects no licence for the standard library.
var goLicence = regexp.MustCompile(`^(std$|golang\.org/x/|filippo\.io/hpke$)`)

func licence(id string) []fields { return []fields{{"license": fields{"id": id}}} }

// bill writes the bill of materials. cyclonedx-gomod describes one binary per document, so bill
// merges the documents of the programs. It replaces the time and the serial number with
// reproducible values.
func (r *release) bill(arch string, tree []file) error {
	application := func(name string) fields {
		return fields{"type": "application", "bom-ref": name, "name": name, "version": r.version,
			"licenses": licence("Apache-2.0")}
	}
	components, dependsOn := map[string]fields{}, map[string][]string{}
	for _, f := range tree {
		if !f.program {
			continue
		}
		modules, err := r.modules(f.src)
		if err != nil {
			return err
		}
		sum, err := sha256Of(f.src)
		if err != nil {
			return err
		}
		name := path.Base(f.dst)
		components[name] = application(name)
		components[name]["hashes"] = []fields{{"alg": "SHA-256", "content": sum}}
		if name == "clusterctl" { // the only program with the dashboard
			components[name]["components"] = scriptComponents()
		}
		dependsOn["quorate"] = append(dependsOn["quorate"], name)
		for _, m := range modules {
			if goLicence.MatchString(fmt.Sprint(m["name"])) {
				m["licenses"] = licence("BSD-3-Clause")
			}
			ref := fmt.Sprint(m["bom-ref"])
			components[ref], dependsOn[name] = m, append(dependsOn[name], ref)
		}
	}
	var list, dependencies []fields
	for _, ref := range slices.Sorted(maps.Keys(components)) {
		list = append(list, components[ref])
	}
	for _, ref := range slices.Sorted(maps.Keys(dependsOn)) {
		dependencies = append(dependencies, fields{"ref": ref, "dependsOn": dependsOn[ref]})
	}
	tool, version, _ := strings.Cut(path.Base(cyclonedx), "@")
	doc := fields{"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1,
		"components": list, "dependencies": dependencies,
		"metadata": fields{"timestamp": r.date.Format(time.RFC3339), "component": application("quorate"),
			"tools": fields{"components": []fields{{"type": "application", "name": tool, "version": version}}}}}
	h := sha256.Sum256(fmt.Append(nil, doc))    // fmt sorts map keys
	h[6], h[8] = h[6]&0x0f|0x80, h[8]&0x3f|0x80 // a version 8 UUID (RFC 9562)
	doc["serialNumber"] = fmt.Sprintf("urn:uuid:%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
	text, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(r.name(arch, ".cdx.json"), append(text, '\n'), 0o644)
}

// modules returns the CycloneDX components that are linked into a binary. Package URLs are short
// because the long form has the architecture of the build host, not that of the binary.
func (r *release) modules(binary string) ([]fields, error) {
	out, err := r.run(nil, "go", "run", cyclonedx, "bin", "-json", "-output-version", "1.6", "-std",
		"-licenses", "-assert-licenses", "-short-purls", "-version", r.version, binary)
	if err != nil {
		return nil, err
	}
	var doc struct{ Components []fields }
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		return nil, fmt.Errorf("cyclonedx-gomod on %s: %w", binary, err)
	}
	for _, m := range doc.Components {
		// The tool only warns if it cannot download a module, which would make the output vary.
		if m["licenses"] == nil && m["name"] != "std" {
			return nil, fmt.Errorf("cyclonedx-gomod found no licence for %s", m["name"])
		}
	}
	return doc.Components, nil
}
