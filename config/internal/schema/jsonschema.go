package schema

import (
	"slices"
	"strconv"
	"strings"

	"quorate/config/internal/lex"
)

// JSONSchema describes the JSON form of a configuration in JSON Schema 2020-12. Each block has a
// definition, with one alternative per keyword. The alternative gives the keyword's meaning, default
// and range, and if possible the form of its first value. Values are strings, so numeric ranges are
// regular expressions too.
func (s *Schema) JSONSchema() map[string]any {
	type object = map[string]any
	defs := object{}
	for _, p := range s.Blocks {
		if strings.HasPrefix(p.Path, "(") {
			continue // options of a line are values in JSON
		}
		var alternatives []object
		for _, name := range p.Order {
			if k := p.Keywords[name]; k.IsStatement() {
				alternatives = append(alternatives, k.jsonSchema())
			}
		}
		for _, o := range ObsoleteWords {
			if lex.HasField(o.Blocks, p.Path) {
				alternatives = append(alternatives, object{"properties": object{"keyword": object{"const": o.Word}},
					"deprecated": true, "description": o.Word + " " + o.Why})
			}
		}
		if p.Path == "vrrp_sync_group" { // keepalived 0.x syntax
			alternatives = append(alternatives, object{"properties": object{"keyword": object{"not": object{"enum": p.Order}},
				"values": object{"maxItems": 0}, "block": false},
				"deprecated": true, "description": "deprecated syntax for a member of the sync group; list " +
					"the instance in a group block instead"})
		}
		items := object{"$ref": "#/$defs/statement"}
		if len(alternatives) > 0 {
			items["anyOf"] = alternatives
		}
		defs[blockDef(p.Path)] = object{"type": "array", "items": items}
	}
	defs["entries"] = object{"type": "array", "items": object{"$ref": "#/$defs/statement"},
		"description": "one statement per line; its first word is the keyword"}
	defs["directors"] = object{"type": "array", "uniqueItems": true, "items": object{"type": "string", "minLength": 1}}
	defs["statement"] = object{
		"type": "object", "required": []string{"keyword"}, "additionalProperties": false,
		"not": object{"required": []string{"only", "except"}},
		"properties": object{
			"keyword": object{"type": "string", "minLength": 1},
			"values":  object{"type": "array", "items": object{"type": "string"}},
			"text":    object{"type": "string"},
			"block":   object{"type": "array"},
			"only": object{"$ref": "#/$defs/directors", "minItems": 1,
				"description": "the statement and its block apply only to these directors (@NAME)"},
			"except": object{"$ref": "#/$defs/directors",
				"description": "the directors that skip the statement and its block (@^NAME)"},
		},
	}
	return object{
		"$schema": "https://json-schema.org/draft/2020-12/schema",
		"title":   "keepalived.conf as clusterctl render -o json prints it",
		"type":    "object", "required": []string{"statements"},
		"properties": object{"statements": object{"$ref": "#/$defs/" + blockDef("")}},
		"$defs":      defs,
	}
}

func blockDef(path string) string {
	if path == "" {
		return "file"
	}
	if check, ok := strings.CutPrefix(path, "vrrp_script."); ok { // see copyBlock
		path = "virtual_server.real_server." + check
	}
	return "block " + path
}

func (k *Keyword) jsonSchema() map[string]any {
	type object = map[string]any
	props := object{"keyword": object{"const": k.Name}}
	out := object{"properties": props}
	what := k.Meaning
	for _, part := range [][2]string{{"arguments", k.Args}, {"default", k.Default}, {"range", k.Range}} {
		if part[1] != "" && part[1] != "-" {
			what += "; " + part[0] + ": " + part[1]
		}
	}
	if what != "" {
		out["description"] = what
	}
	if k.In227 == "deprecated" {
		out["deprecated"] = true
	}
	if k.IsBlock() {
		props["block"] = object{"$ref": "#/$defs/entries"}
		if len(k.Body.Order) > 0 {
			props["block"] = object{"$ref": "#/$defs/" + blockDef(k.Body.Path)}
		}
		return out
	}
	if k.HasOwnQuoting() {
		props["values"] = object{"maxItems": 0}
		return out
	}
	props["block"] = false
	if form := ParseSpec(k.Value).JSONForm(); form != nil {
		values := object{"prefixItems": []object{form}}
		props["values"] = values
		if v := ParseSpec(k.Value); !v.Optional && v.Name != "bool" {
			values["minItems"] = 1
			out["required"] = []string{"values"}
		}
	}
	return out
}

