package netnstests

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/vrrp/capture"
)

// keepalived24Env names the program of keepalived 2.4, which no Debian suite has yet.
const keepalived24Env = "QUORATE_TEST_KEEPALIVED24"

// settingEdit gives two ways to write a setting of an instance. A refusal must name the setting. In the
// lines, # is the instance's number, and SELF and OTHER are the two hosts' addresses, and HOST and PEER their
// numbers.
type settingEdit struct{ setting, a, b string }

func password(kind, secret string) string {
	return "authentication {;auth_type " + kind + ";auth_pass " + secret + ";}"
}

const (
	toPeer = "unicast_peer {;OTHER;};"
	ownVIP = "virtual_ipaddress {;10.7.#.1/24;"
)

var settingEdits = []settingEdit{
	{"vrrp_instance", "", "absent"},
	{"virtual_router_id", "", "virtual_router_id VRID2"},
	{"interface", "", "interface spare"},
	{"version", "", "version 3"},
	{"advert_int", "", "advert_int 2"},
	{"advert_int", "version 3;advert_int 0.5", "version 3;advert_int 0.7"},
	{"priority", "", "priority 145"},
	{"priority", "", "priority ADDRESS_OWNER"},
	{"nopreempt", "", "nopreempt"},
	{"preempt_delay", "", "preempt_delay 1"},
	{"down_timer_adverts", "", "down_timer_adverts 5"},
	{"virtual_ipaddress", "", ownVIP + "10.7.#.2/24;}"},
	{"virtual_ipaddress", "", "virtual_ipaddress {;10.7.#.1/32;}"},
	{"virtual_ipaddress", "virtual_ipaddress {;fd07::#:1/112;}", "virtual_ipaddress {;fd07::#:2/112;}"},
	{"virtual_ipaddress_excluded", "", "virtual_ipaddress_excluded {;10.7.#.3/32;}"},
	{"auth_type", "", password("PASS", "sesame1")},
	{"auth_type", password("PASS", "sesame1"), password("AH", "sesame1")},
	{"auth_pass", password("PASS", "sesame1"), password("PASS", "sesame2")},
	{"auth_pass", password("AH", "sesame1"), password("AH", "sesame2")},
	{"unicast_peer", "", toPeer},
	{"unicast_peer", toPeer, "unicast_peer {;OTHER;192.168.2.99;}"},
	{"unicast_peer", toPeer + "check_unicast_src", "unicast_peer {;OTHER min_ttl 9;};check_unicast_src"},
	{"check_unicast_src", toPeer, toPeer + "check_unicast_src"},
	{"unicast_ttl", toPeer, toPeer + "unicast_ttl 64"},
	{"source address", toPeer + "unicast_src_ip SELF",
		"unicast_peer {;192.168.2.1PEER;};unicast_src_ip 192.168.2.1HOST"},
	{"old_unicast_checksum", toPeer + "version 3", toPeer + "version 3;old_unicast_checksum"},
	{"multicast group", "", "mcast_dst_ip 224.0.0.99"},
	{"use_vmac", "", "use_vmac"},
	{"vmac_xmit_base", "use_vmac", "use_vmac;vmac_xmit_base"},
}

func hmacBlock(lines string) string {
	return strings.NewReplacer("K1", "sesame"+strings.Repeat("1", 30), "K2", "sesame"+strings.Repeat("2", 30)).
		Replace("auth_hmac {;" + lines + ";}")
}

// newerEdits need keepalived 2.4, whose dump also hides passwords.
var newerEdits = []settingEdit{
	{"auth_hmac", "", hmacBlock("key 1 K1;active_key 1")},
	{"auth_hmac key", hmacBlock("key 1 K1;active_key 1"), hmacBlock("key 1 K2;active_key 1")},
	{"auth_hmac", hmacBlock("key 1 K1;active_key 1"), hmacBlock("key 1 K1;key 2 K2;active_key 1")},
	{"auth_hmac", hmacBlock("key 1 K1;key 2 K2;active_key 1"), hmacBlock("key 1 K1;key 2 K2;active_key 2")},
	{"auth_hmac", hmacBlock("key 1 K1;active_key 1"), hmacBlock("key 1 K1;active_key 1;mode receive-only")},
	{"auth_hmac", hmacBlock("key 1 K1;active_key 1"), hmacBlock("key 1 K1;active_key 1;anti_replay monotonic")},
	{"auth_pass", password("PASS", "sesame1"), password("PASS", "sesame2")},
	{"v3_checksum_as_v2", "version 3", "version 3;v3_checksum_as_v2"},
}

