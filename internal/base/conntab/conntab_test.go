package conntab

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestMaxBuckets(t *testing.T) {
	for name, c := range map[string]struct {
		size, lfactor, bits string
		want                int
	}{
		"fixed":                   {"4096", "", "12", 4096},
		"fixed, without sysfs":    {"262144", "", "", 262144},
		"resizing":                {"256", "-4", "20", 1 << 20},
		"resizing, at its limit":  {"4096", "-4", "12", 4096},
		"resizing, without sysfs": {"256", "-4", "", 0},
		"no IPVS":                 {},
	} {
		root := fstest.MapFS{}
		add := func(path, value, text string) {
			if value != "" {
				root[path] = &fstest.MapFile{Data: []byte(text + "\n")}
			}
		}
		add("proc/thread-self/net/ip_vs", c.size, "IP Virtual Server version 1.2.1 (size="+c.size+")\nProt LocalAddress:Port")
		add("proc/sys/net/ipv4/vs/conn_lfactor", c.lfactor, c.lfactor)
		add("sys/module/ip_vs/parameters/conn_tab_bits", c.bits, c.bits)
		if got := MaxBuckets(root); got != c.want {
			t.Errorf("%s: %d buckets, want %d", name, got, c.want)
		}
	}
}

func TestNextBuckets(t *testing.T) {
	const packaged = "usr/lib/modprobe.d/00-quorate.conf"
	shipped, err := os.ReadFile("../../../deploy/quorate.modprobe")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		path, text string
		want       int
	}{
		"as packaged":           {want: 1 << PackagedBits},
		"another module":        {"etc/modprobe.d/x.conf", "options ip_vs_sh conn_tab_bits=9\n# options ip_vs conn_tab_bits=9", 1 << PackagedBits},
		"the administrator's":   {"etc/modprobe.d/ip_vs.conf", "options ip-vs  conn_tab_bits=16", 1 << 16},
		"the advice":            {"etc/modprobe.d/quorate.conf", strings.TrimPrefix(Advice(5e6), "echo "), 1 << 20},
		"hidden":                {"etc/modprobe.d/00-quorate.conf", "\n", 0},
		"the kernel's argument": {"proc/cmdline", "ro ip_vs.conn_tab_bits=12 quiet", 4096},
		"little memory":         {"proc/meminfo", "MemTotal:  500000 kB", 0},
		"built in":              {"sys/module/ip_vs/initstate", "", 0},
	} {
		root := fstest.MapFS{packaged: {Data: shipped}, "sys/module/ip_vs/initstate": {},
			"proc/meminfo": {Data: []byte("MemTotal:  8000000 kB\n")}}
		if root[c.path] = (&fstest.MapFile{Data: []byte(c.text)}); c.text == "" {
			delete(root, c.path)
		}
		if got := NextBuckets(root); got != c.want {
			t.Errorf("%s: %d buckets, want %d", name, got, c.want)
		}
	}
}
