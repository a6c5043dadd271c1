package config

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"quorate/config/internal/schema"
	"quorate/internal/harness/testenv"
)

func compileSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	b, err := json.Marshal(JSONSchema())
	if err != nil {
		t.Fatal(err)
	}
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(string(b)))
	if err != nil {
		t.Fatal(err)
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("schema.json", doc); err != nil {
		t.Fatal(err)
	}
	s, err := c.Compile("schema.json")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func instance(t *testing.T, list []Statement) (text []byte, doc any) {
	t.Helper()
	text, err := json.Marshal(map[string]any{"statements": list})
	if err != nil {
		t.Fatal(err)
	}
	if doc, err = jsonschema.UnmarshalJSON(strings.NewReader(string(text))); err != nil {
		t.Fatal(err)
	}
	return text, doc
}

// Every sample, probe and example goes through JSON and comes back as the same text and the
// same tree; every file without errors is what the schema describes.
func TestThroughJSON(t *testing.T) {
	validator := compileSchema(t)
	opt, po := Options{ConfigID: "d1"}, PrintOptions{ShowSecrets: true}
	back, valid := 0, 0
	for name, text := range corpus(t) {
		src := Files{name: text}
		want, _ := Print(name, src, opt, po)
		list, _ := Statements(name, src, opt, po)
		data, doc := instance(t, list)
		cfg, ds := Parse(name, src, opt)
		got, err := FromJSON(data)
		switch {
		case err != nil && !ds.HasErrors():
			t.Errorf("%s: %v", name, err)
		case err == nil:
			back++
			if got != want {
				t.Errorf("%s: %s", name, firstDifference(want, got))
			}
			again, _ := Parse("p", Files{"p": got}, opt)
			if a, b := places0(dump(cfg)), places0(dump(again)); a != b && !ds.HasErrors() {
				t.Errorf("%s: another tree: %s", name, firstDifference(a, b))
			}
		}
		if !ds.HasErrors() {
			valid++
			if err := validator.Validate(doc); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	if back < 50 || valid < 20 {
		t.Errorf("only %d files came back and %d were valid", back, valid)
	}
}

// throughJSONForAll converts the file "k" to JSON and back, and checks that no director sees a difference.
func throughJSONForAll(t *testing.T, src Files) (text string, doc any) {
	t.Helper()
	po := PrintOptions{ShowSecrets: true}
	list, err := AllStatements("k", src, []string{"member"}, po)
	if err != nil {
		t.Fatal(err)
	}
	data, doc := instance(t, list)
	if text, err = FromJSON(data); err != nil {
		t.Fatalf("%v\n%s", err, src["k"])
	}
	_, _, ids := LintTree("k", src, Options{})
	for _, id := range append(ids, "member", "d1", "d2", "d3") {
		want, _ := Print("k", src, Options{ConfigID: id}, po)
		if got, _ := Print("k", Files{"k": text}, Options{ConfigID: id}, po); got != want {
			t.Errorf("for %s: %s\n%s", id, firstDifference(want, got), text)
		}
	}
	return text, doc
}

func TestJSONKeepsConditions(t *testing.T) {
	validator := compileSchema(t)
	block := func(lines ...string) string {
		return "vrrp_instance A {\n    " + strings.Join(lines, "\n    ") + "\n}\n"
	}
	for _, c := range []struct{ in, want string }{ // without want, the text comes back as it is
		{in: block("@d1 priority 150", "@d2 priority 100", "@d1 state MASTER", "@^d1 state BACKUP")},
		{in: block("unicast_peer {", "    @^d1 10.0.0.1", "    @^d2 10.0.0.2", "}")},
		{in: block("@d2 track_script {", "    @d2 up", "@d2 }", "@^d1 @^d2 nopreempt")},
		{"$P=1\n@d1 $P=2\n@d2 $P=2\n" + block("priority $P"),
			block("@^d1 @^d2 priority 1", "@d1 priority 2", "@d2 priority 2")},
		{block("@^d1 include more"), block("@^d1 nopreempt", "@d3 priority 3")},
	} {
		got, doc := throughJSONForAll(t, Files{"k": c.in, "more": "nopreempt\n@d3 priority 3\n"})
		if want := cmp.Or(c.want, c.in); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
		if err := validator.Validate(doc); err != nil {
			t.Errorf("%s: %v", c.in, err)
		}
	}
	throughJSONForAll(t, Files{"k": "@d1 $P=2\n@d2 $P=3\n" + block("priority ${P}")})
	throughJSONForAll(t, Files{"k": "@d1 vrrp_instance A {\n@d2 vrrp_instance B {\npriority 1\n}\n"})
	for _, text := range corpus(t) {
		_, ds, ids := LintTree("k", Files{"k": text}, Options{ConfigID: "d1"})
		if len(ids) > 0 && !ds.HasErrors() && !strings.Contains(text, "_INSTANCE") {
			throughJSONForAll(t, Files{"k": text})
		}
	}
}

// The schema knows every keyword of the table, allows a good value and refuses what is not one.
func TestSchemaKnowsEveryKeyword(t *testing.T) {
	testenv.Heavy(t)
	validator := compileSchema(t)
	rows, refused, ranges := 0, 0, 0
	for _, p := range theSchema().Blocks {
		for _, name := range p.Order {
			k := p.Keywords[name]
			if strings.HasPrefix(p.Path, "(") || !k.IsStatement() || k.IsBlock() || k.Value == "" {
				continue
			}
			rows++
			good, bad := example(k)
			text, _ := around(p.Path, name+" "+good)
			list, _ := Statements("k", Files{"k": text}, Options{}, PrintOptions{ShowSecrets: true})
			if _, doc := instance(t, list); validator.Validate(doc) != nil {
				t.Errorf("%s.%s %s: %v", p.Path, name, good, validator.Validate(doc))
			}
			if bad == "" || schema.ParseSpec(k.Value).JSONForm() == nil {
				continue
			}
			text, _ = around(p.Path, name+" junk")
			list, _ = Statements("k", Files{"k": text}, Options{}, PrintOptions{})
			if _, doc := instance(t, list); validator.Validate(doc) == nil {
				t.Errorf("%s.%s junk is valid", p.Path, name)
			}
			refused++
			switch v, _, _ := strings.Cut(schema.ParseSpec(k.Value).Name, "/"); v {
			case "int", "ints", "weight", "secs", "ms":
				text, _ = around(p.Path, name+" "+bad)
				list, _ = Statements("k", Files{"k": text}, Options{}, PrintOptions{})
				if _, doc := instance(t, list); validator.Validate(doc) == nil {
					t.Errorf("%s.%s %s is valid: %v", p.Path, name, bad, schema.ParseSpec(k.Value).JSONForm())
				}
				ranges++
			}
		}
	}
	if rows < 400 || refused < 100 || ranges < 80 {
		t.Errorf("%d keywords, %d refused, %d of them for their range", rows, refused, ranges)
	}
	list, _ := Statements("k", Files{"k": "global_defs {\n ruoter_id x\n}\n"}, Options{}, PrintOptions{})
	if _, doc := instance(t, list); validator.Validate(doc) == nil {
		t.Error("an unknown keyword is valid")
	}
}

// JSON that is no configuration is refused, and no value can become something else than a value.
func TestFromJSONRefuses(t *testing.T) {
	for in, want := range map[string]string{
		`{}`:                                  "statements",
		`[{"keyword":""}]`:                    "no keyword",
		`[{"key":"a"}]`:                       "unknown field",
		`[{"keyword":"a","only":[]}]`:         "must list at least one director",
		`[{"keyword":"a","only":["d1 b"]}]`:   "invalid or repeated",
		`[{"keyword":"a","only":["^d1"]}]`:    "invalid or repeated",
		`[{"keyword":"a","only":["d","d"]}]`:  "invalid or repeated",
		`[{"keyword":"\"\""}]`:                "no keyword",
		`[] []`:                               "unexpected data after the array",
		`[{"keyword":"a","values":["b\nc"]}]`: "line break",
		`[{"keyword":"global_defs","text":"a","values":["b"]}]`:                                "only one",
		`[{"keyword":"global_defs","block":[{"keyword":"router_id","values":["a\" } x {"]}]}]`: "cannot be represented",
		`[{"keyword":"include","values":["/etc/shadow"]}]`:                                     "cannot be represented",
		`[{"keyword":"a","block":` + strings.Repeat(`[{"keyword":"a","block":`, 40) + `[]` +
			strings.Repeat(`}]`, 40) +
			`}]`: "deep",
	} {
		if text, err := FromJSON([]byte(in)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %q, %v; want an error with %q", in, text, err, want)
		}
	}
}

func FuzzFromJSON(f *testing.F) {
	f.Add([]byte(`{"statements":[{"keyword":"global_defs","block":[{"keyword":"router_id","values":["a b"]}]}]}`))
	f.Add([]byte(`[{"keyword":"vrrp_script","values":["x"],"block":[{"keyword":"script","text":"\"a b\""}]}]`))
	f.Add([]byte(`[{"keyword":"vrrp_script","values":["x"],"block":[{"keyword":"script\"\""}]}]`))
	f.Add([]byte(`[{"keyword":"global_defs","except":["d1"],"block":[{"keyword":"nftables","only":["d1","d2"]}]}]`))
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := FromJSON(data)
		if err != nil {
			return
		}
		if strings.Contains(text, "@") {
			throughJSONForAll(t, Files{"k": text})
			return
		}
		list, _ := Statements("k", Files{"k": text}, Options{}, PrintOptions{ShowSecrets: true})
		again, _ := instance(t, list)
		if got, err := FromJSON(again); err != nil || got != text {
			t.Fatalf("%q became %q, %v", text, got, err)
		}
	})
}