// editedInstance is an instance that both keepaliveds run one way, and that d1's new daemon gets the other
// way.
type editedInstance struct {
	name, setting, runs, edited string
	number                      int
	state                       string // on d1
}

// editedInstances has each edit in both directions, on the owner and on the backup. Secrets are also edited
// in FAULT, in which neither daemon sends or accepts an advert.
func editedInstances(edits []settingEdit) (list []editedInstance) {
	for _, e := range edits {
		states := []string{"MASTER", "BACKUP"}
		if strings.Contains(e.b, "ADDRESS_OWNER") {
			states = states[:1]
		} else if e.setting == "auth_pass" || e.setting == "auth_hmac key" || e.setting == "vrrp_instance" {
			states = append(states, "FAULT")
		}
		for _, state := range states {
			for _, way := range [][2]string{{e.a, e.b}, {e.b, e.a}} {
				if n := len(list) + 1; way[0] != "interface spare" { // it leads to no peer
					list = append(list, editedInstance{fmt.Sprintf("V%03d", n), e.setting, way[0], way[1], n, state})
				}
			}
		}
	}
	return list
}

func (i editedInstance) text(host, lines string) string {
	if lines == "absent" {
		return ""
	}
	self, other, priority, top := addresses["d2"], addresses["d1"], "140", "140"
	if host == "d1" {
		self, other, top = other, self, "255"
		if priority = "150"; i.state != "MASTER" {
			priority = "100"
		}
		if i.state == "BACKUP" {
			lines = strings.Replace(lines, "priority 145", "priority 105", 1)
		}
	} else {
		lines = strings.Replace(lines, "priority 145", "", 1)
	}
	if host == "d1" && i.state == "FAULT" {
		lines += ";track_interface {;dead;}"
	}
	for _, usual := range []string{"interface eth0", "virtual_router_id #", "priority " + priority, ownVIP + "}"} {
		if keyword, _, _ := strings.Cut(usual, " "); !strings.Contains(";"+lines, ";"+keyword+" ") {
			lines = usual + ";" + lines
		}
	}
	return strings.NewReplacer(";", "\n", "#", fmt.Sprint(i.number), "VRID2", fmt.Sprint(i.number+128), "SELF", self,
		"OTHER", other, "HOST", host[1:], "PEER", map[string]string{"d1": "2", "d2": "1"}[host], "ADDRESS_OWNER", top).
		Replace("vrrp_instance " + i.name + " {;" + lines + ";notify NOTIFY;};")
}

// comparison is a pair of keepaliveds with many instances, of which some are still edited on d1.
type comparison struct {
	*road
	all    []editedInstance
	edited map[string]bool
}

// newComparison starts the keepaliveds. Each host first runs the commands of setup, in which HOST is its number.
func newComparison(t *testing.T, program []string, edits []settingEdit, setup ...string) *comparison {
	c := &comparison{road: newRoad(t, []string{"d1", "d2"}), all: editedInstances(edits), edited: map[string]bool{}}
	for _, h := range []string{"d1", "d2"} {
		c.shellOn(h, "ip link add spare type veth peer name other; ip link set other up; ip link set spare up; "+
			"ip address add 10.8.0.1/24 dev spare; ip link add dead type veth peer name other2; "+
			"ip address add 192.168.2.1"+h[1:]+"/24 dev eth0; sysctl -qw net.ipv4.igmp_max_memberships=200")
		for _, command := range setup {
			c.shellOn(h, strings.ReplaceAll(command, "HOST", h[1:]))
		}
		c.write(h+".conf", c.text(h))
		c.startKeepalived(h, program...)
	}
	runs := len(slices.DeleteFunc(slices.Clone(c.all), func(i editedInstance) bool { return i.runs == "absent" }))
	last, since := "", time.Now()
	c.eventually(10*time.Second, "the elections end", func() string {
		if now := string(readFile(c, c.calls)); now != last {
			last, since = now, time.Now()
		}
		if n := strings.Count(last, "MASTER"); n < runs || time.Since(since) < 2500*time.Millisecond {
			return fmt.Sprintf("%d of %d instances have an owner", n, runs)
		}
		return ""
	})
	return c
}

