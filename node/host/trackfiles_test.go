package host

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

// TestTrackersAgainstKeepalived: the same lines and the same files give the same priorities and
// faults.
func TestTrackersAgainstKeepalived(t *testing.T) {
	testenv.Need(t, "keepalived")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	dir := t.TempDir()
	conf := func(vrid int) string {
		path := filepath.Join(dir, fmt.Sprintf("%d.conf", vrid))
		hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil, `track_file w {
 file %[1]s/w
 weight 2
 init_file 5
}
track_file u {
 file %[1]s/u
 weight 0
}
vrrp_instance VI_1 {
 interface eth0
 virtual_router_id %[2]d
 priority 100
 version 3
 advert_int 0.1
 virtual_ipaddress {
  10.9.0.%[2]d
 }
 track_file {
  w
  u
 }
}
`, dir, vrid), 0o600))
		return path
	}
	theirs := startKeepalived(t, "10.9.0.2/24", conf(52))
	ours := startDirector(t, "o", "10.9.0.1/24", conf(51))
	why := func() string { return "ours:\n" + ours.log.String() + "\nkeepalived:\n" + theirs.log.String() }
	hosttest.Eventually(t, 20*time.Second,
		func() bool { return ours.holds("10.9.0.51") && theirs.holds("10.9.0.52") }, why)
	put := func(name, text string) { // at once, so that nobody sees an empty file
		hosttest.Must(t, os.WriteFile(filepath.Join(dir, "new"), []byte(text), 0o600))
		hosttest.Must(t, os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, name)))
	}
	for _, step := range []struct {
		name, text string // "" : removed
		fault      bool
		priority   string // as it is told; empty: no change is
	}{
		{"w", "-3", false, "94"}, {"w", "0x10\n", false, "132"}, {"w", "12 x", false, "124"},
		{"w", "junk", false, "100"}, {"w", "300", false, "254"},
		{"w", "", false, "100"}, {"w", "-127", true, ""}, {"w", "1", false, "102"},
		{"u", "1", true, ""}, {"u", "", false, ""}, {"w", "0", false, "100"},
	} {
		var before [2]int
		for k, d := range []*director{ours, theirs} {
			before[k] = len(d.log.String())
		}
		if step.text != "" {
			put(step.name, step.text)
		} else {
			hosttest.Must(t, os.Remove(filepath.Join(dir, step.name)))
		}
		for k, d := range []*director{ours, theirs} {
			hosttest.Eventually(t, 10*time.Second, func() bool {
				told := priorities.FindAllStringSubmatch(d.log.String()[before[k]:], -1)
				right := step.priority == "" ||
					slices.ContainsFunc(told, func(m []string) bool { return m[1] == step.priority })
				return right && d.holds([]string{"10.9.0.51", "10.9.0.52"}[k]) != step.fault
			}, func() string { return fmt.Sprintf("%+v of %d\n%s", step, k, why()) })
		}
	}
}

var priorities = regexp.MustCompile(`ing effective priority (?:from \d+ )?to (\d+)`)

// End to end: an address goes with its process and comes back with it.
func TestTrackProcess(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	dir := t.TempDir()
	word := fmt.Sprintf("7%d", os.Getpid())
	path := filepath.Join(dir, "conf")
	hosttest.Must(t, os.WriteFile(path,
		fmt.Appendf(nil, "vrrp_track_process web {\n process sleep %s\n}\nvrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n priority 100\n version 3\n"+
			" advert_int 0.1\n virtual_ipaddress {\n 10.9.0.100\n }\n track_process {\n web\n }\n}\n", word),
		0o600))
	d := startDirector(t, "o", "10.9.0.1/24", path)
	hosttest.Eventually(t, 20*time.Second, func() bool {
		return strings.Contains(d.log.String(), "Entering FAULT STATE")
	}, d.log.String)
	web := exec.Command("sleep", word)
	hosttest.Must(t, web.Start())
	hosttest.Eventually(t, 20*time.Second, func() bool { return d.holds("10.9.0.100") }, d.log.String)
	hosttest.Must(t, web.Process.Kill())
	_ = web.Wait()
	hosttest.Eventually(t, 20*time.Second, func() bool {
		return !d.holds("10.9.0.100") && strings.Contains(d.log.String(), "quorum lost (0 running)")
	}, d.log.String)
}