// JSONForm returns the JSON Schema of the first value, or nil if anything is allowed.
func (v Spec) JSONForm() map[string]any {
	type object = map[string]any
	switch name, _, _ := strings.Cut(v.Name, "/"); name {
	case "bool":
		return object{"enum": []string{"on", "true", "yes", "off", "false", "no"}}
	case "one":
		return object{"enum": slices.Clone(v.Params)}
	case "int", "ints", "weight":
		return object{"pattern": "^" + wholeNumbers(v.Bounds()) + "$"}
	case "secs", "ms":
		number := decimals(v.Param(0), v.Param(1))
		if word := v.Param(2); word != "" { // accepted in place of a number
			number = "(" + word + "|" + number + ")"
		}
		return object{"pattern": "^" + number + "$"}
	case "ip", "mcast", "mcast4", "mcast6":
		return object{"pattern": "^[0-9A-Fa-f:.]+(%.+)?$"}
	case "ips":
		return object{"pattern": "^[0-9A-Fa-f:.]+(/32|/128)?$"}
	case "communities":
		return object{"pattern": "^(no-export|no-advertise|[0-9]+(:[0-9]+){1,2})$"}
	case "md5":
		return object{"pattern": "^[0-9A-Fa-f]{32}$"}
	}
	return nil
}

// wholeNumbers returns a regular expression for the integers from lo to hi, with optional leading
// zeros. JSON Schema has no ranges for strings.
func wholeNumbers(lo, hi int64) string {
	var alt []string
	if lo < 0 {
		alt = append(alt, "-0*(?:"+strings.Join(digitRanges(uint64(max(0, -hi)), uint64(-lo)), "|")+")")
	}
	if hi >= 0 {
		alt = append(alt, "0*(?:"+strings.Join(digitRanges(uint64(max(0, lo)), uint64(hi)), "|")+")")
	}
	return "(?:" + strings.Join(alt, "|") + ")"
}

// decimals is like wholeNumbers but allows a fraction. It matches from the integer part of lo to hi.
func decimals(lo, hi string) string {
	whole := func(s string) int64 {
		w, _, _ := strings.Cut(s, ".")
		n, _ := strconv.ParseInt(w, 10, 64)
		return n
	}
	top, frac, _ := strings.Cut(hi, ".")
	out := "0*" + top + "(?:\\.0*)?"
	if frac != "" { // 4294.967295: any fraction up to that length is close enough
		out = "0*" + top + "(?:\\.[0-9]*)?"
	}
	if a, b := whole(lo), whole(hi)-1; a <= b {
		out += "|" + wholeNumbers(a, b) + "(?:\\.[0-9]*)?"
		if a == 0 {
			out += "|\\.[0-9]+"
		}
	}
	return "(?:" + out + ")"
}

// digitRanges splits lo..hi where the number of digits or a leading digit changes, and writes one
// expression for each piece.
func digitRanges(lo, hi uint64) []string {
	stops := []uint64{hi}
	for p := uint64(10); p <= 10*hi; p *= 10 {
		if nines := lo - lo%p + p - 1; nines < hi { // 37 -> 39, 99, 999 ...
			stops = append(stops, nines)
		}
		if zeros := hi + 1 - (hi+1)%p; zeros > lo && zeros <= hi { // 254 -> 250, 200 ..., less one
			stops = append(stops, zeros-1)
		}
	}
	slices.Sort(stops)
	stops = slices.Compact(stops)
	var out []string
	for from := lo; len(stops) > 0; stops = stops[1:] {
		out = append(out, digitPattern(strconv.FormatUint(from, 10), strconv.FormatUint(stops[0], 10)))
		from = stops[0] + 1
	}
	return out
}

// digitPattern matches a to b. They must have equal length and a common prefix; after the first digit
// that differs, a has only 0s and b only 9s.
func digitPattern(a, b string) string {
	var p strings.Builder
	for i := range len(a) {
		switch {
		case a[i] == b[i]:
			p.WriteByte(a[i])
		case a[i] == '0' && b[i] == '9':
			p.WriteString("[0-9]")
		default:
			p.WriteString("[" + a[i:i+1] + "-" + b[i:i+1] + "]")
		}
	}
	return p.String()
}
