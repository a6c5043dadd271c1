package netnstests

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// neutronEnv names the directory that scripts/unpack-neutron has filled.
const neutronEnv = "QUORATE_TEST_NEUTRON"

// TestEmbedders checks what programs that start keepalived and read its files rely on.
func TestEmbedders(t *testing.T) {
	t.Parallel()
	t.Run("dump and FIFO", dumpAndFifo)
	t.Run("one namespace", daemonsInOneNamespace)
	t.Run("read-only run", readOnlyRun)
	if testenv.Soak() {
		t.Run("neutron/keepalived", func(t *testing.T) { neutronRouters(t, false) })
		t.Run("neutron/quorate", func(t *testing.T) { neutronRouters(t, true) })
	}
}

// readOnlyRun starts a daemon that can write only beside its PID file, with an abbreviated option.
func readOnlyRun(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	dir := t.TempDir()
	conf := w.write("k.conf", "vrrp_instance V {\ninterface eth0\nvirtual_router_id 51\nadvert_int 0.2\nversion 3\n"+
		"virtual_ipaddress {\n192.168.2.240\n}\n}\n")
	w.start("d1", "unshare", "--mount", "sh", "-ec", `cp "$1" "$2/k.conf"; ln -s "$3" "$2/keepalived"
mount -t tmpfs -o ro run /run; exec "$2/keepalived" --dont-f -l -f "$2/k.conf" -p "$2/pid"`,
		"sh", conf, dir, copyProgram(w, "clusterd", dir))
	w.owned(10*time.Second, "d1", vip, "d1")
}

// copyProgram copies a program out of the lab's /run.
func copyProgram(w *world, name, dir string) string {
	path := filepath.Join(dir, name)
	w.check(os.WriteFile(path, readFile(w, program(w, name)), 0o755))
	return path
}

// embedded is a daemon that was started under the name keepalived.
type embedded struct {
	w   *world
	dir string // its TMPDIR, with its PID files
}

// keepalivedProgram returns the path of keepalived, or of clusterd under that name.
func (w *world) keepalivedProgram(ours bool) string {
	w.Helper()
	testenv.Need(w, "keepalived")
	path, _ := testenv.Find("keepalived")
	if ours {
		path = filepath.Join(w.dir, "keepalived")
		if err := os.Symlink(program(w, "clusterd"), path); !os.IsExist(err) {
			w.check(err)
		}
	}
	return path
}

// embed starts a daemon with its own PID files. DIR in conf stands for its directory.
func (w *world) embed(host, name string, ours bool, conf string) embedded {
	w.Helper()
	e := embedded{w, filepath.Join(w.dir, name)}
	w.check(os.MkdirAll(e.dir, 0o755))
	file := w.write(name+".conf", strings.ReplaceAll(conf, "DIR", e.dir))
	w.start(host, "env", "TMPDIR="+e.dir, w.keepalivedProgram(ours), "-n", "-l", "-f", file,
		"-p", e.dir+"/pid", "-r", e.dir+"/vrrp", "-c", e.dir+"/checker")
	w.eventually(5*time.Second, name+" writes its PID file", func() string { return lacks(e.read("pid"), "\n") })
	return e
}

func (e embedded) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(e.dir, name)) // callers wait for its content
	return string(text)
}

func (e embedded) signal(sig syscall.Signal) {
	e.w.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(e.read("pid")))
	e.w.check(err)
	e.w.check(syscall.Kill(pid, sig))
}

func (e embedded) stop() {
	e.w.Helper()
	e.signal(syscall.SIGTERM)
	e.w.eventually(5*time.Second, "the daemon removes its PID file", func() string { return e.read("pid") })
}

// lacks returns "" if text contains every part.
func lacks(text string, parts ...string) string {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Sprintf("no %q in:\n%s", part, text)
		}
	}
	return ""
}

