package netnstests

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A director that boots alone, without a quorum, serves its last configuration with signed adverts
// whichever file of its state directory is damaged.
func TestDamagedStateFile(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2")
	w.form("d1", "d2")
	last := netip.MustParseAddr("192.168.2.241")
	for _, addr := range []netip.Addr{vip, last} {
		conf := w.write("k.conf", fmt.Sprintf(`cluster {
    sign_adverts on
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    version 3
    advert_int 0.05
    @d1 priority 150
    @d2 priority 100
    virtual_ipaddress { %v }
}
`, addr))
		w.eventually(20*time.Second, "the push is accepted once there are keys", func() string {
			if r := w.tryCtl("d1", "push", conf); r.code != 0 {
				return r.String()
			}
			return ""
		})
	}
	w.runs(2, "d1", "d2")
	w.kill("d2")
	w.endAll("d1", "clusterd", syscall.SIGKILL)
	state, intact := w.stateDir("d1"), filepath.Join(w.dir, "intact")
	w.sh("d1", "cp -a "+state+" "+intact)
	var files []string
	if err := filepath.WalkDir(intact, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			files = append(files, strings.TrimPrefix(path, intact+"/"))
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Log(files)
	restored := regexp.MustCompile(`^(node\.json|generations/(active|gen-2\.packed|[a-z-]+\.json))$`)
	for _, name := range files {
		was, path := readFile(t, filepath.Join(intact, name)), filepath.Join(state, name)
		for damage, content := range map[string][]byte{"missing": nil, "empty": {},
			"truncated": was[:len(was)/2], "garbage": bytes.Repeat([]byte("\xfe{x\n"), len(was)/4+1)} {
			w.sh("d1", fmt.Sprintf("rm -rf %[1]s %[2]s; cp -a %[3]s %[1]s; ip addr del %[4]v/32 dev eth0; : >%[5]s",
				state, w.runDir("d1"), intact, last, filepath.Join(w.dir, "d1.log")))
			err := os.Remove(path)
			if content != nil {
				err = os.WriteFile(path, content, 0o600)
			}
			if err != nil || len(w.owners(last, "d1")) > 0 {
				t.Fatalf("preparing %s %s: %v", damage, name, err)
			}
			says := ""
			switch {
			case restored.MatchString(name):
				says = name + " was .* restored from its spare copy"
			case name == "node.key", name == "roster.json":
				says = name + ".*clusterctl join"
			}
			w.startClusterd("d1")
			w.eventually(5*time.Second, damage+" "+name, func() string {
				if len(w.owners(last, "d1")) == 0 {
					return "d1 does not have the VIP of its last configuration"
				}
				if !regexp.MustCompile(says).MatchString(w.logOf("d1")) {
					return "the log lacks " + says
				}
				return ""
			})
			w.endAll("d1", "clusterd", syscall.SIGKILL)
		}
	}
}
