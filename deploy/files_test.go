package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// testFilesAnywhere converts a keepalived whose files are in directories that a systemd sandbox can hide or protect.
// Each of them must release a VIP as it did before.
func testFilesAnywhere(t *testing.T, deb string) {
	const instance = `track_file state# {
    file DIR/state
    weight 0
    INIT
}
vrrp_script flag# {
    script "/usr/bin/test ! -e DIR/flag"
}
vrrp_instance V# {
    interface eth0
    virtual_router_id #
    version 3
    advert_int 0.2
    track_file {
        state#
    }
    track_script {
        flag#
    }
    virtual_ipaddress {
        192.168.2.10#/32
    }
}
`
	h := freshHosts(t, "d1=192.168.2.210")
	await := func(condition string) string {
		return fmt.Sprintf("timeout 30 sh -c 'until %s; do sleep 0.1; done'", condition)
	}
	convert := func(dirs []string, global, initFile string) {
		conf := "global_defs {\n script_user root\n " + global + "\n}\n"
		for k, dir := range dirs {
			conf += strings.NewReplacer("#", fmt.Sprint(k+1), "DIR", dir, "INIT", initFile).Replace(instance)
		}
		if err := os.WriteFile(filepath.Join(h.dir, "home", "keepalived.conf"), []byte(conf), 0o644); err != nil {
			t.Fatal(err)
		}
		each := "for d in " + strings.Join(dirs, " ") + "; do %s; done"
		vips := func(n int) string { return await(fmt.Sprintf("[ $(ip -o -4 address | grep -c /32) = %d ]", n)) }
		exercise := func() {
			for _, toggle := range [][2]string{{"echo 1 >$d/state", "echo 0 >$d/state"}, {"touch $d/flag", "rm $d/flag"}} {
				h.must("d1", fmt.Sprintf(each, toggle[0])+" && "+vips(0))
				h.must("d1", fmt.Sprintf(each, toggle[1])+" && "+vips(len(dirs)))
			}
		}
		h.must("d1", fmt.Sprintf(each, "mkdir -p $d")+" && install -D -m 644 -t /etc/keepalived keepalived.conf")
		h.must("d1", "systemctl start keepalived && "+vips(len(dirs)))
		exercise()
		h.must("d1", "apt-get install -y ./quorate_*_amd64.deb && clusterctl init --convert --address 192.168.2.210")
		exercise()
	}
	if err := os.Link(deb, filepath.Join(h.dir, "home", filepath.Base(deb))); err != nil {
		t.Fatal(err)
	}
	convert([]string{"/tmp", "/var/tmp", "/dev/shm", "/run", "/home/admin"}, "", "")

	// clusterd also writes there.
	h.operate("power_off d1", "wipe d1", "power_on d1")
	dirs := []string{"/tmp", "/run", "/etc/keepalived", "/usr/local/etc", "/var/lib/lb", "/home/admin"}
	convert(dirs, "vrrp_notify_fifo /tmp/fifo", "init_file 0")
	files := strings.Join(dirs, "/state ") + "/state"
	h.must("d1", "systemctl stop clusterd && rm -f /tmp/fifo "+files+" && systemctl start clusterd")
	h.must("d1", await("ls /tmp/fifo "+files)+" && timeout 30 grep -m1 MASTER /tmp/fifo")
}
