package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// pgHost runs the PostgreSQL scripts as d1, below a temporary directory and with mocks for the programs that they call.
type pgHost struct {
	t     *testing.T
	dir   string
	shell []string
}

var pgMocks = map[string]string{
	"clusterctl": `if [ "$2" = get ]; then cat "$DIR/variable"; else printf '%s\n' "$4" >"$DIR/variable"; fi`,
	"psql": `printf '%s\n' "$*" >>"$DIR/sql"
case $* in *'substr(application_name'*) cat "$DIR/peer" ;; SHOW*|*' SHOW '*) cat "$DIR/sync" ;; esac`,
	"ip":            `cat "$DIR/vip"`,
	"runuser":       `echo "$4" >>"$DIR/as-postgres"; shift 3; exec "$@"`,
	"pg_basebackup": `mkdir "$6"`,
	"pg_ctlcluster": `:`,
	"flock":         `:`,
	"sync":          `:`,
}

// pgMove precedes every mock. At the call whose number is in the file "move", the VIP leaves, and the standby's
// connection to it ends.
const pgMove = `echo >>"$DIR/calls"
[ "$(wc -l <"$DIR/calls")" != "$(cat "$DIR/move")" ] || { : >"$DIR/vip"; : >"$DIR/peer"; }
`

func forEachShell(t *testing.T, test func(t *testing.T, h *pgHost)) {
	for name, shell := range map[string][]string{"bash": {"bash", "--posix"}, "dash": {"dash"}} {
		if _, err := exec.LookPath(name); err != nil {
			shell = []string{"sh"}
		}
		t.Run(name, func(t *testing.T) {
			h := &pgHost{t, t.TempDir(), shell}
			relocate := strings.NewReplacer("/etc/keepalived", h.dir, "/run/keepalived", h.dir, "/etc", h.dir,
				"/var/lib/postgresql/$cluster", h.dir+"/data")
			for _, script := range []string{"postgres-lib.sh", "postgres-check.sh", "postgres-admin.sh"} {
				text, err := FS.ReadFile(script)
				if err != nil {
					t.Fatal(err)
				}
				h.write(script, relocate.Replace(string(text)))
			}
			for program, text := range pgMocks {
				h.write(program, "#!/bin/sh\n"+pgMove+text)
			}
			h.write("hostname", "d1")
			h.write("vip", "2: eth0 inet 192.168.2.240/24")
			for _, empty := range []string{"peer", "sync", "move"} {
				h.write(empty, "")
			}
			test(t, h)
		})
	}
}

func (h *pgHost) write(name, text string) {
	if err := os.WriteFile(filepath.Join(h.dir, name), []byte(text+"\n"), 0o700); err != nil {
		h.t.Fatal(err)
	}
}

// read returns a file's text, or nothing if it does not exist.
func (h *pgHost) read(name string) string {
	b, _ := os.ReadFile(filepath.Join(h.dir, name))
	return strings.TrimSpace(string(b))
}

