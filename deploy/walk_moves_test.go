package deploy

import (
	"fmt"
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
	for _, station := range m.at {
		if station == x.station {
			return true
		}
	}
	return m.at == nil
}

const installKeepalived = "apt-get install -y ./keepalived.deb"

var moves = []move{
	{name: "forward", at: []int{atKeepalived, atPackage}, lossless: true, do: (*walk).forward},
	{name: "back", at: []int{atPackage, atCluster}, lossless: true, do: func(w *walk, x *walker) {
		w.must(x.name(), map[int]string{atPackage: installKeepalived, atCluster: "clusterctl leave"}[x.station])
		x.station--
	}},
	{name: "home", at: []int{atCluster}, lossless: true, do: func(w *walk, x *walker) {
		w.must(x.name(), installKeepalived+" && ! test -e /var/lib/quorate/node.json")
		x.station = atKeepalived
	}},
	{name: "upgrade", at: []int{atPackage, atCluster}, lossless: true, do: func(w *walk, x *walker) {
		w.must(x.name(), "dpkg -i next.deb")
	}},
	{name: "remove", lossless: true, do: func(w *walk, x *walker) {
		if x.station != atKeepalived {
			w.must(x.name(), "! apt-get remove -y quorate >/tmp/out 2>&1 && grep 'without any keepalived' /tmp/out")
		} else if x.installed {
			w.must(x.name(), "apt-get purge -y quorate")
			x.installed = false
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
	{name: "role", racy: true, do: (*walk).role},
	{name: "restart", racy: true, do: func(w *walk, x *walker) {
		w.swapPriority(x)
		w.habit(x, w.write(x)+" && systemctl restart keepalived")
	}},
	{name: "maintain", do: func(w *walk, x *walker) {
		w.habit(x, "systemctl stop keepalived && ! ip -o addr | grep '192.168.2.2[45]' && systemctl stop nginx")
		w.await(w.other(x))
		w.habit(x, "sleep 3 && ! systemctl is-active nginx && systemctl start nginx keepalived && sleep 2")
	}},
	{name: "break", do: func(w *walk, x *walker) {
		w.habit(x, "systemctl mask --now nginx && timeout 20 sh -c "+
			"'until systemctl is-active keepalived | grep -x inactive; do sleep 0.2; done'")
		w.await(w.other(x))
		w.habit(x, "systemctl unmask nginx && systemctl start nginx")
		if x.station == atCluster {
			w.runRemedies(x)
		}
		w.habit(x, "systemctl start keepalived && sleep 2")
	}},
	{name: "reboot", racy: true, do: func(w *walk, x *walker) {
		w.reboot(x)
		w.settle()
		w.reboot(w.other(x))
	}},
}

func (w *walk) forward(x *walker) {
	switch convert := fmt.Sprintf(" --convert --address 192.168.2.%d", 209+x.n); {
	case x.station == atKeepalived:
		w.must(x.name(), install+" --allow-downgrades && test -s /usr/share/snmp/mibs/KEEPALIVED-MIB.txt")
		x.installed = true
	case w.other(x).station == atCluster:
		w.must(w.other(x).name(), "clusterctl token create")
		w.must(x.name(), "clusterctl join"+convert)
	default:
		w.must(x.name(), "clusterctl init"+convert)
	}
	x.station++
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
func (w *walk) role(*walker) {
	w.password, w.second = w.password+1, !w.second
	commands := map[string]string{}
	for _, x := range w.pair {
		commands[x.name()] = "bash road.sh role " + w.settings(x)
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
