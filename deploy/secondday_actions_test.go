package deploy

import (
	"fmt"
	"slices"
	"time"
)

// action is a task of an administrator, done with the manual's commands.
type action struct {
	name string
	do   func(*day, *director)
	// perFormat says that deb and rpm hosts do it in different ways.
	perFormat bool
	// ofKeepalived says that it varies what becomes of keepalived, which a new pair does not use.
	ofKeepalived bool
}

var actions = []action{
	{name: "upgrade", do: (*day).upgrade},
	{name: "upgrade-keepalived", do: (*day).upgradeKeepalived, perFormat: true, ofKeepalived: true},
	{name: "purge", perFormat: true, do: func(d *day, x *director) { d.removeKeepalived(x, "remove") }},
	{name: "autoremove", ofKeepalived: true, do: func(d *day, x *director) { d.removeKeepalived(x, "autoremove") }},
	{name: "reboot", do: (*day).reboot},
	{name: "power-cut", do: func(d *day, _ *director) { d.cyclePower() }},
	{name: "replace", do: func(d *day, x *director) { d.replace(x, "true") }},
	{name: "replace-without-keepalived", ofKeepalived: true, do: func(d *day, x *director) {
		d.replace(x, "bash distro.sh remove keepalived && rm -rf /etc/keepalived && bash distro.sh options")
	}},
	{name: "replace-with-running-keepalived", ofKeepalived: true, do: func(d *day, x *director) {
		d.replace(x, fmt.Sprintf("bash road.sh write %d secret false && systemctl start keepalived", 99+x.n))
	}},
	{name: "replace-by-advice", ofKeepalived: true, do: (*day).replaceByAdvice},
	{name: "renumber", do: (*day).renumber},
	{name: "renumber-both", do: (*day).renumberBoth},
	{name: "clone", do: (*day).clone},
	{name: "change-vip", do: (*day).changeVIP},
	{name: "rekey", do: func(d *day, x *director) {
		d.lossless(func() { d.must(d.other(x).name(), "clusterctl member rekey "+x.name()) })
	}},
	{name: "rejoin", do: (*day).rejoin},
}

func (d *day) upgrade(x *director) {
	x.release = "next"
	d.lossless(func() { d.install(x) })
}

func (d *day) upgradeKeepalived(x *director) {
	d.unnoticed(x, "bash distro.sh add keepalived")
	if x.format == "rpm" {
		d.unnoticed(x, "bash distro.sh upgrade")
	} else {
		d.must(x.name(), "bash distro.sh upgrade") // which restarts the service, as it does without quorate
	}
}

// removeKeepalived removes the distribution's package, by a step of distro.sh.
func (d *day) removeKeepalived(x *director, how string) {
	d.unnoticed(x, "bash distro.sh add keepalived")
	d.unnoticed(x, "bash distro.sh "+how+" keepalived && ! bash distro.sh has keepalived")
}

// unnoticed runs a command that must neither lose a request nor restart keepalived.service, also on a backup.
func (d *day) unnoticed(x *director, command string) {
	const process = "systemctl show --value -p MainPID keepalived"
	d.lossless(func() {
		d.must(x.name(), fmt.Sprintf(`before=$(%s) && %s && [ "$(%[1]s)" = "$before" ]`, process, command))
		if d.converted {
			d.must(x.name(), isOurs)
		}
	})
}

func (d *day) reboot(x *director) {
	d.must(x.name(), "clusterctl drain "+x.name()+" --yes && touch /run/before && systemctl --no-block exit")
	d.awaitService(d.other(x))
	d.awaitBoot(x.name())
	d.must(x.name(), "clusterctl wait --for=quorum && clusterctl undrain "+x.name())
}

// cyclePower cuts the power of both hosts, which then boot with the addresses that the lab has noted.
func (d *day) cyclePower() {
	d.operate("power_off d1", "power_off d2")
	for _, x := range d.pair {
		d.operate("address "+x.name()+" "+x.address, "power_on "+x.name())
	}
	d.awaitBoot("d1")
	d.awaitBoot("d2")
}

func (d *day) awaitBoot(host string) {
	d.await(3*time.Minute, func() error {
		_, err := d.try(host, "bash day.sh booted")
		return err
	})
}

// loseHost powers a host off for good, and prepares the cluster and a new host, which has another name and address.
func (d *day) loseHost(x *director) (join string) {
	survivor := d.other(x)
	x.address = d.unusedAddress()
	d.operate("power_off "+x.name(), "wipe "+x.name(), "address "+x.name()+" "+x.address, "power_on "+x.name())
	lost := time.Now()
	d.awaitService(survivor)
	d.must(x.name(), fmt.Sprintf("bash day.sh name %s-%d", x.name(), d.spare))
	d.prepareImage(x)
	time.Sleep(time.Until(lost.Add(16 * time.Second)))
	d.must(survivor.name(), "clusterctl recover --lost "+x.name()+" --yes && bash day.sh save")
	d.must(survivor.name(), "clusterctl member add "+x.name()+" --address "+x.address)
	return "bash day.sh restore && clusterctl join --name " + x.name() + " --address " + x.address +
		" && systemctl enable --now clusterd"
}