func (c *comparison) text(host string) string {
	text := "global_defs {\n script_user root\n vrrp_garp_master_repeat 1\n}\n"
	for _, i := range c.all {
		if c.edited[i.name] && host == "d1" {
			text += i.text(host, i.edited)
		} else {
			text += i.text(host, i.runs)
		}
	}
	return strings.ReplaceAll(text, "NOTIFY", filepath.Join(c.dir, "notify.sh"))
}

// adverts returns the kinds of adverts that cross the switch while f runs, without their counters and
// signatures.
func (c *comparison) adverts(f func()) map[string]bool {
	path := filepath.Join(c.TempDir(), "adverts.pcapng")
	stop, err := c.lab.CaptureFile(path)
	c.check(err)
	f()
	c.check(stop())
	file, err := os.Open(path)
	c.check(err)
	defer func() { _ = file.Close() }()
	frames, err := capture.NewReader(file)
	c.check(err)
	kinds := map[string]bool{}
	for frame, err := range frames.Frames() {
		c.check(err)
		b := frame.Data
		var header, message []byte
		switch ipv4 := len(b) > 42 && b[12] == 8 && b[13] == 0; {
		case ipv4 && b[23] == 112:
			header, message = slices.Concat(b[22:24], b[26:34]), b[34:]
		case ipv4 && b[23] == 51:
			header, message = slices.Concat(b[22:24], b[26:34]), b[58:]
		case len(b) > 62 && b[12] == 0x86 && b[20] == 112:
			header, message = b[20:54], b[54:]
		default:
			continue
		}
		size := len(message)
		if size >= 8+4+28 && b[12] == 8 { // it has an auth_hmac trailer, which begins with the key's number
			message = message[:size-26]
		}
		kinds[fmt.Sprintf("VRID %d: from %x, %x, %d bytes: %x", message[1], b[6:12], header, size, message)] = true
	}
	return kinds
}

func (c *comparison) vips() string {
	var list []string
	for _, h := range []string{"d1", "d2"} {
		for line := range strings.Lines(c.shellOn(h, "ip -o address")) {
			if f := strings.Fields(line); strings.HasPrefix(f[3], "10.7.") || strings.HasPrefix(f[3], "fd07:") {
				list = append(list, h+" "+f[1]+" "+f[3]+"\n")
			}
		}
	}
	slices.Sort(list)
	return strings.Join(list, "")
}

// unnoticed runs f, during which the peer must get only the adverts that it got before. No VIP may come or
// go, and no notify script may run.
func (c *comparison) unnoticed(f func(sameVIPs func())) {
	c.Helper()
	known := c.adverts(func() { time.Sleep(2200 * time.Millisecond) })
	vips, calls, logged := c.vips(), string(readFile(c, c.calls)), len(c.logOf("d2"))
	sameVIPs := func() {
		c.Helper()
		if now := c.vips(); now != vips {
			was, is := strings.SplitAfter(vips, "\n"), strings.SplitAfter(now, "\n")
			c.Fatalf("VIPs have changed: %q", slices.DeleteFunc(slices.Concat(was, is),
				func(l string) bool { return slices.Contains(was, l) && slices.Contains(is, l) }))
		}
	}
	for kind := range c.adverts(func() { f(sameVIPs) }) {
		if !known[kind] {
			c.Errorf("a new kind of advert: %s", kind)
		}
	}
	sameVIPs()
	if now := string(readFile(c, c.calls)); now != calls {
		c.Errorf("notified: %q", strings.TrimPrefix(now, calls))
	}
	for line := range strings.Lines(c.logOf("d2")[logged:]) {
		if strings.Contains(line, "HMAC") || strings.Contains(line, "Entering") {
			c.Errorf("the peer has logged: %s", line)
		}
	}
}

