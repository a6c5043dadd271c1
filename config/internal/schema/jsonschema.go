package schema

import (
	"slices"
	"strings"

	"quorate/config/internal/lex"
)

// JSONSchema describes the JSON form of a configuration in JSON Schema 2020-12. Each block has a
// definition, with one alternative per keyword. The alternative gives the keyword's meaning, default
// and range, and if possible the form of its first value. Values are strings, so numeric ranges are
// regular expressions too (numberrange.go).
func (s *Schema) JSONSchema() map[string]any {
	type object = map[string]any
	defs := object{}
	for _, p := range s.Blocks {
		if strings.HasPrefix(p.Path, "(") {
			continue // options of a line are values in JSON
		}
		var any []object
		seen := map[string]bool{}
		add := func(name string, k *Keyword) {
			if seen[name] {
				return
			}
			seen[name] = true
			any = append(any, k.jsonSchema(name))
		}
		for _, name := range p.Order {
			if k := p.Keywords[name]; k.IsStatement() {
				add(name, k)
			}
		}
		for _, o := range ObsoleteWords {
			if lex.HasField(o.Blocks, p.Path) {
				any = append(any, object{"properties": object{"keyword": object{"const": o.Word}},
					"deprecated": true, "description": o.Word + " " + o.Why})
			}
		}
		if p.Path == "vrrp_sync_group" { // keepalived 0.x syntax
			any = append(any, object{"properties": object{"keyword": object{"not": object{"enum": p.Order}},
				"values": object{"maxItems": 0}, "block": false},
				"deprecated": true, "description": "an instance name; list it in a group block instead"})
		}
		items := object{"$ref": "#/$defs/statement"}
		if len(any) > 0 {
			items["anyOf"] = any
		}
		defs[blockDef(p.Path)] = object{"type": "array", "items": items}
	}
	defs["entries"] = object{"type": "array", "items": object{"$ref": "#/$defs/statement"},
		"description": "one statement per line; its first word is the keyword"}
	defs["statement"] = object{
		"type": "object", "required": []string{"keyword"}, "additionalProperties": false,
		"properties": object{
			"keyword": object{"type": "string", "minLength": 1},
			"values":  object{"type": "array", "items": object{"type": "string"}},
			"text":    object{"type": "string"},
			"block":   object{"type": "array"},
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
	return "block " + path
}

func (k *Keyword) jsonSchema(name string) map[string]any {
	type object = map[string]any
	props := object{"keyword": object{"const": name}}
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
	case "md5":
		return object{"pattern": "^[0-9A-Fa-f]{32}$"}
	}
	return nil
}
