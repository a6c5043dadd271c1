package main

import (
	"os"
	"strings"
	"testing"
)

// TestScripts checks that the notices name the embedded version of each library.
func TestScripts(t *testing.T) {
	notices, err := (&release{root: ".."}).notices()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range scripts {
		code, err := os.ReadFile("../" + s.file + ".min.js")
		if !strings.Contains(string(code), s.version) {
			t.Errorf("%s is not version %s (error: %v)", s.file, s.version, err)
		}
		if !strings.Contains(string(notices), s.name+" "+s.version) {
			t.Errorf("the notices lack %s", s.name)
		}
	}
}
