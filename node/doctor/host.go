package doctor

import (
	"fmt"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node/doctor/firewall"
)

const (
	diskLeast   = 512 << 20 // bytes free: the store grows, and keeps a snapshot beside the old one
	inodesLeast = 1000
	filesLeast  = 4096 // what some hundred checks and members need at once
)

func hostChecks() []Check {
	return []Check{
		{"other-vrrp",
			"Other VRRP daemons on this host, such as keepalived",
			"the two daemons do not receive each other's adverts, so both may own the VIP",
			(*patient).checkOthers},
		{"clock",
			"Whether the clock is synchronized by NTP",
			"when clocks differ, signed adverts are rejected and events may be listed out of order",
			(*patient).checkClock},
		{"limits",
			"The open file limit of clusterd, and whether its memory is locked on a host with swap",
			"health checks fail, or adverts are sent late",
			(*patient).checkLimits},
		{"disk",
			"The state directory: free space, free inodes, write access and persistence across reboots",
			"this director cannot save a push, or loses its state at the next reboot",
			(*patient).checkDisk},
		{"boot",
			"Whether systemd starts clusterd at boot, and keepalived only on a member that depends on that service",
			"after a reboot, clusterd is not running, owns no VIP, or competes with keepalived for the VIPs",
			(*patient).checkBoot},
	}
}

// runsNothing is true before the first push. Whatever else runs on the host is what serves then.
func (p *patient) runsNothing() bool {
	return p.Config == nil || len(p.Config.Instances)+len(p.Config.VirtualServers)+len(p.bgp().ActiveActive) == 0
}

func (p *patient) checkOthers() {
	if p.OtherVRRP == "" {
		return
	}
	fence := func(d firewall.Dump) bool { return d.Program == "nft" && strings.Contains(d.Text, `"quorate-fence"`) }
	if p.Running == nil && slices.ContainsFunc(p.Firewall, fence) {
		p.add(Critical, "nft delete table arp quorate-fence; nft delete table inet quorate-fence",
			"clusterd died and left behind nftables rules that block the VIPs").Why =
			p.OtherVRRP + " cannot serve those VIPs on this host"
	}
	for _, vip := range silencedVIPs(p.Firewall) {
		if p.Running == nil {
			remedy := fmt.Sprintf("ip address del %[1]v/32 dev lo; nft delete table arp quorate-kept.%[1]v", vip)
			p.add(Critical, remedy, "clusterd died during a drain, and left behind a rule that keeps %v out of ARP",
				vip).Why = p.OtherVRRP + " may be unable to serve that VIP on this host until the drain's deadline"
		}
	}
	for _, table := range abandonedFences(p.Firewall) {
		f := p.add(Critical, fmt.Sprintf("nft delete table arp %[1]s; nft delete table inet %[1]s", table),
			"a daemon that ran under the name keepalived died and left behind nftables rules that block its VIPs")
		f.Why = p.OtherVRRP + " may be unable to serve those VIPs on this host"
		f.Note = "first remove those VIPs from the interfaces, unless a running daemon owns them; or start the " +
			"dead daemon again instead"
	}
	if p.runsNothing() || p.Running == nil {
		return // the other daemon serves until clusterd does
	}
	if f := p.add(Warning, "", "%s runs VRRP on this host", p.OtherVRRP); strings.HasPrefix(p.OtherVRRP, "keepalived") {
		f.Fix = "clusterctl take-over"
	} else {
		f.Note = "disable VRRP in that daemon's configuration and stop the daemon; do this on the backups " +
			"first and on the owner last"
	}
}

func (p *patient) checkClock() {
	h := Remark
	if p.Config != nil && (p.Config.SignsForCluster() || slices.ContainsFunc(p.Config.Instances,
		func(i *config.Instance) bool { return i.AuthHMAC != nil })) {
		h = Warning
	}
	if p.Synced != nil && !*p.Synced {
		p.add(h, "timedatectl set-ntp true", "this host's clock is not synchronized by NTP").Note =
			"if systemd-timesyncd is missing, run apt install chrony or dnf install chrony"
	}
}

func (p *patient) checkLimits() {
	r := p.Running
	if r == nil {
		return
	}
	// The command appends, so that it keeps the limits that are already in the file.
	drop := func(line string) string {
		return fmt.Sprintf("mkdir -p %[1]s && printf '\\n[Service]\\n%[2]s\\n' >> %[1]s/limits.conf && "+
			"systemctl daemon-reload && systemctl restart clusterd", "/etc/systemd/system/clusterd.service.d", line)
	}
	if r.Files > 0 && r.Files < filesLeast {
		p.add(Warning, drop("LimitNOFILE=65536"), "clusterd is limited to %d open files",
			r.Files).Why = "health checks fail when the limit is reached"
	}
	if p.Swap && !r.Locked {
		p.add(Remark, drop("LimitMEMLOCK=infinity"),
			"the memory of clusterd's vrrp worker is not locked, and this host has swap").Why =
			"swapping can delay adverts for so long that a backup takes over"
	}
}

func (p *patient) checkDisk() {
	d := p.State
	if d == nil {
		return
	}
	if d.Volatile {
		f := p.add(Critical, "", "%s is on a memory file system and is lost at reboot", d.Path)
		f.Why, f.Note = "this director will lose its key and its saved configurations",
			"set clusterd's --state-dir to a directory on persistent storage"
	}
	const cannotSave = "this director cannot save a pushed configuration"
	switch {
	case d.ReadOnly:
		f := p.add(Critical, "", "the file system of %s is read-only", d.Path)
		f.Why = cannotSave
		f.Note = "dmesg shows the cause; after fixing it, run mount -o remount,rw $(df --output=target " +
			d.Path + " | tail -1)"
	case d.Free < diskLeast:
		f := p.add(Warning, "", "%s has %d MB left", d.Path, d.Free>>20)
		f.Why = "if the disk fills up, " + cannotSave
		f.Note = "to find what uses the space, run du -xhd2 / | sort -h | tail; to shrink the system " +
			"journal, run journalctl --vacuum-size=200M"
	case d.Inodes < inodesLeast:
		f := p.add(Warning, "", "the file system of %s has %d inodes left", d.Path, d.Inodes)
		f.Why = "if the inodes run out, " + cannotSave
		f.Note = "delete unneeded files; to find them, run du -x --inodes -d2 / | sort -n | tail"
	}
}

func (p *patient) checkBoot() {
	if p.Boot == nil || !p.Self.IsValid() && p.Running == nil {
		return
	}
	if !p.Boot["clusterd"] {
		p.add(Warning, "systemctl enable clusterd",
			"systemd does not start clusterd at boot").Why = "this director stays down after a reboot"
	}
	switch {
	case p.FollowsKeepalived && !p.Boot["keepalived"]:
		p.add(Warning, "systemctl enable keepalived", "systemd does not start keepalived at boot").Why =
			"this director owns VIPs only while that service runs, so it would own none after a reboot"
	case !p.FollowsKeepalived && p.Boot["clusterd"] && p.Boot["keepalived"] && !p.runsNothing():
		p.add(Warning, "systemctl disable keepalived",
			"systemd starts both clusterd and "+
				"keepalived at boot").Why = "after a reboot, both daemons may own the VIPs"
	}
}