func (h *pgHost) run(script string, args ...string) (string, error) {
	cmd := exec.CommandContext(h.t.Context(), h.shell[0], h.shell[1:]...)
	cmd.Args = append(append(cmd.Args, filepath.Join(h.dir, script)), args...)
	cmd.Env = append(os.Environ(), "DIR="+h.dir, "PATH="+h.dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (h *pgHost) must(script string, args ...string) {
	h.t.Helper()
	if out, err := h.run(script, args...); err != nil {
		h.t.Errorf("%s %s: %v: %s", script, args, err, out)
	}
}

// Any operator can set the variable, and the scripts run as root.
func TestPostgresDistrustsTheVariable(t *testing.T) {
	forEachShell(t, func(t *testing.T, h *pgHost) {
		for _, value := range []string{"me[$(id>$DIR/evaluated)] d2 d1", "serial=7 d2 d1", "08 d2 d1", "-1 d2 d1",
			"99999999999999999999 d2 d1", "1 /* d1", "1 -d2 d1", "1 d2 d1 d3", "1"} {
			h.write("variable", value)
			h.write("postgres-owner", "")
			h.must("postgres-check.sh") // the owner keeps the VIP
			os.Remove(filepath.Join(h.dir, "postgres-owner"))
			for _, command := range [][]string{{"postgres-check.sh"}, {"postgres-admin.sh", "primary"},
				{"postgres-admin.sh", "rebuild"}} {
				if out, err := h.run(command[0], command[1:]...); err == nil || !strings.Contains(out, "primary --force") {
					t.Errorf("%s with %q: %v: %s", command, value, err, out)
				}
			}
			if got := h.read("variable"); got != value {
				t.Errorf("%q was changed to %q", value, got)
			}
			h.must("postgres-admin.sh", "primary", "--force")
			if got := h.read("variable"); got != "1 d1" {
				t.Errorf("%q was repaired to %q", value, got)
			}
		}
		if h.read("evaluated") != "" {
			t.Error("the variable ran a command")
		}
	})
}

func TestPostgresPromotesAListedStandby(t *testing.T) {
	forEachShell(t, func(t *testing.T, h *pgHost) {
		h.write("variable", "19 db-2.example.com d1")
		h.write("postgres-owner", "")
		h.must("postgres-check.sh")
		if got := h.read("variable"); got != "20 d1" {
			t.Errorf("the variable is %q", got)
		}
	})
}

// The VIP can leave at any point of a check, and before the notify script runs. The new owner is promoted only if it is
// still listed. A standby that fails while the VIP stays must leave the list, or commits would wait for it.
func TestPostgresKeepsItsSuccessorListed(t *testing.T) {
	forEachShell(t, func(t *testing.T, h *pgHost) {
		h.write("postgres-owner", "")
		h.write("sync", `"standby:d2"`)
		for call := 1; ; call++ {
			h.write("variable", "1 d1 d2")
			h.write("peer", "d2")
			h.write("vip", "present")
			h.write("move", strconv.Itoa(call))
			os.Remove(filepath.Join(h.dir, "calls"))
			h.must("postgres-check.sh")
			if got := h.read("variable"); got != "1 d1 d2" {
				t.Errorf("the VIP left at call %d, and the variable is %q", call, got)
			}
			if h.read("vip") != "" { // the check made fewer calls
				break
			}
		}
		h.write("move", "")
		h.write("peer", "")
		h.must("postgres-check.sh")
		if got := h.read("variable"); got != "2 d1" {
			t.Errorf("the standby failed, and the variable is %q", got)
		}
	})
}

// A replication client chooses its own application_name.
func TestPostgresDistrustsTheStandbyName(t *testing.T) {
	forEachShell(t, func(t *testing.T, h *pgHost) {
		h.write("postgres-owner", "")
		for name, used := range map[string]bool{"d2": true, "d2'; SELECT 'x": false, "d2 d3": false} {
			h.write("variable", "1 d1")
			h.write("peer", name)
			h.write("sql", "")
			h.must("postgres-check.sh")
			if sql := h.read("sql"); strings.Contains(sql, `"standby:`+name) != used {
				t.Errorf("with the standby %q, the check ran:\n%s", name, sql)
			}
		}
	})
}

// The user postgres owns the data directory and its parent, and could put links there for root to follow.
func TestPostgresRebuildWritesAsPostgres(t *testing.T) {
	forEachShell(t, func(t *testing.T, h *pgHost) {
		h.write("variable", "1 d2")
		for range 2 { // the second time, there is old data
			h.must("postgres-admin.sh", "rebuild")
		}
		if conf := h.read("data/postgresql.auto.conf"); !strings.Contains(conf, "standby:d1") ||
			h.read("data.old/postgresql.auto.conf") != conf {
			t.Errorf("the new data has %q, or the old data is gone", conf)
		}
		for _, program := range []string{"rm", "tee", "mv"} {
			if !strings.Contains("\n"+h.read("as-postgres")+"\n", "\n"+program+"\n") {
				t.Errorf("%s did not run as postgres", program)
			}
		}
	})
}
