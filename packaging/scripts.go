package main

// scripts lists the npm packages of which the dashboard embeds unmodified files. The library is in
// file+".min.js", and its licence in file+".LICENSE".
var scripts = []struct{ name, version, licence, file string }{
	{"htmx.org", "4.0.2", "0BSD", "web/static/htmx"},
	{"uplot", "1.6.32", "MIT", "web/static/uplot"},
}

// scriptComponents describes the scripts for the bill of materials.
func scriptComponents() (list []fields) {
	for _, s := range scripts {
		purl := "pkg:npm/" + s.name + "@" + s.version
		list = append(list, fields{"type": "library", "bom-ref": purl, "purl": purl, "name": s.name,
			"version": s.version, "licenses": licence(s.licence)})
	}
	return list
}
