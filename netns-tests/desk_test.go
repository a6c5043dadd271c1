package netnstests

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/manual"
	"quorate/sim/machine"
)

// desk is where somebody sits who types what a page says: a terminal on each machine.
type desk struct {
	*world
	tools    machine.Tools
	machines []string
	token    string // the last one that was printed
}

// newDesk opens a lab with the machines that a page speaks of. Unless it makes a cluster itself,
// there is one that runs examples/lvs-dr.conf.
func newDesk(t *testing.T, page string, steps []manual.Step) *desk {
	t.Helper()
	w := newWorld(t, "d1", "d2", "d3", "rs1", "rs2", "client")
	for _, h := range w.lab.Hosts() {
		if slices.Contains(needed(page), "nginx") || slices.Contains(needed(page), "haproxy") {
			break // the page has servers of its own
		}
		if strings.HasPrefix(h.Name(), "rs") {
			w.direct(h.Name())
		}
		w.web(h.Name()) // on directors for examples/vip-only.conf
	}
	d := &desk{world: w}
	home := filepath.Join(w.dir, "home")
	if err := os.Mkdir(home, 0o755); err != nil {
		t.Fatal(err)
	}
	here, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	conf := string(readFile(t, "../examples/lvs-dr.conf"))
	if !slices.Contains(needed(page), "IPVS") {
		conf, _, _ = strings.Cut(conf, "virtual_server ")
	}
	conf = regexp.MustCompile(`(?s)    notification_email \{.*?smtp_connect_timeout[^\n]*\n`).ReplaceAllString(conf, "")
	if os.Getenv(guestEnv) != "" { // where nobody may be heard for three seconds
		conf = strings.Replace(conf, "advert_int 1 ", "advert_int 3 ", 1)
	}
	if err := errors.Join(os.Symlink(filepath.Join(here, "examples"), filepath.Join(home, "examples")),
		os.WriteFile(filepath.Join(home, "keepalived.conf"), []byte(conf), 0o644)); err != nil {
		t.Fatal(err)
	}
	scripts, err := filepath.Glob(filepath.Join(here, "netns-tests/testdata/manual/*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range scripts {
		if err := os.Symlink(s, filepath.Join(home, filepath.Base(s))); err != nil {
			t.Fatal(err)
		}
	}
	tools := filepath.Join(w.dir, "tools")
	if err := os.Mkdir(tools, 0o755); err != nil {
		t.Fatal(err)
	}
	d.tools = machine.Tools{BinDir: os.Getenv(binEnv), Home: home, User: clusterUser}
	if err := d.tools.Prepare(tools); err != nil {
		t.Fatal(err)
	}
	hosts := []string{"d1", "d2", "d3", "rs1", "rs2", "client"}
	for _, s := range steps {
		if s.Host != "" && w.lab.Host(s.Host) == nil {
			if addresses[s.Host] == "" {
				t.Fatalf("line %d: %s is no host of the manual: %v", s.Line, s.Host,
					slices.Sorted(maps.Keys(addresses)))
			}
			if _, err := w.lab.AddHost(s.Host, addresses[s.Host]+"/24"); err != nil {
				t.Fatal(err)
			}
			hosts = append(hosts, s.Host)
		}
	}
	d.machines = hosts
	for _, h := range hosts {
		if err := d.tools.Install(w.ctx, w.lab.Host(h)); err != nil {
			t.Fatal(err)
		}
	}
	has := func(host, command string) bool {
		return slices.ContainsFunc(steps, func(s manual.Step) bool {
			return (host == "" || s.Host == host) && strings.HasPrefix(s.Command, command)
		})
	}
	if !has("", "clusterctl init") {
		for _, s := range []manual.Step{
			{Host: "d1", Command: "clusterctl init --name d1 --address 192.168.2.210 --uses 2 && systemctl start clusterd"},
			// As in formServing, d1 wins the first election alone.
			{Host: "d1", Command: "clusterctl wait --for=quorum && clusterctl push keepalived.conf -m first --watch 0 && " +
				"clusterctl wait --for=vip=192.168.2.240=d1"},
			{Host: "d2", Command: "clusterctl join --name d2 --address 192.168.2.211 && systemctl start clusterd"},
			{Host: "d3", Command: "clusterctl join --name d3 --address 192.168.2.212 && systemctl start clusterd"},
			{Host: "d1", Command: "clusterctl wait --for=healthy"},
		} {
			// A guest is slow: there a page gets what it needs, and no more.
			if os.Getenv(guestEnv) != "" && (s.Host == "d3" && !has("d3", "") ||
				strings.Contains(s.Command, "clusterctl wait") && has("", "clusterctl push")) {
				continue
			}
			d.must(s)
		}
	}
	return d
}

// play runs the commands of a page and returns it with what they have printed.
func (d *desk) play(page string, steps []manual.Step) string {
	type change struct {
		step   manual.Step
		output []string
	}
	var changes []change
	for _, s := range steps {
		if s.Output == nil {
			d.must(s)
			continue
		}
		out := d.until(s)
		if !manual.Same(s.Output, out) {
			d.Logf("the page has\n%s\n---- %s# %s\n%s", manual.Normal(s.Output), s.Host, s.Command, manual.Normal(out))
			changes = append(changes, change{s, out})
		}
	}
	for _, c := range slices.Backward(changes) { // so that line numbers stay right
		page = manual.Replace(page, c.step, c.output)
	}
	return page
}

// judges are commands that end with 1 when they have found something.
var judges = regexp.MustCompile(`^clusterctl (doctor|diff|status --check|push .*--plan)\b`)

// must runs a command that has to succeed.
func (d *desk) must(s manual.Step) {
	d.Helper()
	began := time.Now()
	out, err := d.typed(s)
	d.Logf("%5.1f s  %s# %s", time.Since(began).Seconds(), s.Host, s.Command)
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == 1 && judges.MatchString(s.Command) {
		return
	}
	if err != nil {
		for _, h := range d.machines[:3] {
			log, _ := d.typed(manual.Step{Host: h, Command: "tail -n 6 /run/quorate/clusterd.log"})
			d.Logf("---- %s\n%s", h, strings.Join(log, "\n"))
		}
		d.Errorf("line %d: %s# %s: %v\n%s", s.Line, s.Host, s.Command, err, strings.Join(out, "\n"))
	}
}

// looks are commands that change nothing: what they show may take a moment.
var looks = regexp.MustCompile(`^clusterctl (status|services|conn|sync status|why|events|history|member list|probe|audit|vrid list)\b`)

// until runs a command, if it only looks until it shows what the page has.
func (d *desk) until(s manual.Step) []string {
	d.Helper()
	began, limit := time.Now(), 20*time.Second*patience
	if s.Output[0] == manual.Wanted {
		limit = 3 * time.Second
	}
	for {
		out, _ := d.typed(s)
		if !looks.MatchString(s.Command) || manual.Same(s.Output, out) || time.Since(began) > limit {
			d.Logf("%5.1f s  %s# %s", time.Since(began).Seconds(), s.Host, s.Command)
			return out
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// questions that commands ask on a terminal, and what is typed then.
var questions = map[string]string{"[y/N] ": "y", "join token: ": "", "passphrase": "correct horse battery",
	"again: ": "correct horse battery"}

var joinToken = regexp.MustCompile(`quorate1\.[^\s]+`)

// typed runs a command on a terminal of its machine and answers what it asks.
func (d *desk) typed(s manual.Step) ([]string, error) {
	host := cmp.Or(s.Host, "client")
	tty, name, err := terminal()
	if err != nil {
		d.Fatal(err)
	}
	defer func() { _ = tty.Close() }()
	screen, err := os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		d.Fatal(err)
	}
	cmd := d.tools.Command(d.ctx, d.lab.Host(host), s.Command)
	cmd.Env = append(cmd.Env, "NO_COLOR=1", "TERM=dumb")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = screen, screen, screen
	cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Setsid, cmd.SysProcAttr.Setctty = false, true, true
	if err := cmd.Start(); err != nil {
		d.Fatal(err)
	}
	_ = screen.Close()
	var mu sync.Mutex
	var text strings.Builder
	read := make(chan struct{})
	go func() {
		defer close(read)
		buf, asked := make([]byte, 1<<16), 0
		for {
			n, err := tty.Read(buf)
			mu.Lock()
			text.Write(buf[:n])
			all := text.String()
			mu.Unlock()
			for q, answer := range questions {
				if at := strings.LastIndex(all, q); at >= asked && !strings.Contains(all[at:], "\n") {
					if answer == "" {
						answer = d.token
					}
					asked = len(all)
					_, _ = tty.WriteString(answer + "\n")
				}
			}
			if err != nil {
				return // nobody has the terminal open any more
			}
		}
	}()
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	select {
	case err = <-done:
	case <-time.After(ctlLimit):
		err = errors.Join(fmt.Errorf("not done after %v", ctlLimit), cmd.Cancel())
	}
	select {
	case <-read:
	case <-time.After(100 * time.Millisecond): // a daemon that it has started keeps the terminal
	}
	mu.Lock()
	defer mu.Unlock()
	out := strings.ReplaceAll(text.String(), "\r", "")
	if t := joinToken.FindString(out); t != "" {
		d.token = t
	}
	return strings.Split(strings.TrimRight(out, "\n"), "\n"), err
}

// terminal opens a new one and returns its far end.
func terminal() (*os.File, string, error) {
	tty, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, "", err
	}
	n, err := unix.IoctlGetInt(int(tty.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(tty.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		err = unix.IoctlSetWinsize(int(tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 200})
	}
	return tty, fmt.Sprint("/dev/pts/", n), err
}
