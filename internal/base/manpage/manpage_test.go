package manpage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
)

// A page has what the help has, and roff takes none of it for its own.
func TestPage(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "1700000000")
	root := &cobra.Command{Use: "tool", Short: "does things", Version: "1.2"}
	cmd := &cobra.Command{Use: "push FILE", Short: "push it", Run: func(*cobra.Command, []string) {},
		Long: "Pushes it.\n.conf files are 'quoted'.\n\n  0  fine\n  1  not\n\nThat is all."}
	cmd.Flags().StringP("message", "m", "", "why, as `TEXT`")
	root.AddCommand(cmd, &cobra.Command{Use: "secret", Hidden: true, Run: cmd.Run})
	dir := t.TempDir()
	if err := Write(dir, root, Section{"FILES", "  /etc/tool"}); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(filepath.Join(dir, "tool-push.8"))
	if err != nil {
		t.Fatal(err)
	}
	const want = `.TH "TOOL-PUSH" "8" "2023-11-14" "quorate 1.2" "quorate"
.SH NAME
tool\-push \- push it
.SH SYNOPSIS
.B tool push FILE [flags]
.SH DESCRIPTION
Pushes it.
\&.conf files are \(aqquoted\(aq.
.PP
.PP
.EX
  0  fine
  1  not

.EE
.PP
That is all.
.SH OPTIONS
.TP
\fB\-m\fR, \fB\-\-message\fR \fITEXT\fR
why, as TEXT
.SH SEE ALSO
.BR tool (8)
`
	if string(got) != want {
		t.Errorf("got\n%s", got)
	}
	if pages, _ := filepath.Glob(filepath.Join(dir, "*")); len(pages) != 2 {
		t.Errorf("pages %v, want those of tool and tool push", pages)
	}
}
