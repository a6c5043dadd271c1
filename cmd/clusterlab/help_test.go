package main

import (
	"flag"
	"testing"

	"quorate/internal/base/manpage"
	"quorate/internal/harness/manual"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/reference/cli.md")

// The help of every command fits a terminal and has readable defaults.
func TestHelp(t *testing.T) {
	for _, err := range manual.CheckHelp((&cli{}).root()) {
		t.Error(err)
	}
}

// This program's part of docs/reference/cli.md matches the help.
func TestCLIDocument(t *testing.T) {
	want := ""
	for _, cmd := range (&cli{}).root().Commands() {
		if cmd.IsAvailableCommand() {
			want += manpage.Markdown(cmd)
		}
	}
	if err := manual.Generated("../../docs/reference/cli.md", "clusterlab", want, *rewrite); err != nil {
		t.Error(err)
	}
}
