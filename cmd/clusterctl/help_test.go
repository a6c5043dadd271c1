package main

import (
	"flag"
	"testing"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/helpcmd"
	"quorate/internal/base/manpage"
	"quorate/internal/harness/manual"
	"quorate/internal/program/daemon"
)

// The help of every command of clusterctl and clusterd fits a terminal and has readable defaults.
func TestHelp(t *testing.T) {
	for _, err := range append(manual.CheckHelp(newRoot(new(cli.Session))), manual.CheckHelp(daemon.Command())...) {
		t.Error(err)
	}
}

// docs/reference/cli.md matches the help. The test of the same name in clusterlab covers that program's part.
func TestCLIDocument(t *testing.T) {
	t.Setenv("QUORATE_SOCKET", "") // these would show as defaults
	t.Setenv("QUORATE_CONTEXT", "")
	rewrite := flag.Lookup("rewrite").Value.String() == "true" // defined by datadriven
	for part, page := range helpcmd.Pages(newRoot(new(cli.Session))) {
		want := manpage.Markdown(page.Command, page.Sections...)
		if err := manual.Generated("../../docs/reference/cli.md", part, want, rewrite); err != nil {
			t.Error(err)
		}
	}
}
