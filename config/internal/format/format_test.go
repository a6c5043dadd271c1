package format

import (
	"testing"

	"quorate/config/internal/source"
)

// TestInline: included files stand where their lines are, at any depth and inside of blocks. What
// only some directors include cannot stand there.
func TestInline(t *testing.T) {
	files := source.Files{
		"/etc/k.conf":     "a\n  include d/{x,y}.conf # both\n}\n",
		"/etc/d/x.conf":   "x {\ninclude e/z.conf\n}",
		"/etc/d/e/z.conf": "z\n",
		"/etc/d/y.conf":   "y\n",
		"/etc/one.conf":   "@d1 include d/y.conf\n",
		"/etc/var.conf":   "include $WHERE/y.conf\n",
		"/etc/loop.conf":  "include loop.conf\n",
	}
	want := "a\n# include d/{x,y}.conf # both\n# ---- /etc/d/x.conf\nx {\n# include e/z.conf\n# ---- /etc/d/e/z.conf\nz\n# ---- end of /etc/d/e/z.conf\n}\n" +
		"# ---- end of /etc/d/x.conf\n# ---- /etc/d/y.conf\ny\n# ---- end of /etc/d/y.conf\n}\n"
	if got, ok := Inline("/etc/k.conf", files); got != want || !ok {
		t.Errorf("%v, got\n%s\nwant\n%s", ok, got, want)
	}
	for _, main := range []string{"/etc/one.conf", "/etc/var.conf", "/etc/loop.conf"} {
		if got, ok := Inline(main, files); ok {
			t.Errorf("%s became\n%s", main, got)
		}
	}
}
