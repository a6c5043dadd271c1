package importer_test

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/config"
	"quorate/config/internal/lex"
	"quorate/internal/base/textdiff"
	"quorate/internal/base/textfile"
	"quorate/internal/harness/testenv"
)

// corpusEnv names a directory of *.conf files to compare instead of testdata.
const corpusEnv = "QUORATE_IMPORT_CORPUS"

// TestImportAgreesWithKeepalived runs keepalived -d on each file and on what import makes of it. The
// two dumps must be equal, every comment must survive, and import may refuse only files with which
// keepalived does not start. The test runs in a guest, because keepalived's checker needs IPVS.
func TestImportAgreesWithKeepalived(t *testing.T) {
	testenv.Need(t, "keepalived", "unshare", "ip", "ldd", "chroot")
	dir, own := os.Getenv(corpusEnv), false
	if dir == "" {
		dir, own = "testdata", true
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*.conf"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no *.conf files in %s: %v", dir, err)
	}
	if !testenv.InUML(t, testenv.Guest{MemoryMB: 512, Timeout: time.Duration(2+len(paths)) * time.Minute,
		Modules: []string{"ip_vs", "dummy", "macvlan"}, Env: []string{corpusEnv}}) {
		return
	}
	if own {
		paths = append(paths, writeSweeps(t)...)
	}
	jail := newJail(t)
	for _, text := range fatalFiles {
		if _, runs := jail.dump(t, text, text); runs {
			t.Errorf("keepalived starts with:\n%s", text)
		}
	}
	counts := map[string]int{}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		original := textfile.Text(data) // keepalived cannot read the other encodings
		if strings.Contains(original, "net_namespace") || includeLine.MatchString(original) {
			counts["not self-contained"]++
			continue
		}
		text, ds := config.Merge("all.conf", []string{"d1"}, map[string]string{"d1": path},
			func(string) config.Source { return config.Files{path: original} })
		verdict := "equal"
		if len(ds) > 0 && ds[0].Code == "template" {
			verdict = "template"
		} else if before, runs := jail.dump(t, original, original); !runs {
			verdict = "keepalived does not start"
		} else if text == "" {
			verdict = "refused"
			t.Errorf("%s: keepalived runs the file, but import refuses it:\n%s", path, ds.Errors())
		} else if text == original {
			verdict = "unchanged"
		} else if after, _ := jail.dump(t, undoCorrections(text, ds), original); after != before {
			verdict = "different"
			t.Errorf("%s: keepalived reads the result differently:\n%s", path,
				textdiff.Unified("original", "imported", before, after))
		}
		if lost := lostComment(original, text); text != "" && lost != "" {
			t.Errorf("%s: the comment %q is lost", path, lost)
		}
		if own && (verdict != "equal" || ds.HasErrors()) {
			t.Errorf("%s: %s: %s", path, verdict, ds.Errors())
		}
		if verdict != "equal" && verdict != "unchanged" || text != "" && ds.HasErrors() {
			t.Logf("%s: %s: %s", path, verdict, ds.Errors())
		}
		if verdict == "equal" && undoCorrections(text, ds) != text {
			verdict = "equal except for corrected times"
		}
		counts[verdict]++
	}
	t.Logf("%d files: %v", len(paths), counts)
}

// undoCorrections puts back the times that, according to import's warnings, keepalived used.
func undoCorrections(text string, ds config.Diagnostics) string {
	lines := strings.Split(text, "\n")
	for _, d := range ds {
		if d.Code == config.TimeCorrected {
			quoted := strings.Split(d.Message, `"`)
			if len(quoted) > 3 {
				lines[d.Line] = strings.Replace(lines[d.Line], quoted[3], quoted[1], 1)
			} else {
				lines[d.Line-1] = quoted[1]
			}
		}
	}
	return strings.Join(lines, "\n")
}

var (
	includeLine  = regexp.MustCompile(`(?m)^\s*include`)
	linkName     = regexp.MustCompile(`\b(?:(?:interface|dev|oif|iif|bind_if)\s+"?([\w.-]{1,15})|((?:eth|en[ops]|bond)\w{1,10}))`)
	absolutePath = regexp.MustCompile(`[\s"'](/[\w./-]+)`)
	programName  = regexp.MustCompile(`(?m)^\s*(?:script|misc_path|notify\w*|quorum_\w+)\s+["']?([\w.-]+)`)
	logPrefix    = regexp.MustCompile(`^.{24,25}: `)
	// volatile matches what depends on the moment of the dump.
	volatile = regexp.MustCompile(`Result =|Status =|Last transition|Next advert|Initial state|MAC =|fd_in|Current state`)
)

// jail is a root directory with keepalived and its libraries. Every other program in it, including
// the shell, is a copy of true, so the scripts of a configuration do nothing.
type jail struct{ root, stub string }

