package deploy

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// move is a step of the road, or a habit of a keepalived administrator.
type move struct {
	name string
	at   []int // the stations at which it is possible; nil for all
	// lossless says that no request may be lost, and racy that keepalived's own notifications depend on timing.
	lossless, racy bool
	do             func(*walk, *walker)
}

func (m move) fits(x *walker) bool {
	return m.at == nil || slices.Contains(m.at, x.station)
}

var moves = slices.Concat(habits, stepsOverFlaws())

// habits are the moves with a valid file that is in force.
var habits = []move{
	forward.move(), back.move(), home.move(),
	{name: "upgrade", at: []int{atPackage, atCluster}, lossless: true, do: (*walk).upgrade},
	{name: "needrestart", at: []int{atPackage, atCluster}, lossless: true, do: func(w *walk, x *walker) {
		w.upgrade(x)
		w.habit(x, "needrestart -l -r a")
	}},
	{name: "distribution", racy: true, do: func(w *walk, x *walker) { w.habit(x, "bash distro.sh upgrade") }},
	{name: "purge", at: []int{atPackage, atCluster}, lossless: true, do: func(w *walk, x *walker) {
		w.must(x.name(), "bash distro.sh remove keepalived && "+isOurs+" && bash distro.sh add keepalived")
	}},
	{name: "remove", at: []int{atKeepalived}, lossless: true, do: func(w *walk, x *walker) {
		if x.installed {
			w.must(x.name(), "bash distro.sh remove quorate")
			x.installed, x.upgraded = false, false
		}
	}},
	{name: "test", lossless: true, do: func(w *walk, x *walker) {
		w.habit(x, "keepalived -t && echo nonsense >>/etc/keepalived/keepalived.conf && ! keepalived -t && "+w.write(x))
		if x.station == atCluster { // an edit and its reversal
			w.must(x.name(), "systemctl reload keepalived")
		}
	}},
	{name: "reload", do: func(w *walk, x *walker) {
		w.swapPriority(x)
		w.habit(x, w.write(x)+" && systemctl reload keepalived")
	}},
	{name: "forget", at: []int{atCluster}, do: func(w *walk, x *walker) {
		w.swapPriority(x)
		w.habit(x, w.write(x))
		w.runRemedies(x)
		w.must(x.twin(), "systemctl reload keepalived")
	}},
	{name: "refuse", at: []int{atCluster}, lossless: true, do: func(w *walk, x *walker) { // keepalived would go to FAULT
		w.must(x.name(), "sed -i s/eth0/eht0/ /etc/keepalived/keepalived.conf && ! systemctl reload keepalived && "+
			w.write(x)+" && systemctl reload keepalived")
	}},
	{name: "cold", at: []int{atCluster}, do: func(w *walk, x *walker) {
		w.habit(x, "systemctl stop keepalived && { ! test -e /var/lib/quorate/node.json || systemctl stop clusterd; }")
		w.await(w.other(x))
		w.habit(x, "systemctl start keepalived && sleep 2")
	}},
	{name: "disable", at: []int{atCluster}, racy: true, do: func(w *walk, x *walker) {
		w.must(x.name(), "systemctl disable keepalived")
		w.runRemedies(x)
		w.reboot(x)
	}},
	{name: "role", racy: true, do: func(w *walk, _ *walker) { w.role("reloaded") }},
	{name: "restarting-role", racy: true, do: func(w *walk, _ *walker) { w.role("restarted") }},
	{name: "restart", racy: true, do: func(w *walk, x *walker) {
		w.swapPriority(x)
		w.habit(x, w.write(x)+" && systemctl restart keepalived")
	}},
	{name: "maintain", do: func(w *walk, x *walker) {
		w.habit(x, "systemctl stop keepalived && ! ip -o addr | grep '192.168.2.2[45]' && systemctl stop nginx")
		w.await(w.other(x))
		w.habit(x, "sleep 3 && ! systemctl is-active nginx && systemctl start nginx keepalived && sleep 2")
	}},
	{name: "reboot", racy: true, do: func(w *walk, x *walker) {
		w.reboot(x)
		w.settle()
		w.reboot(w.other(x))
	}},
}

// upgrade installs the next version of both packages, unless the host has it.
func (w *walk) upgrade(x *walker) {
	w.must(x.name(), "bash distro.sh install next")
	x.upgraded = true
}

// swapPriority makes a host the backup if it is the owner, and the owner otherwise.
func (w *walk) swapPriority(x *walker) {
	if w.owner() == x {
		x.priority = w.other(x).priority - 1
	} else {
		x.priority = w.other(x).priority + 1
	}
}

// role changes the password and the VIPs with Ansible, on all hosts at once, and then runs the role again.
func (w *walk) role(handler string) {
	w.password, w.second = w.password+1, !w.second
	commands := map[string]string{}
	for _, x := range w.pair {
		commands[x.name()] = "bash road.sh role " + w.settings(x) + " " + handler
		commands[x.twin()] = commands[x.name()]
	}
	w.together(commands)
	w.settle()
	delete(commands, "k1")
	delete(commands, "k2")
	for host, out := range w.together(commands) {
		if strings.TrimSpace(out) != "changed=0" {
			w.fail("the second run on %s reports %s", host, out)
		}
	}
	if w.pair[0].station == atCluster && w.pair[1].station == atCluster {
		w.must("d1", fmt.Sprintf("clusterctl get --show-secrets | tee /dev/stderr | grep -c auth_pass | grep -x 1 && "+
			"clusterctl get --show-secrets | grep '^ *auth_pass secret%d'", w.password%100))
	}
}

func (w *walk) reboot(x *walker) {
	w.habit(x, "touch /run/before && systemctl --no-block exit")
	for _, host := range []string{x.name(), x.twin()} {
		for began := time.Now(); ; time.Sleep(300 * time.Millisecond) {
			if _, err := w.try(host, "! test -e /run/before && systemctl is-active keepalived nginx multi-user.target | "+
				"grep -cx active | grep -x 3"); err == nil {
				break
			} else if time.Since(began) > 3*time.Minute {
				w.fail("%s does not boot", host)
			}
		}
	}
}