// replace follows "Replace a dead host". image changes the new host first.
func (d *day) replace(x *director, image string) {
	join := d.loseHost(x)
	d.must(x.name(), image)
	d.install(x)
	d.must(x.name(), "! systemctl cat keepalived || systemctl disable --now keepalived")
	d.must(x.name(), join)
	if d.converted {
		d.must(x.name(), "clusterctl reload --from-cluster")
	}
}

// replaceByAdvice joins a host on which keepalived runs, without the package quorate-keepalived. It then installs
// that package, as status advises.
func (d *day) replaceByAdvice(x *director) {
	d.must(x.name(), "cp /etc/keepalived/keepalived.conf image.conf")
	join := d.loseHost(x)
	d.must(x.name(), "cp image.conf /etc/keepalived/keepalived.conf && systemctl start keepalived && "+
		fmt.Sprintf("bash distro.sh add ./%s/quorate_*.%s && %s", x.release, x.format, join))
	d.awaitAdvice(x.name(), "install the package quorate-keepalived")
	d.install(x)
	d.must(x.name(), "[ $(pgrep -cx keepalived) = 1 ]")
}

// renumber follows "Change a director's address".
func (d *day) renumber(x *director) {
	old, other := x.address, d.other(x).name()
	x.address = d.unusedAddress()
	d.must(other, fmt.Sprintf("clusterctl drain %s --yes && clusterctl member address %[1]s %s", x.name(), x.address))
	d.operate("address " + x.name() + " " + x.address)
	d.must(x.name(), fmt.Sprintf("ip addr del %s/24 dev eth0 && ip addr add %s/24 dev eth0", old, x.address))
	d.must(other, fmt.Sprintf("clusterctl wait --for=quorum --for=node=%s && clusterctl undrain %[1]s", x.name()))
}

// renumberBoth boots both hosts with new addresses, of which the cluster knows nothing.
func (d *day) renumberBoth(first *director) {
	for _, x := range d.pair {
		x.address = d.unusedAddress()
	}
	d.cyclePower()
	for _, x := range []*director{first, d.other(first)} {
		d.followAdvice(x.name(), "port.address", x.name())
	}
	d.await(time.Minute, func() error { // a host that hears no adverts must be told where the other one is
		for _, x := range d.pair {
			st, _ := d.status(x.name())
			for _, p := range st.Problems {
				if other := d.other(x).name(); p.Code == "member.moved" {
					d.runRemedies(p, other, other)
				}
			}
		}
		_, err := d.try(first.name(), "clusterctl wait --for=quorum --timeout 5s")
		return err
	})
}

// clone boots a copy of a running director with another address. Clients must not notice it, and neither must they
// notice an attempt to remove quorate from it.
func (d *day) clone(x *director) {
	address := d.unusedAddress()
	d.operate("clone "+x.name()+" clone", "address clone "+address)
	d.lossless(func() {
		d.operate("power_on clone")
		d.awaitBoot("clone")
		d.awaitAdvice(d.other(x).name(), "DEGRADED")
		d.must("clone", "! clusterctl member address "+x.name()+" "+address+" && ! clusterctl leave --force")
		if d.converted {
			d.must("clone", "! bash distro.sh remove quorate")
		}
		d.must("clone", "sleep 4 && ! ip -o addr | grep -F "+d.vip)
		d.followAdvice("clone", "member.cloned", address)
		d.operate("power_off clone", "power_on clone")
		d.awaitBoot("clone")
		d.must("clone", "bash distro.sh remove quorate && sleep 4 && ! ip -o addr | grep -F "+d.vip)
	})
	d.operate("power_off clone")
}

// changeVIP edits and reloads each host's file on a converted pair, and pushes on a new one.
func (d *day) changeVIP(x *director) {
	old := d.vip
	vips := []string{"192.168.2.240", "192.168.2.241"}
	d.vip = vips[1-slices.Index(vips, old)]
	edit := fmt.Sprintf("sed -i s/%s/%s/", old, d.vip)
	if d.converted {
		for _, host := range []*director{x, d.other(x)} {
			d.must(host.name(), edit+" /etc/keepalived/keepalived.conf && systemctl reload keepalived")
		}
	} else {
		d.must(x.name(), "clusterctl get --show-secrets >now.conf && "+edit+" now.conf && clusterctl push now.conf")
	}
	d.awaitTrueStatus()
	for _, host := range d.pair {
		d.must(host.name(), "! ip -o addr | grep -F "+old)
	}
}

// rejoin takes a director out of the cluster, and joins it again.
func (d *day) rejoin(x *director) {
	other, join := d.other(x).name(), " --name "+x.name()+" --address "+x.address
	if d.converted {
		d.lossless(func() {
			d.must(x.name(), "clusterctl leave")
			d.must(other, "clusterctl token create")
			d.must(x.name(), "clusterctl join --convert"+join)
		})
		return
	}
	d.must(other, "clusterctl member remove "+x.name()+" --yes")
	d.awaitService(d.other(x))
	d.awaitAdvice(x.name(), "systemctl stop clusterd; clusterctl join"+join)
	d.must(other, "clusterctl token create")
	d.must(x.name(), "systemctl stop clusterd && clusterctl join"+join+" && systemctl start clusterd")
}
