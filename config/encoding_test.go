package config

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"quorate/config/internal/diag"
)

// onDisk is a Source whose files have not been stored by a cluster.
type onDisk struct{ Files }

// savedForms returns text as various editors save it.
func savedForms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	var le, be []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + crlf)) {
		le, be = binary.LittleEndian.AppendUint16(le, u), binary.BigEndian.AppendUint16(be, u)
	}
	return map[string]string{"CRLF": crlf, "BOM": "\ufeff" + text, "CR": strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16LE": string(le), "UTF-16BE": string(be)}
}

func withoutEncoding(ds Diagnostics) Diagnostics {
	return slices.DeleteFunc(slices.Clone(ds), func(d Diagnostic) bool { return d.Code == CodeEncoding })
}

const (
	savedMain = "# 主\nvrrp_instance A {\n  interface eth0\n  virtual_router_id 5\n  include vips\n}\n"
	savedVIPs = "# site\nvirtual_ipaddress {\n  192.0.2.5\n  192.0.2.5\n}\n"
)

func TestSavedFormsReadAlike(t *testing.T) {
	clean := Files{"k": savedMain, "vips": savedVIPs}
	imported := func(src Source) string {
		text, _ := Merge("all", []string{"d1"}, map[string]string{"d1": "k"}, func(string) Source { return src })
		return text
	}
	want, wantFindings := Parse("k", clean, Options{})
	for name, main := range savedForms(savedMain) {
		files := Files{"k": main, "vips": savedForms(savedVIPs)[name]}
		got, ds := Parse("k", onDisk{files}, Options{})
		if dump(got) != dump(want) || withoutEncoding(ds).Text(onDisk{files}) != wantFindings.Text(clean) {
			t.Errorf("%s: %s%s", name, ds.Text(onDisk{files}), dump(got))
		}
		if notes := len(ds) - len(withoutEncoding(ds)); (notes == 2) == (name == "CRLF") {
			t.Errorf("%s: %d notes about the encoding", name, notes)
		}
		if got, ds := Parse("k", files.Decoded(), Options{}); dump(got) != dump(want) || len(ds) != len(wantFindings) {
			t.Errorf("%s, as pushed: %s%s", name, ds.Text(nil), dump(got))
		}
		if got := Format(main); got != Format(savedMain) {
			t.Errorf("%s: fmt gives %q", name, got)
		}
		if got := imported(onDisk{files}); got != imported(clean) {
			t.Errorf("%s: import gives %q", name, got)
		}
	}
}

// Earlier releases stored these files, and read a lone CR as white space.
func TestStoredGenerationKeepsItsMeaning(t *testing.T) {
	files := Files{"k": "vrrp_instance A {\n interface eth0\n virtual_router_id 5\n notify_master “/bin/true”\n" +
		" include old\n}\n", "old": "# retired\rpriority 900\r"}
	cfg, ds := Parse("k", files, Options{})
	if ds.HasErrors() || cfg.Instances[0].Priority.V != 100 {
		t.Errorf("priority %d\n%s", cfg.Instances[0].Priority.V, ds.Text(nil))
	}
	if ds.RejectNew(); !strings.Contains(ds.Errors(), diag.CodeQuotes) {
		t.Errorf("accepted as a new file:\n%s", ds.Text(nil))
	}
}

func TestDecodedEscapesComments(t *testing.T) {
	got := Files{"k": "router_id a # gr\xfcn 主\nrouter_id \"#\xfc\"\n"}.Decoded()["k"]
	if want := "router_id a # gr\\xfcn 主\nrouter_id \"#\xfc\"\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Every way to save a file gives the same configuration, and so does the form that is pushed.
func FuzzSavedForms(f *testing.F) {
	f.Add(savedMain)
	f.Add("global_defs ｛\n router_id “a\u00a0b” //c\n}\n1 a\n")
	f.Add("\xff\xfea\x00\r\x00b\x00")
	f.Fuzz(func(t *testing.T, text string) {
		files := Files{"k": text}
		want, ds := Parse("k", onDisk{files}, Options{})
		_ = ds.Text(onDisk{files})
		if got, _ := Parse("k", files.Decoded(), Options{}); !ds.HasErrors() && dump(got) != dump(want) {
			t.Fatalf("as pushed: %s", firstDifference(dump(want), dump(got)))
		}
		if !utf8.ValidString(text) || strings.ContainsAny(text, "\r\x00\ufeff") {
			return
		}
		for name, raw := range savedForms(text) {
			if got, _ := Parse("k", onDisk{Files{"k": raw}}, Options{}); dump(got) != dump(want) {
				t.Fatalf("%s: %s", name, firstDifference(dump(want), dump(got)))
			}
		}
	})
}

func TestMixedLineEnds(t *testing.T) {
	_, ds := Parse("k", onDisk{Files{"k": "global_defs {\r\n# name\rrouter_id a\n}\n"}}, Options{})
	if len(ds) != 1 || ds[0].Code != "mixed-line-ends" || ds[0].Line != 2 {
		t.Error(ds.Text(nil))
	}
}

func TestWebhookFileForms(t *testing.T) {
	for name, raw := range savedForms("https://hooks.example.net/a\nsecret\n") {
		if h, err := (Webhook{}).WithFile(raw); h.URL != "https://hooks.example.net/a" || h.Secret != "secret" {
			t.Errorf("%s: %q, %q, %v", name, h.URL, h.Secret, err)
		}
	}
}
