package netnstests

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

const mib = ".1.3.6.1.4.1.9586.100.5"

// snmpd's agent and its managers find in clusterd what they find in a keepalived with the same
// file: the tables of KEEPALIVED-MIB that are served, value by value, and its traps.
func TestSNMP(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "snmpd", "snmpwalk", "snmptrapd", "keepalived")
	w := newWorld(t, "d1")
	agent := "unix:" + filepath.Join(w.dir, "agentx")
	run := func(program string, args ...string) {
		t.Helper()
		path, _ := testenv.Find(program)
		env, _ := testenv.Find("env")
		w.start("d1", env, append([]string{"MIBS=", path}, args...)...)
	}
	run("snmpd", "-f", "-Lo", "-C", "-c", w.write("snmpd.conf", `master agentx
agentXSocket `+agent+`
agentaddress udp:127.0.0.1:1161
rocommunity public
trap2sink 127.0.0.1:1162 public
`))
	traps := filepath.Join(w.dir, "traps")
	run("snmptrapd", "-f", "-Lf", traps, "-On", "-C", "-c",
		w.write("trapd.conf", "disableAuthorization yes\n"),
		"udp:127.0.0.1:1162")
	path, _ := testenv.Find("snmpwalk")
	walk := func(tree string) string {
		out, _ := w.lab.Host("d1").Command(w.ctx, path, "-m", "", "-v2c", "-c", "public", "-On",
			"127.0.0.1:1161", tree).CombinedOutput()
		return strings.ReplaceAll(string(out), mib, "K")
	}
	// A keepalived that finds no agent asks again after a quarter of a minute, and the traps until then are lost.
	w.eventually(time.Minute, "snmpd and snmptrapd are ready", func() string {
		if out := walk(".1.3.6.1.2.1.1.5"); !strings.Contains(out, "STRING") {
			return out
		}
		if log, _ := os.ReadFile(traps); !strings.Contains(string(log), "NET-SNMP") {
			return "snmptrapd has written " + string(log)
		}
		return ""
	})
	conf := w.write("k.conf", `global_defs {
    router_id lb1
    enable_traps
    enable_snmp_vrrp
    snmp_socket `+agent+`
}
vrrp_script unused {
    script /usr/bin/true
}
vrrp_script good {
    script "/usr/bin/true good"
    interval 1
    weight 5
}
vrrp_script bad {
    script /usr/bin/false
    interval 2
    weight -3 reverse
    rise 2
    fall 3
}
track_file file {
    file `+w.write("number", "7\n")+`
    weight 2
}
vrrp_track_process process {
    process no-such-program with words
    weight -1
    quorum 2
}
bfd_instance neighbour {
    neighbor_ip 192.168.2.99
    source_ip 192.168.2.210
    weight -5
}
vrrp_sync_group G {
    group {
        VI_1
        VI_2
    }
    smtp_alert
}
vrrp_instance VI_1 {
    state MASTER
    interface eth0
    virtual_router_id 51
    priority 150
    authentication {
        auth_type PASS
        auth_pass quorate
    }
    virtual_ipaddress {
        192.168.2.240/24
        192.168.2.241/24 label eth0:1
    }
    notify_master "/usr/bin/true master"
}
vrrp_instance VI_2 {
    interface eth0
    virtual_router_id 52
    priority 100
    advert_int 2
    preempt_delay 3
    virtual_ipaddress {
        192.168.2.242
    }
}
vrrp_instance VI_3 {
    interface eth0
    version 3
    advert_int 0.5
    nopreempt
    virtual_router_id 53
    smtp_alert
    track_script {
        good
        bad weight 4
    }
    track_file {
        file
    }
    track_process {
        process
    }
    track_bfd {
        neighbour
    }
    virtual_ipaddress {
        192.168.2.243
    }
}
`)
	masters := func() string {
		w.eventually(25*time.Second, "three instances are MASTER", func() string {
			out := walk(mib)
			for _, instance := range []string{"1", "2", "3"} {
				if !strings.Contains(out, "K.2.3.1.4."+instance+" = INTEGER: 2\n") {
					return out
				}
			}
			return ""
		})
		return walk(mib)
	}
	told := func() (list []string) {
		for _, line := range strings.Split(string(readFile(t, traps)), "\n") {
			if _, trap, is := strings.Cut(strings.ReplaceAll(line, mib, "K"),
				"1.3.6.1.6.3.1.1.4.1.0 = OID: K."); is {
				list = append(list, trap)
			}
		}
		return list
	}
	// Three instances and a group become BACKUP, then MASTER.
	eight := func(before int) []string {
		t.Helper()
		w.eventually(25*time.Second, "eight traps", func() string {
			if list := told()[before:]; len(list) < 8 {
				return strings.Join(list, "\n")
			}
			return ""
		})
		return told()[before:]
	}
	w.keepalivedWithSNMP(conf)
	theirs := masters()
	trapsOfTheirs := eight(0)
	w.end("d1", "keepalived", syscall.SIGTERM)
	before := len(told())
	w.standalone("d1", conf)
	ours := masters()

	for _, table := range []string{"5", "9", "12", "13", "17", "18", "20", "21"} {
		if !strings.Contains(ours, "K.2."+table+".") {
			t.Errorf("nothing is tracked in table %s:\n%s", table, ours)
		}
	}
	served := 0
	has := map[string]bool{}
	masked := strings.NewReplacer("'good'", "'********'", "'master'", "'********'", `"with words"`, `"********"`)
	for line := range strings.Lines(masked.Replace(theirs)) { // keepalived shows the arguments of commands
		has[line] = true
	}
	for line := range strings.Lines(ours) {
		if served++; !has[line] && !strings.HasPrefix(line, "K.1.1.0 ") { // the version
			t.Errorf("clusterd alone says %s", line)
		}
	}
	if served < 60 {
		t.Errorf("only %d values:\n%s", served, ours)
	}
	for _, trap := range eight(before) {
		if !slices.Contains(trapsOfTheirs, trap) {
			t.Errorf("a trap that keepalived does not send: %s\nit sends %q", trap, trapsOfTheirs)
		}
	}
}

// keepalivedWithSNMP is started as Debian's unit does it for SNMP.
func (w *world) keepalivedWithSNMP(conf string) *netns.Cmd {
	w.Helper()
	path, _ := testenv.Find("keepalived")
	return w.start("d1", path, "-n", "-l", "-D", "-P", "-x", "-f", conf, "-p", filepath.Join(w.dir, "k.pid"), "-r",
		filepath.Join(w.dir, "kv.pid"))
}
