package deploy

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// hosts are those of testdata/hosts.sh.
type hosts struct {
	*testing.T
	dir   string
	token string // the join token that was printed last

	requests io.Writer // to hosts.sh
	replies  *bufio.Reader
}

// freshHosts boots hosts, each given as NAME=ADDRESS, that end with the test.
func freshHosts(t *testing.T, list ...string) *hosts {
	t.Helper()
	testenv.NeedRoot(t)
	testenv.Need(t, "systemctl", "unshare", "nsenter", "ip")
	h := &hosts{T: t, dir: t.TempDir()}
	cmd := exec.Command("bash", append([]string{"testdata/hosts.sh", h.dir}, list...)...)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	h.requests, h.replies = in, bufio.NewReader(out)
	h.awaitReady()
	return h
}

func (h *hosts) awaitReady() {
	h.Helper()
	if line, err := h.replies.ReadString('\n'); line != "ready\n" {
		h.Fatalf("hosts.sh: %q, %v", line, err)
	}
}

// operate handles the machines themselves, with the requests that hosts.sh lists.
func (h *hosts) operate(requests ...string) {
	h.Helper()
	for _, request := range requests {
		h.Log("        ", request)
		if _, err := fmt.Fprintln(h.requests, request); err != nil {
			h.Fatal(err)
		}
		h.awaitReady()
	}
}

// provide copies the scripts of testdata into root's home, and the packages of releases into directories there.
func (h *hosts) provide(releases map[string]string) {
	h.Helper()
	sh(h.T, `cp testdata/{day,distro,pair,road}.sh "$1/home"`, h.dir)
	for name, dist := range releases {
		sh(h.T, `mkdir "$1/home/$2" && cp "$3"/*.{deb,rpm} "$1/home/$2"`, h.dir, name, dist)
	}
}

var joinToken = regexp.MustCompile(`quorate1\.\S+`)

// try runs a command line on a host. If it asks, it gets the join token.
func (h *hosts) try(host, command string) (string, error) {
	cmd := exec.CommandContext(h.Context(), filepath.Join(h.dir, "on"), host, command)
	cmd.Stdin = strings.NewReader(h.token + "\n")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// must is try for a command that has to succeed.
func (h *hosts) must(host, command string) string {
	h.Helper()
	began := time.Now()
	out, err := h.try(host, command)
	h.Logf("%5.1f s  %s# %s", time.Since(began).Seconds(), host, command)
	if err != nil {
		log, _ := h.try(host, "journalctl --no-pager -n 40")
		h.Fatalf("the journal:\n%s\n---- %s# %s: %v\n%s", log, host, command, err, out) // a report keeps the last lines
	}
	if token := joinToken.FindString(out); token != "" {
		h.token = token
	}
	return out
}