// untilAccepted edits all instances and repeats a step. After each refusal it undoes the edits that were
// named, so the step may succeed only when none is left. first is true in the round that has all edits.
func (c *comparison) untilAccepted(sameVIPs func(), step func(first bool) result) {
	c.Helper()
	for first := true; ; first = false {
		began := time.Now()
		got := step(first)
		sameVIPs()
		said := strings.Join(strings.Fields(got.out+got.err), " ")
		if got.code == 0 && len(c.edited) == 0 {
			return
		}
		before := len(c.edited)
		for _, i := range c.all {
			if strings.Contains(said, i.name+": "+i.setting+" ") {
				delete(c.edited, i.name)
			}
		}
		if got.code != 7 || len(c.edited) == before || strings.Contains(said, "sesame") {
			c.Fatalf("with edits of %v: %v", slices.Sorted(maps.Keys(c.edited)), got)
		}
		if took := time.Since(began); took > 35*time.Second {
			c.Fatalf("the refusal came after %v: %v", took, got)
		}
	}
}

// A take-over refuses each setting that the peers would notice, whichever daemon has it and in whichever
// state. Until the files agree, the pair does not notice the new daemon.
func TestTakeOverCompares(t *testing.T) {
	t.Parallel()
	type version struct {
		program []string
		edits   []settingEdit
	}
	versions := map[string]version{"bookworm": {nil, settingEdits}}
	if testenv.Soak() { // bullseye's keepalived crashes when it starts with these files
		versions["trixie"] = version{debianKeepalived(t, "trixie"), settingEdits}
	}
	if path := os.Getenv(keepalived24Env); path != "" {
		versions["2.4"] = version{[]string{path}, settingEdits}
		versions["2.4 HMAC"] = version{[]string{path}, newerEdits}
	}
	for name, v := range versions {
		for way, run := range map[string]func(*comparison, func()){"package": comparePackage, "push": comparePush,
			"convert": compareConvert} {
			t.Run(name+"/"+way, func(t *testing.T) {
				t.Parallel()
				edits := v.edits
				if way != "package" && name == "bookworm" && !testenv.Soak() {
					edits = slices.DeleteFunc(slices.Clone(edits), func(e settingEdit) bool {
						return !slices.Contains([]string{"virtual_router_id", "auth_pass", "virtual_ipaddress_excluded",
							"use_vmac"}, e.setting)
					})
				}
				c := newComparison(t, v.program, edits)
				c.unnoticed(func(sameVIPs func()) {
					run(c, sameVIPs)
					time.Sleep(4 * time.Second) // longer than a master-down interval
				})
			})
		}
	}
}

func (c *comparison) editAll() {
	for _, i := range c.all {
		c.edited[i.name] = true
	}
}

// comparePackage starts clusterd under the name keepalived with the edited file, as the package does.
func comparePackage(c *comparison, sameVIPs func()) {
	c.editAll()
	pidFile := c.file("d1") + ".pid"
	c.untilAccepted(sameVIPs, func(first bool) result {
		c.write("d1.conf", c.text("d1"))
		c.startKeepalived("d1", c.keepalivedProgram(true), "--take-over", "-p", pidFile)
		c.eventually(20*time.Second, "the new daemon runs", func() string {
			return lacks(c.tryCtl("d1", "status", "--daemon", pidFile, "-o", "json").out, `"V0`)
		})
		if first {
			time.Sleep(5 * time.Second)
			sameVIPs()
		}
		return c.tryCtl("d1", "take-over", "--daemon", pidFile, "--timeout", "40s")
	})
}

