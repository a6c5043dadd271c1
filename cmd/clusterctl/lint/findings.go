package lint

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"quorate/config"
	"quorate/internal/base/buildinfo"
	"quorate/internal/base/textfile"
	"quorate/internal/rules/sharedfault"
	"quorate/node"
	"quorate/node/host/judge"
)

// Finding is a diagnostic as programs read it.
type Finding struct {
	Severity string `json:"severity"`
	Code     string `json:"code"`
	File     string `json:"file"`
	Line     int    `json:"line"`
	Column   int    `json:"column"`
	Keyword  string `json:"keyword"`
	Message  string `json:"message"`
	Hint     string `json:"hint"`
}

// Findings are diagnostics as programs read them.
func Findings(ds config.Diagnostics) []Finding {
	out := make([]Finding, 0, len(ds))
	for _, d := range ds {
		out = append(out, Finding{d.Severity.String(), d.Code, d.File.String(), int(d.Line), int(d.Column),
			d.Keyword, d.Message + d.Extent(), d.Hint})
	}
	return out
}

// Check reads a file as one director does, or as several do. When nobody says as which, and the
// file has lines for directors of which this host is none, it is read as all of them do: as this
// host it would lack what those lines say.
func Check(main string, src config.Source, node string, nodes []string) (ds config.Diagnostics, as []string) {
	_, ds, as = Read(main, src, node, nodes)
	return ds, as
}

// Read is Check that also returns the configuration of each director. Its virtual servers may be
// left out or share their checks (config.Options).
func Read(main string, src config.Source, node string, nodes []string) (trees map[string]*config.Config,
	ds config.Diagnostics, as []string) {
	if len(nodes) == 0 {
		id := cmp.Or(node, ShortHost())
		cfg, ds, ids := config.LintTree(main, src, config.Options{ConfigID: id})
		if node != "" && len(ids) > 0 && !slices.Contains(ids, node) {
			slices.Sort(ids)
			ds = append(ds, config.Diagnostic{Severity: config.Info, Code: "unknown-config-id",
				Pos: config.At(main, 0, 0),
				Message: fmt.Sprintf("the file has no @NAME line for director %s; its @NAME lines are for %s",
					node, strings.Join(ids, ", "))})
		}
		if len(ids) == 0 {
			ds.Alike()
		}
		if node != "" || len(ids) == 0 || len(ids) > maxGuessed || slices.Contains(ids, id) {
			trees = map[string]*config.Config{id: cfg}
			return trees, withParts(append(ds, sharedfault.Notes(trees)...), cfg), nil
		}
		slices.Sort(ids)
		nodes, as = ids, ids
	}
	trees, ds = (&config.Renderer{ShareChecks: true}).RenderOn(main, src, nodes, nil)
	ds = append(ds, sharedfault.Notes(trees)...)
	for _, n := range nodes {
		ds = withParts(ds, trees[n])
	}
	return trees, ds, as
}

// withParts adds what the health checks cannot do, which scripts could be built-in checks, and what is wrong with
// programs that are on this host. It need not be the host that will run them, so missing ones are not reported.
func withParts(ds config.Diagnostics, cfg *config.Config) config.Diagnostics {
	for _, d := range append(judge.Parts(cfg, "this host"), cfg.SuggestBuiltIn()...) {
		known := slices.ContainsFunc(ds, func(k config.Diagnostic) bool {
			return k.Pos == d.Pos && k.Code == d.Code
		})
		if d.Code != judge.CodeNoProgram && d.Code != judge.CodeNoUser && d.Code != judge.CodeNoSSLFile && !known {
			ds = append(ds, d)
		}
	}
	d, is := node.JudgeFlows(cfg, 2)
	if is && !slices.ContainsFunc(ds, func(k config.Diagnostic) bool { return k.Pos == d.Pos }) {
		ds = append(ds, d)
	}
	ds.RejectNew()
	ds.Sort()
	return ds
}

// maxGuessed is how many directors a file may name to be read as each of them without being asked
// to.
const maxGuessed = 9

// SARIF is the Static Analysis Results Interchange Format 2.1.0 (OASIS), as far as code hosting
// sites read it. Its columns count UTF-16 units (3.14.17), its places are URIs.
func SARIF(ds config.Diagnostics, src config.Source) any {
	texts := map[string][]string{}
	column := func(d config.Diagnostic) int {
		file, row, column := d.File.String(), int(d.Line), int(d.Column)
		lines, ok := texts[file]
		if !ok {
			if b, err := src.ReadFile(file); err == nil {
				lines = strings.Split(textfile.Text(b), "\n")
			}
			texts[file] = lines
		}
		if row > len(lines) || column-1 > len(lines[row-1]) {
			return column
		}
		return 1 + units(lines[row-1][:column-1])
	}
	type object = map[string]any
	rules, seen := []object{}, map[string]bool{}
	results := []object{}
	level := map[config.Severity]string{config.Error: "error", config.Warning: "warning", config.Info: "note"}
	for _, f := range Findings(ds) {
		if !seen[f.Code] {
			seen[f.Code] = true
			rules = append(rules,
				object{"id": f.Code,
					"shortDescription": object{"text": strings.ReplaceAll(f.Code, "-", " ")}})
		}
	}
	for i, f := range Findings(ds) {
		text := f.Message
		if f.Hint != "" {
			text += "; " + f.Hint
		}
		place := object{"artifactLocation": object{"uri": (&url.URL{Path: f.File}).String()}}
		if f.Line > 0 {
			region := object{"startLine": f.Line}
			if f.Column > 0 {
				region["startColumn"] = column(ds[i])
			}
			place["region"] = region
		}
		results = append(results, object{"ruleId": f.Code, "level": level[ds[i].Severity],
			"message":   object{"text": text},
			"locations": []object{{"physicalLocation": place}}})
	}
	return object{
		"$schema": "https://json.schemastore.org/sarif-2.1.0.json",
		"version": "2.1.0",
		"runs": []object{{
			"columnKind": "utf16CodeUnits",
			"tool": object{"driver": object{"name": "clusterctl check", "version": buildinfo.Version,
				"rules": rules}},
			"results": results,
		}},
	}
}
