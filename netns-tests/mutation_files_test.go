package netnstests

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// validFiles are what the mutations start from. DIR/notify logs its arguments, and DIR/check fails once DIR/broken
// exists. The director is 192.168.2.210, and its peer 192.168.2.211.
var validFiles = []string{`global_defs {
    router_id lb1
    notification_email {
        root@example.com
    }
    script_user root
}
vrrp_script web {
    script "DIR/check nginx"
    interval 1
    weight -60
}
vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority 150
    advert_int 1
    authentication {
        auth_type PASS
        auth_pass "secret"
    }
    track_script {
        web
    }
    virtual_ipaddress {
        192.168.2.240/24
        192.168.2.241/24 dev eth0 label eth0:1
    }
    notify_master "DIR/notify master"
    notify_backup "DIR/notify backup"
    notify_fault "DIR/notify fault"
    notify_stop "DIR/notify stop"
}`, `vrrp_script web {
    script "DIR/check haproxy"
    fall 1
}
vrrp_sync_group G {
    group {
        OUTER
        INNER
    }
    track_script {
        web
    }
    notify_master "DIR/notify group-master"
    notify "DIR/notify group"
}
vrrp_instance OUTER {
    interface eth0
    virtual_router_id 61
    priority 120
    nopreempt
    unicast_src_ip 192.168.2.210
    unicast_peer {
        192.168.2.211
    }
    virtual_ipaddress {
        192.168.2.240/24
    }
    notify DIR/notify
}
vrrp_instance INNER {
    interface eth0
    version 3
    virtual_router_id 62
    priority 110
    advert_int 0.5
    virtual_ipaddress {
        192.168.2.242
    }
    virtual_ipaddress_excluded {
        192.168.2.243/24
    }
    virtual_routes {
        198.51.100.0/24 via 192.168.2.211 dev eth0
    }
}`, `global_defs {
    vrrp_strict
    vrrp_version 3
}
track_file maintenance {
    file "DIR/weight"
    weight -1
}
virtual_server 192.168.2.240 80 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server 192.168.2.211 80 {
        TCP_CHECK {
            connect_timeout 3
        }
    }
}
vrrp_instance LVS {
    state MASTER
    interface eth0
    virtual_router_id 71
    priority 200
    advert_int 0.5
    unicast_peer {
        192.168.2.211
    }
    track_file {
        maintenance
    }
    track_interface {
        lo weight 5
    }
    notify "DIR/notify any"
    virtual_ipaddress {
        192.168.2.240/24
    }
}`}

// An editor makes one mistake in the lines of a file.
type editor struct {
	*rand.Rand
	lines []string
}

// pick returns the index of a line that matches a pattern, or of any line if none does.
func (e *editor) pick(pattern string) int {
	var found []int
	for k, line := range e.lines {
		if regexp.MustCompile(pattern).MatchString(line) {
			found = append(found, k)
		}
	}
	if len(found) == 0 {
		return e.IntN(len(e.lines))
	}
	return found[e.IntN(len(found))]
}

// block returns the bounds of a block whose first line matches a pattern.
func (e *editor) block(pattern string) (from, to int) {
	from = e.pick(pattern + `.*\{$`)
	for depth, k := 0, from; ; k++ {
		depth += strings.Count(e.lines[k], "{") - strings.Count(e.lines[k], "}")
		if depth <= 0 || k == len(e.lines)-1 {
			return from, k + 1
		}
	}
}

// cut removes lines and returns them.
func (e *editor) cut(from, to int) []string {
	lines := slices.Clone(e.lines[from:to])
	e.lines = slices.Delete(e.lines, from, to)
	return lines
}

func (e *editor) paste(at int, lines ...string) { e.lines = slices.Insert(e.lines, at, lines...) }

func (e *editor) anywhere() int { return e.IntN(len(e.lines) + 1) }

// change replaces one match of a pattern.
func (e *editor) change(pattern, with string) {
	k := e.pick(pattern)
	if all := regexp.MustCompile(pattern).FindAllStringIndex(e.lines[k], -1); all != nil {
		at := all[e.IntN(len(all))]
		e.lines[k] = e.lines[k][:at[0]] + strings.ReplaceAll(with, "&", e.lines[k][at[0]:at[1]]) + e.lines[k][at[1]:]
	}
}

// otherValues changes what a person changes after copying a block or line.
var otherValues = strings.NewReplacer("2.24", "2.23", "priority 1", "priority ", "secret", "other", "/notify ",
	"/notify second-", "router_id 5", "router_id 8", "router_id 6", "router_id 9", "BACKUP", "MASTER", "-60", "-30",
	"version 3", "version 2", "advert_int 1", "advert_int 1.5")

func (e *editor) repeat(from, to int) {
	again := slices.Clone(e.lines[from:to])
	if e.IntN(3) > 0 {
		again = strings.Split(otherValues.Replace(strings.Join(again, "\n")), "\n")
	}
	e.paste(to, again...)
}

const setting = `^[^{}]+$`

var mistakes = []struct {
	name string
	make func(*editor)
}{
	{"lost }", func(e *editor) { e.change(`\}`, "") }},
	{"lost quote", func(e *editor) { e.change(`"`, "") }},
	{"repeated block", func(e *editor) { e.repeat(e.block("")) }},
	{"empty list", func(e *editor) {
		from, to := e.block(`^ +(virtual_|track_|unicast_|group|auth|notif)`)
		e.cut(from+1, max(from+1, to-1))
	}},
	{"misplaced line", func(e *editor) { k := e.pick(setting); line := e.cut(k, k+1); e.paste(e.anywhere(), line...) }},
	{"lost {", func(e *editor) { e.change(`\{`, "") }},
	{"extra }", func(e *editor) { e.paste(e.anywhere(), "}") }},
	{"extra quote", func(e *editor) { e.change(`\S+`, []string{`"&`, `&"`}[e.IntN(2)]) }},
	{"repeated line", func(e *editor) { k := e.pick(setting); e.repeat(k, k+1) }},
	{"misplaced block", func(e *editor) { lines := e.cut(e.block("")); e.paste(e.anywhere(), lines...) }},
	{"line commented out", func(e *editor) { e.change(`^`, "#") }},
	{"lost line end", func(e *editor) { k := e.IntN(len(e.lines) - 1); e.lines[k] += e.cut(k+1, k+2)[0] }},
	{"lost word", func(e *editor) { e.change(` [^ {}]+`, "") }},
	{"punctuation", func(e *editor) { e.change(`[^ {}]+`, []string{"&;", "&,", "& =", "&s"}[e.IntN(4)]) }},
}

// mutate returns a valid file with one mistake, or with two from the second pass over all kinds and files.
func mutate(seed uint64) (text, description string) {
	kinds, files := uint64(len(mistakes)), uint64(len(validFiles))
	e := &editor{rand.New(rand.NewPCG(seed, 0)), strings.Split(validFiles[seed%files], "\n")}
	first := mistakes[seed%kinds]
	first.make(e)
	description = first.name
	if seed >= kinds*files && e.IntN(3) == 0 {
		second := mistakes[e.IntN(len(mistakes))]
		second.make(e)
		description = fmt.Sprintf("%s and %s", first.name, second.name)
	}
	return strings.Join(e.lines, "\n") + "\n", description
}