// comparePush pushes the edits to a member that has already joined keepalived with the right file.
func comparePush(c *comparison, sameVIPs func()) {
	c.form("d1")
	push := func() { c.ctl("d1", "push", "--watch", "0", "--force-vrid", c.write("pushed.conf", c.text("d1"))) }
	push()
	time.Sleep(2500 * time.Millisecond)
	c.editAll()
	for _, i := range c.all {
		// With nothing in common with keepalived, these are new instances, which a push is meant to start.
		if i.runs == "absent" {
			delete(c.edited, i.name)
		}
	}
	c.untilAccepted(sameVIPs, func(first bool) result {
		if push(); first {
			time.Sleep(5 * time.Second)
			sameVIPs()
		}
		return c.tryCtl("d1", "take-over", "--timeout", "40s")
	})
}

func compareConvert(c *comparison, sameVIPs func()) {
	c.editAll()
	c.untilAccepted(sameVIPs, func(bool) result {
		c.write("d1.conf", c.text("d1"))
		got := c.tryConvert("d1", "")
		if got.code != 0 && !strings.Contains(got.err, "nothing was changed") {
			c.Fatalf("refused too late: %v", got)
		}
		return got
	})
}

// An owner whose unicast peer is dead sends no advert that could be compared. A refusal must still leave its
// VIP, and the right file must still be accepted.
func TestTakeOverWithDeadPeer(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1"}, "interface eth0", "interface eth0\n unicast_peer {\n 192.168.2.99\n }")
	r.elect(nil, "d1")
	pidFile := r.file("d1") + ".pid"
	takeOver := func() result {
		r.startKeepalived("d1", r.keepalivedProgram(true), "--take-over", "-p", pidFile)
		r.eventually(10*time.Second, "the new daemon joins", func() string {
			return lacks(r.tryCtl("d1", "status", "--daemon", pidFile, "-o", "json").out, `"MASTER"`)
		})
		return r.tryCtl("d1", "take-over", "--daemon", pidFile)
	}
	r.undisturbed("d1", func() {
		r.edit("d1", "auth_pass first", "auth_pass second")
		r.expect(takeOver(), 7, "WEB: auth_pass differs", "undo the edit")
		r.edit("d1", "auth_pass second", "auth_pass first")
		r.expect(takeOver(), 0, "has taken over")
		r.steady(2*time.Second, "d1", vip, "d1")
	})
}

// --convert expands ${_ENV} as the running daemon has, and says how to replace a systemd credential.
func TestConvertWithEnvironment(t *testing.T) {
	t.Parallel()
	const credential = "${_ENV CREDENTIALS_DIRECTORY}/vrrp_hmac"
	programs := map[string]string{"package": ""}
	if path := os.Getenv(keepalived24Env); path != "" {
		programs["2.4"] = path
	}
	for name, program := range programs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRoad(t, []string{"d1"}, "PRIORITY", "${_ENV RANK}", "authentication", "auth_hmac",
				"auth_type PASS", "active_key 1", "auth_pass first", "key 1 file:"+credential)
			if program == "" {
				program = r.keepalivedProgram(true)
			}
			dir := filepath.Join(r.dir, "credentials")
			r.check(os.Mkdir(dir, 0o700))
			r.check(os.WriteFile(filepath.Join(dir, "vrrp_hmac"), []byte("hex:"+strings.Repeat("5a", 32)), 0o400))
			// Under the name keepalived, clusterd looks for the member in the default state directory.
			private := "mount -t tmpfs lib /var/lib; ln -s " + r.stateDir("d1") + ` /var/lib/quorate; exec "$@"`
			r.elect([]string{"RANK=177", "CREDENTIALS_DIRECTORY=" + dir, "unshare", "--mount", "sh", "-ec",
				private, "sh", program, "-p", r.file("d1") + ".pid"}, "d1")
			r.undisturbed("d1", func() {
				refused := r.tryConvert("d1", "")
				r.expect(refused, 7, "d1.conf:11", "is a systemd credential", "write file:"+r.dir+"/vrrp_hmac.key")
				_, remedy, _ := strings.Cut(strings.Join(strings.Fields(refused.err), " "), "run: ")
				r.shellOn("d1", remedy)
				r.edit("d1", credential, r.dir+"/vrrp_hmac.key")
				r.convert("d1", "")
				r.shared("priority 177")
			})
		})
	}
}
