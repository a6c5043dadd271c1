package conntab

import (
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
