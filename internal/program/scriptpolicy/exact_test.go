package scriptpolicy

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorate/node/host/hosttest"
)

func policyOf(t *testing.T, text string) *Policy {
	t.Helper()
	file := filepath.Join(t.TempDir(), "policy")
	hosttest.Must(t, os.WriteFile(file, []byte("user root\n"+text+"\n"), 0o644))
	return New(file)
}

// The suggested line allows the refused command, and none of its neighbours.
func TestHintAllowsExactlyTheCommand(t *testing.T) {
	told := []string{"INSTANCE", "VI_1", "MASTER", "100"}
	for _, c := range []struct {
		argv  string // split at |
		extra []string
		line  string
	}{
		{"/usr/bin/curl|-fsS|http://127.0.0.1/?a=1", nil, "run /usr/bin/curl -fsS http://127.0.0.1/?a=1"},
		{"/usr/bin/curl|-H|Host: a|http://[::1]/#x", nil, `run exactly /usr/bin/curl -H "Host: a" "http://[::1]/#x"`},
		{"/usr/bin/nc|-z|-w1|localhost|80", nil, "run /usr/bin/nc -z -w1 localhost 80"},
		{"/usr/bin/killall|-0|haproxy", nil, "run /usr/bin/killall -0 haproxy"},
		{"/usr/bin/pidof|nginx", nil, "run /usr/bin/pidof nginx"},
		{"/usr/bin/pgrep|-f|nginx: master.*", nil, `run exactly /usr/bin/pgrep -f "nginx: master.*"`},
		{"/usr/bin/systemctl|is-active|-q|nginx", nil, "run /usr/bin/systemctl is-active -q nginx"},
		{"/usr/bin/pg_isready", nil, "run exactly /usr/bin/pg_isready"},
		{"/usr/bin/pg_isready|-U|postgres|-p|5432", nil, "run /usr/bin/pg_isready -U postgres -p 5432"},
		{`/usr/bin/sh|-c|test "$(pidof a)" != '' && echo \ok`, nil,
			`run exactly /usr/bin/sh -c "test \"$(pidof a)\" != '' && echo \\ok"`},
		{"/usr/bin/dig|*", nil, `run exactly /usr/bin/dig "*"`},
		{"/usr/bin/dig|+|x", nil, "run exactly /usr/bin/dig + x"},
		{"/opt/a b||...|x\nrun /|\xff", nil, `run exactly "/opt/a b" "" "..." "x\nrun /" "\xff"`},
		{"/opt/tell", told, "run exactly /opt/tell ..."},
		{"/opt/tell|web site", told, `run exactly /opt/tell "web site" ...`},
		{"/usr/bin/bash|/opt/tell|web", told, "run exactly /opt/tell web ... # and run chmod +x /opt/tell"},
		{"/usr/bin/curl|-u|admin:s3cr3t|http://a/", nil, "run /usr/bin/curl -u admin:s3cr3t http://a/"},
		{"/usr/bin/sh|-c|PGPASSWORD=s3cr3t psql", nil, `run exactly /usr/bin/sh -c "PGPASSWORD=s3cr3t psql"`},
		{"/usr/bin/bash|/opt/tell|--password|s3cr3t", nil, "run /opt/tell --password s3cr3t # and run chmod +x /opt/tell"},
	} {
		argv := strings.Split(c.argv, "|")
		_, err := policyOf(t, "").Admit(argv, c.extra, nil)
		f, ok := errors.AsType[*Forbidden](err)
		if !ok || f.ExactLine() != c.line || strings.Contains(WithRemedy(err).Error(), "s3cr3t") {
			t.Errorf("%q: %v, want %s", argv, WithRemedy(err), c.line)
		}
		p := policyOf(t, c.line)
		if _, err := p.Admit(argv, c.extra, nil); err != nil || len(p.Faults()) > 0 {
			t.Errorf("%s: %v, %v", c.line, err, p.Faults())
		}
		last := len(argv) - 1
		others := [][2][]string{{append(slices.Clone(argv), "x"), c.extra}, {append(argv[:last:last], argv[last]+"x"), c.extra},
			{slices.Concat(argv, told), nil}, {argv, {"INSTANCE", "-o/x", "MASTER", "100"}}}
		if last > 0 {
			others = append(others, [2][]string{argv[:last], c.extra})
		}
		if c.extra == nil {
			others = append(others, [2][]string{argv, told})
		}
		for _, o := range others {
			if _, err := p.Admit(o[0], o[1], nil); err == nil {
				t.Errorf("%s also allows %q", c.line, o)
			}
		}
	}
}

func TestInvalidExactLines(t *testing.T) {
	for _, line := range []string{"", "curl", "/opt/", `/opt/x "a`, `/opt/x "a"b`, `/opt/x 'a b'`, `/opt/x "\q"`,
		"/opt/x ... a", "/opt/x a#b", `/opt/x --password s3cr3t "`} {
		p := policyOf(t, "run exactly "+line)
		f := p.Faults()[p.path+" line 2"]
		if f.Todo == "" || strings.Contains(f.Text, "s3cr3t") || p.Reads("/etc/hostname") != nil {
			t.Errorf("%s: %+v", line, f)
		}
	}
}

// Other lines have no quoting, and a program without arguments may have any.
func TestPlainLinesKeepTheirMeaning(t *testing.T) {
	p := policyOf(t, "run /opt/x \"a b\" #c\nrun /opt/y")
	for argv, ok := range map[string]bool{`/opt/x|"a|b"`: true, "/opt/x|a b": false, "/opt/y|-z": true} {
		if _, err := p.Admit(strings.Split(argv, "|"), nil, nil); (err == nil) != ok {
			t.Errorf("%s: %v", argv, err)
		}
	}
}
