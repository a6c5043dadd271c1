package manual

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

const page = `# A page
<!-- d2# systemctl stop clusterd -->
Look:

    d1# clusterctl status      # who owns what
    HEALTHY

    VIPS  OWNER
    d1# clusterctl init \
        --name d1

    $ clusterctl sim list

Prose.

    no command
`

func TestSteps(t *testing.T) {
	want := []Step{
		{Line: 2, Host: "d2", Command: "systemctl stop clusterd", Hidden: true},
		{Line: 5, Host: "d1", Command: "clusterctl status      # who owns what",
			Output: []string{"HEALTHY", "", "VIPS  OWNER"}},
		{Line: 9, Host: "d1", Command: "clusterctl init --name d1"},
		{Line: 12, Command: "clusterctl sim list"},
	}
	got := Steps(page)
	if !slices.EqualFunc(got, want, func(a, b Step) bool {
		return a.Line == b.Line && a.Host == b.Host && a.Command == b.Command && a.Hidden == b.Hidden &&
			slices.Equal(a.Output, b.Output)
	}) {
		t.Errorf("%+v", got)
	}
	new := Replace(page, got[1], []string{"DEGRADED", ""})
	if want := strings.Replace(page, "    HEALTHY\n\n    VIPS  OWNER\n", "    DEGRADED\n\n", 1); new != want {
		t.Errorf("%s", new)
	}
}

func TestSame(t *testing.T) {
	shown := []string{"since 2026-11-21 01:02:03 UTC  d1", "apply  d2  runs it", "apply  d1  runs it", "...",
		"done after 0.7 s"}
	for text, want := range map[string]bool{
		"since 2026-12-01 11:12:13 UTC     d1\napply  d1  runs it\napply  d2  runs it\ndone after 12.1 s":         true,
		"since 2026-12-01 11:12:13 UTC     d1\napply  d1  runs it\napply  d2  runs it\nmore\n\ndone after 12.1 s": true,
		"since 2026-12-01 11:12:13 UTC     d1\napply  d1  runs it\napply  d3  runs it\ndone after 12.1 s":         false,
		"since 2026-12-01 11:12:13 UTC     d1\napply  d1  runs it\napply  d2  runs it\n":                          false,
	} {
		if Same(shown, strings.Split(text, "\n")) != want {
			t.Errorf("want %t:\n%s", want, text)
		}
	}
}

func TestCheck(t *testing.T) {
	root := &cobra.Command{Use: "clusterctl"}
	rs := &cobra.Command{Use: "rs"}
	drain := &cobra.Command{Use: "drain SERVER", Run: func(*cobra.Command, []string) {}}
	drain.Flags().StringP("why", "w", "", "")
	root.AddCommand(rs)
	rs.AddCommand(drain)
	page := "Say `clusterctl rs drain 10.0.0.1 --why x`, or `clusterctl rs stop`.\n\n" +
		"    d1# clusterctl rs drain SERVER --force   # now\n    d1# clusterctl rs drain -w 'x y'; clusterctl drain\n"
	var got []string
	for _, m := range Mentions(page) {
		if err := Check(root, m.Words, true); err != nil {
			got = append(got, fmt.Sprint(m.Line, ": ", err))
		}
	}
	want := []string{`1: clusterctl rs has no command "stop"`, "3: clusterctl rs drain has no flag --force",
		`4: clusterctl has no command "drain"`}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