func newJail(t *testing.T) jail {
	j := jail{root: t.TempDir()}
	j.stub = filepath.Join(j.root, "true")
	keepalived, _ := testenv.Find("keepalived")
	libraries, err := exec.Command("ldd", keepalived).Output()
	if err != nil {
		t.Fatal(err)
	}
	write := func(to string, data []byte, err error) {
		to = filepath.Join(j.root, to)
		if err == nil {
			err = os.MkdirAll(filepath.Dir(to), 0o755)
		}
		if err == nil {
			err = os.WriteFile(to, data, 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	copies := map[string]string{"keepalived": keepalived, "true": "/bin/true"}
	for _, m := range absolutePath.FindAllStringSubmatch(string(libraries), -1) {
		copies[m[1]] = m[1]
	}
	for to, from := range copies {
		data, err := os.ReadFile(from)
		write(to, data, err)
	}
	write("etc/passwd", []byte("root:x:0:0::/:\nnobody:x:65534:65534::/:\n"), nil)
	write("etc/group", []byte("root:x:0:\nnogroup:x:65534:\n"), nil)
	for _, mountPoint := range []string{"dev/null", "proc/.keep", "run/.keep", "tmp/.keep"} {
		write(mountPoint, nil, nil)
	}
	return j
}

// dump returns what keepalived's VRRP and checker processes say about conf, in new network, mount and
// PID namespaces with the interfaces and programs that original names. runs is false if keepalived
// does not start.
func (j jail) dump(t *testing.T, conf, original string) (dump string, runs bool) {
	var programs []string
	for _, m := range absolutePath.FindAllStringSubmatch(original, -1) {
		programs = append(programs, m[1])
	}
	for _, m := range programName.FindAllStringSubmatch(original, -1) {
		programs = append(programs, "/bin/"+m[1])
	}
	for _, p := range programs {
		if p = filepath.Join(j.root, filepath.Clean(p)); os.MkdirAll(filepath.Dir(p), 0o755) == nil {
			_ = os.Link(j.stub, p) // it may exist already
		}
	}
	links := "link set lo up\n"
	for _, m := range linkName.FindAllStringSubmatch(original, -1) {
		if add := "link add name " + m[1] + m[2] + " address 02:00:00:00:00:01 up multicast on arp on type dummy\n"; !strings.Contains(links, add) {
			links += add + "addr add 198.51.100.1/24 dev " + m[1] + m[2] + "\n"
		}
	}
	for name, text := range map[string]string{"k.conf": conf, "links": links} {
		if err := os.WriteFile(filepath.Join(j.root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, process := range []struct{ flag, keyword string }{
		{"-P", "vrrp_instance"}, {"-C", "virtual_server"},
	} {
		if !regexp.MustCompile(`(?m)^\s*` + process.keyword).MatchString(original) {
			continue
		}
		text, ok := j.run(t, process.flag)
		if !ok {
			return "", false
		}
		dump += text
	}
	return dump, dump != ""
}

// run starts one of keepalived's processes and returns its dump.
func (j jail) run(t *testing.T, flag string) (dump string, ok bool) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", `cd "$0" && ip -force -batch links; mount -t proc -o ro proc proc &&
		mount --bind /dev/null dev/null && mount -t tmpfs run run &&
		exec chroot . /keepalived -n -l -G -R -d -D -i d1 "$1" -f /k.conf`, j.root, flag)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID,
		Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	out, err := cmd.StdoutPipe()
	if err == nil {
		cmd.Stderr = cmd.Stdout
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	inside := false
	for s := bufio.NewScanner(out); s.Scan() && !ok; {
		line := logPrefix.ReplaceAllString(s.Text(), "")
		switch {
		case strings.HasPrefix(line, "------<"):
			if !inside && flag == "-C" {
				// The checker's dump has no last line. The checker handles this signal after it, and logs that.
				_ = cmd.Process.Signal(syscall.SIGUSR1)
			}
			inside = true
			if ok = strings.Contains(line, "Interfaces"); ok { // the last part of the VRRP dump
				cancel()
			}
		case inside && (strings.HasPrefix(line, "Printing checker data") || strings.HasPrefix(line, "Activating healthchecker")):
			ok = true
			cancel()
		case inside && strings.HasPrefix(line, " ") && !volatile.MatchString(line):
			b.WriteString(line + "\n")
		}
	}
	_ = cmd.Wait() // it was killed
	return b.String(), ok
}

// lostComment returns a comment that occurs less often in result than in original, or "".
func lostComment(original, result string) string {
	want := map[string]int{}
	for line := range strings.SplitSeq(original, "\n") {
		if c := strings.TrimRight(line[lex.CommentStart(line):], lex.Blanks); c != "" {
			if want[c]++; strings.Count(result, c) < want[c] {
				return c
			}
		}
	}
	return ""
}
