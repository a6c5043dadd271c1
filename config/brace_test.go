package config

import (
	"fmt"
	"strings"
	"testing"
)

// everyBlock has each kind of block once, with an entry that looks least like one.
const everyBlock = `global_defs {
    notification_email {
        root@example.com
    }
    router_id d1
}
static_ipaddress {
    10.9.0.1/24 dev eth0
}
static_routes {
    10.8.0.0/24 dev eth0
}
track_file load {
    file /run/load
}
vrrp_script chk {
    script /bin/true
}
vrrp_sync_group G {
    group {
        VI_1
        VI_2
    }
    track_script {
        chk
    }
    notify_master /bin/true
}
vrrp_instance VI_1 {
    interface eth0
    unicast_src_ip 10.0.0.1
    unicast_peer {
        10.0.0.2
        10.0.0.3
    }
    virtual_router_id 51
    priority 100
    authentication {
        auth_type PASS
        auth_pass abcd
    }
    virtual_ipaddress {
        10.0.0.100/24
        10.0.0.101/24
    }
    track_interface {
        eth1
    }
    virtual_ipaddress_excluded {
        10.0.0.102/24
    }
    virtual_routes {
        10.7.0.0/24 dev eth0
    }
    virtual_rules {
        from 10.7.0.0/24 table 5 priority 100
    }
    track_file {
        load weight 0
    }
    track_script {
        chk
    }
    nopreempt
}
vrrp_instance VI_2 {
    interface eth0
    virtual_router_id 52
    priority 100
    virtual_ipaddress { 10.0.0.103/24 }
}
virtual_server 10.0.0.100 80 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server 10.0.0.21 80 {
        weight 1
        TCP_CHECK {
            connect_timeout 3
        }
    }
    real_server 10.0.0.22 80 {
        TCP_CHECK {
            connect_timeout 3
        }
        weight 2
    }
    delay_loop 5
}
`

// One brace too few or too many is one finding, which names the block and its line, and
// nothing else is wrong with the file: each brace of a file with every block is left out,
// and each } written twice.
func TestOneBraceWrong(t *testing.T) {
	if _, ds := Parse("k", Files{"k": everyBlock}, Options{ConfigID: "d1"}); ds.HasErrors() {
		t.Fatalf("the file is not right:\n%s", ds.Text(Files{"k": everyBlock}))
	}
	type block struct {
		name string
		line int
	}
	var open []block
	for i, line := range strings.Split(everyBlock, "\n") {
		for col, c := range line {
			if c != '{' && c != '}' {
				continue
			}
			b := block{strings.Fields(line)[0], i + 1}
			if c == '{' {
				open = append(open, b)
			} else {
				b = open[len(open)-1]
				open = open[:len(open)-1]
			}
			for what, with := range map[string]string{"without": "", "twice": string(c) + "\n" + string(c)} {
				if c == '{' && with != "" {
					continue
				}
				lines := strings.Split(everyBlock, "\n")
				lines[i] = line[:col] + with + line[col+1:]
				src := Files{"k": strings.Join(lines, "\n")}
				_, ds := Parse("k", src, Options{ConfigID: "d1"})
				name := fmt.Sprintf("%s %c of %s (line %d)", what, c, b.name, i+1)
				if n := ds.Count(Error); n != 1 {
					t.Errorf("%s: %d errors:\n%s", name, n, ds.Text(src))
					continue
				}
				for _, d := range ds {
					if d.Severity != Error {
						continue
					}
					if what == "without" && (d.Code != "missing-brace" || int(d.Line) != b.line ||
						!strings.Contains(d.Message, b.name)) || what == "twice" && d.Code != "unexpected-brace" {
						t.Errorf("%s: want the block and its line:\n%s", name, ds.Text(src))
					}
				}
			}
		}
	}
}

// Where a brace is not the mistake, the statement is: a setting among addresses, a list without the
// line that opens it.
func TestMisplacedLines(t *testing.T) {
	for name, c := range map[string]struct{ old, now, want string }{
		"a setting among addresses": {"        10.0.0.101/24\n", "        priority 100\n",
			"k:44:9: error: priority is a setting of vrrp_instance and does not belong inside the virtual_ipaddress block"},
		"no line that opens a list": {"    virtual_ipaddress {\n        10.0.0.100", "        10.0.0.100",
			"k:42:9: error: 10.0.0.100/24 belongs in a block whose opening line is missing"},
	} {
		src := Files{"k": strings.Replace(everyBlock, c.old, c.now, 1)}
		_, ds := Parse("k", src, Options{ConfigID: "d1"})
		if text := ds.Text(src); !strings.Contains(text, c.want) || strings.Contains(text, "has no matching {") ||
			strings.Contains(text, "delete") {
			t.Errorf("%s: want %q:\n%s", name, c.want, text)
		}
	}
}