// shellOn runs a command line on a host and returns its output.
func (w *world) shellOn(host, line string) string {
	w.Helper()
	out, err := w.lab.Host(host).Command(w.ctx, "sh", "-ec", "PATH=$PATH:/usr/sbin; "+line).CombinedOutput()
	if err != nil {
		w.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

// notDumped matches the lines of keepalived.data that quorate leaves out or that differ between runs.
var notDumped = regexp.MustCompile(`^ +(Flags|Using unicast|Number of|Last transition|Read timeout|` +
	`Master down timer|Multicast address|Total priority|fd_in|Notify deleted|Password|Unicast (TTL|checksum)|` +
	`Check unicast|Num member|Result|Insecure|Init state|Script uid|VRRP instances :|State = running)`)

// dumpedLines returns the lines of the objects in keepalived.data, each with its object's first line.
func dumpedLines(text string) (lines []string) {
	section, object := "", ""
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(strings.TrimRight(line, "\n"), ", uid:gid")
		switch {
		case strings.HasPrefix(line, "------<"):
			section = line
		case !strings.Contains(section, "VRRP") || strings.Contains(section, "Sockpool"), notDumped.MatchString(line):
		case !strings.HasPrefix(line, "  "):
			object = line
		default:
			lines = append(lines, object+":"+line)
		}
	}
	return lines
}

// dumpAndFifo compares keepalived.data and the FIFO script's life with those of keepalived.
func dumpAndFifo(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2")
	reader := w.write("reader", "#!/bin/sh\necho started >>$1.log\nwhile read -r l; do echo \"$l\"; done <$1 >>$1.log\n")
	w.check(os.Chmod(reader, 0o755))
	conf := strings.ReplaceAll(string(readFile(t, "testdata/dump.conf")), "READER", reader)
	daemons := map[string]embedded{}
	for host, ours := range map[string]bool{"d1": false, "d2": true} {
		w.shellOn(host, "ip link add e0 type veth peer name e1; ip link set e0 up; ip link set e1 up; "+
			"ip address add 10.0.0.1/24 dev e0")
		daemons[host] = w.embed(host, host, ours, conf)
	}
	for _, d := range daemons {
		w.eventually(10*time.Second, "all instances are MASTER", func() string {
			return lacks(d.read("fifo.log"), `"A" MASTER`, `"D" MASTER`, `"G" MASTER`)
		})
		d.signal(syscall.SIGUSR1)
		w.eventually(5*time.Second, "the dump", func() string { return lacks(d.read("keepalived.data"), "Track file =") })
	}
	ours := dumpedLines(daemons["d2"].read("keepalived.data"))
	for _, line := range dumpedLines(daemons["d1"].read("keepalived.data")) {
		if !slices.Contains(ours, line) {
			t.Errorf("keepalived.data lacks %q", line)
		}
	}
	for host, d := range daemons {
		d.signal(syscall.SIGHUP)
		w.eventually(5*time.Second, "a reload restarts the script on "+host, func() string {
			return lacks(strings.TrimPrefix(d.read("fifo.log"), "started"), "started")
		})
		w.shellOn(host, "ip link set e1 down")
		w.eventually(5*time.Second, "the new script gets lines on "+host, func() string {
			return lacks(d.read("fifo.log"), `"A" FAULT`)
		})
	}
}

// daemonsInOneNamespace starts, stops and kills daemons beside each other, as Octavia does.
func daemonsInOneNamespace(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1")
	instance := func(vrid int, more string) string {
		return fmt.Sprintf("vrrp_instance V {\n interface eth0\n virtual_router_id %d\n version 3\n advert_int 0.2\n"+
			" %s\n virtual_ipaddress {\n 192.168.2.%[1]d/24\n }\n}\n", vrid, more)
	}
	expect := func(what string, daemons int, parts ...string) {
		t.Helper()
		w.eventually(5*time.Second, what, func() string {
			state := w.shellOn("d1", "nft list ruleset; ip address")
			if strings.Count(state, "table ") != 3*daemons {
				return state
			}
			return lacks(state, parts...)
		})
	}
	w.embed("d1", "first", true, instance(241, "use_vmac\n no_accept"))
	expect("the first daemon's tables", 1, "inet 192.168.2.241")
	link := w.shellOn("d1", "ip -o link show vrrp.241")

	idle := w.embed("d1", "idle", true, "global_defs {\n router_id idle\n}\n")
	idle.signal(syscall.SIGHUP)
	second := w.embed("d1", "second", true, instance(242, "no_accept"))
	expect("tables for each daemon with VRRP", 2, "inet 192.168.2.241", "inet 192.168.2.242")
	status, _ := w.lab.Host("d1").Command(w.ctx, program(w, "clusterctl"), "--daemon", idle.dir+"/pid",
		"status").CombinedOutput()
	if !strings.Contains(string(status), "HEALTHY") || strings.Contains(string(status), "also runs VRRP") {
		t.Errorf("status of the daemon without instances:\n%s", status)
	}
	idle.stop()
	second.stop()
	expect("the first daemon's tables stay", 1, "inet 192.168.2.241")
	if now := w.shellOn("d1", "ip -o link show vrrp.241"); now != link {
		t.Errorf("the virtual interface has changed from %s to %s", link, now)
	}
	if log := w.logOf("d1"); strings.Contains(log, "another program") {
		t.Error("a daemon had to repair its tables")
	}

	// A worker may see its connection close before the kernel has given it a new parent.
	orphaned := w.embed("d1", "orphaned", true, "global_defs {\n router_id orphaned\n}\n")
	w.eventually(5*time.Second, "its workers run", func() string {
		return lacks(fmt.Sprint(strings.Count(w.logOf("d1"), "Startup complete")), "4")
	})
	orphaned.signal(syscall.SIGKILL)
	w.eventually(5*time.Second, "its workers end", func() string {
		return lacks(fmt.Sprint(len(w.running("d1", "keepalived"))), "3")
	})
	if strings.Contains(w.logOf("d1"), "lost the connection") {
		t.Error("a worker blames the cluster worker for the supervisor's death")
	}

	// The dead daemon's no_accept table and fence must not outlive it for a VIP that another daemon serves.
	w.kill("d1")
	w.embed("d1", "heir", true, instance(241, "use_vmac"))
	w.eventually(5*time.Second, "the dead daemon's tables are removed", func() string {
		if tables := w.shellOn("d1", "nft list tables"); strings.Count(tables, "table ") != 2 {
			return tables
		}
		return lacks(w.shellOn("d1", "ip address"), "inet 192.168.2.241")
	})
}

// neutronRouters runs Neutron's own code. It looks for keepalived only in /usr/sbin.
func neutronRouters(t *testing.T, ours bool) {
	t.Parallel()
	testenv.Need(t, "keepalived", "python3")
	root := os.Getenv(neutronEnv)
	if root == "" {
		testenv.Missing(t, "needs Neutron: run scripts/soak release/embedders")
	}
	w := newWorld(t, "d1")
	t.Log(w.shellOn("d1", fmt.Sprintf(`unshare -mpf --mount-proc sh -ec 'mount --bind %s /usr/sbin/keepalived
		PYTHONPATH=%s/usr/lib/python3/dist-packages /usr/bin/python3 - %s' <%s`,
		w.keepalivedProgram(ours), root, w.dir, w.write("l3agent.py", string(readFile(t, "testdata/l3agent.py"))))))
}
