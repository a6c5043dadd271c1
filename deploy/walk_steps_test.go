package deploy

import (
	"fmt"
	"slices"
)

// step leads from one station of the road to another.
type step struct {
	name string
	from []int
	// command returns what an administrator types on the host, and to returns where that leads.
	command func(*walk, *walker) string
	to      func(from int) int
}

var (
	forward = step{"forward", []int{atKeepalived, atPackage}, (*walk).forwardCommand, func(from int) int { return from + 1 }}
	back    = step{"back", []int{atPackage, atCluster}, (*walk).backCommand, func(from int) int { return from - 1 }}
	home    = step{"home", []int{atPackage, atCluster}, func(*walk, *walker) string { return "bash distro.sh home" },
		func(int) int { return atKeepalived }}
)

func (w *walk) forwardCommand(x *walker) string {
	switch convert := fmt.Sprintf(" --convert --address 192.168.2.%d", 209+x.n); {
	case x.station == atKeepalived && x.upgraded:
		return "bash distro.sh install next"
	case x.station == atKeepalived:
		return "bash distro.sh install this"
	case w.other(x).station == atCluster:
		w.must(w.other(x).name(), "clusterctl token create")
		return "clusterctl join" + convert
	default:
		return "clusterctl init" + convert
	}
}

func (w *walk) backCommand(x *walker) string {
	if x.station == atCluster {
		return "clusterctl leave"
	}
	return "bash distro.sh remove quorate-keepalived"
}

// take tries a step, and returns its output. A step that fails must leave the service's process as it was. The
// caller checks the rest.
func (w *walk) take(s step, x *walker) (out string, err error) {
	const mainPID = "systemctl show --value -p MainPID keepalived"
	before, command := w.must(x.name(), mainPID), s.command(w, x)
	out, err = w.try(x.name(), command)
	w.Logf("%s# %s: %v\n%s", x.name(), command, err, out)
	if err == nil {
		x.station = s.to(x.station)
	} else if after := w.must(x.name(), mainPID); after != before {
		w.fail("the failed step has replaced process %s with %s", before, after)
	}
	_, missing := w.try(x.name(), "bash distro.sh has quorate")
	x.installed = missing == nil
	x.upgraded = x.upgraded && x.installed
	if _, missing = w.try(x.name(), "bash distro.sh has quorate-keepalived"); (missing == nil) == (x.station == atKeepalived) {
		w.fail("at station %d, the test for the package quorate-keepalived gives: %v", x.station, missing)
	}
	return out, err
}

func (s step) move() move {
	return move{name: s.name, at: s.from, lossless: true, do: func(w *walk, x *walker) {
		if _, err := w.take(s, x); err != nil {
			w.fail("%s fails: %v", s.name, err)
		}
	}}
}

// flaw is an imperfection of keepalived.conf.
type flaw struct {
	name, sed string
	// tolerated says that keepalived has been reloaded with it, and works as before. Any other flaw is an edit that is
	// not in force, and that a step must not apply.
	tolerated bool
}

var flaws = []flaw{
	{name: "vrid", sed: `s/virtual_router_id .*/virtual_router_id 99/`},
	{name: "password", sed: `s/auth_pass .*/auth_pass other/`},
	{name: "vip", sed: `s|virtual_ipaddress {|&\n192.168.2.249/24|`},
	{name: "brace", sed: `/track_script/,/}/{/}/d}`},
	{name: "quote", sed: `s/script_user root/&\nrouter_id "lb/`, tolerated: true},
	{name: "typo", sed: `s/advert_int 1/&\ngarp_mastr_delay 5/`, tolerated: true},
}

// stepsOverFlaws returns a move for each step and flaw. The step may be refused. Either way, clients and
// notify scripts notice nothing.
func stepsOverFlaws() (all []move) {
	for _, s := range []step{forward, back, home} {
		for _, f := range flaws {
			from := s.from
			if f.tolerated { // a member's reload may refuse it
				from = slices.DeleteFunc(slices.Clone(from), func(station int) bool { return station == atCluster })
			}
			all = append(all, move{name: s.name + "-over-" + f.name, at: from, lossless: true,
				do: func(w *walk, x *walker) { w.takeOverFlaw(s, f, x) }})
		}
	}
	return all
}

func (w *walk) takeOverFlaw(s step, f flaw, x *walker) {
	edit := "sed -i '" + f.sed + "' /etc/keepalived/keepalived.conf"
	if f.tolerated {
		edit += " && systemctl reload keepalived && sleep 1"
	}
	w.must(x.name(), edit)
	_, err := w.take(s, x)
	if f.tolerated && err != nil && x.station == atKeepalived {
		w.fail("the package refuses a file that keepalived runs")
	}
	w.must(x.name(), "sleep 4") // a backup that rejects the owner's adverts takes over by then
	w.must(w.other(w.owner()).name(), "! ip -o addr | grep '192.168.2.24'")
	w.must(x.name(), "! ip -o addr | grep 192.168.2.249 && "+w.write(x)+" && systemctl reload keepalived")
}
