package doctor

import (
	"fmt"
	"slices"

	"quorate/config"
)

// kernelVersion is the major and minor number of a Linux release.
type kernelVersion struct{ major, minor int }

func (v kernelVersion) String() string { return fmt.Sprintf("Linux %d.%d", v.major, v.minor) }

func (v kernelVersion) before(w kernelVersion) bool {
	return v.major < w.major || v.major == w.major && v.minor < w.minor
}

var (
	oldestKernel = kernelVersion{4, 18}
	gueKernel    = kernelVersion{5, 2}
	greKernel    = kernelVersion{5, 3} // also has checksums for GUE
)

// checkKernelVersion covers the features whose absence causes no error. Distributions backport them, so an
// old version never proves that one is missing.
func (p *patient) checkKernelVersion() {
	var have kernelVersion
	if _, err := fmt.Sscanf(p.Kernel, "%d.%d", &have.major, &have.minor); err != nil {
		return
	}
	if have.before(oldestKernel) {
		f := p.add(Warning, "", "kernel %s is older than %s, the oldest supported version", p.Kernel, oldestKernel)
		f.Why, f.Note = "connection sync, fencing, and some address and route options may not work", "upgrade the kernel"
	}
	if p.Config == nil {
		return
	}
	for _, v := range p.Config.VirtualServers {
		for _, r := range v.RealServers {
			p.checkTunnel(have, tunnelOf(v, r.LBKind, r.Tunnel))
		}
		if s := v.SorryServer; s != nil {
			p.checkTunnel(have, tunnelOf(v, s.LBKind, s.Tunnel))
		}
	}
	if len(p.Config.TrackProcesses) > 0 && p.lacksFeature("pidfd_open") {
		p.add(Remark, "", "kernel %s lacks pidfd_open, so it cannot notify clusterd when a process exits",
			p.Kernel).Why = "vrrp_track_process takes up to 0.5 s longer to detect that a process has exited"
	}
}

// tunnelOf returns a server's tunnel options. Without an lvs_method of its own, it has its virtual server's.
func tunnelOf(v *config.VirtualServer, method config.Value[string], own *config.Tunnel) *config.Tunnel {
	if method.Set {
		return own
	}
	return v.Tunnel
}

// lacksFeature reports whether a probe has shown that a feature is missing.
func (p *patient) lacksFeature(name string) bool {
	has, known := p.Features[name]
	return known && !has
}

func (p *patient) checkTunnel(have kernelVersion, t *config.Tunnel) {
	if t == nil || t.Type == "ipip" {
		return
	}
	what, why := "type "+t.Type, "the kernel ignores the tunnel type and sends IPIP packets instead"
	need, present, missing := greKernel, false, p.lacksFeature("tun_type") // gre has no attribute of its own
	switch {
	case t.Type != "gue":
	case missing || t.Csum == "" || t.Csum == "nocsum":
		need, present = gueKernel, p.Features["tun_type"]
	default:
		what, why = what+" "+t.Csum, "the kernel ignores the option and sends no tunnel checksum"
		present, missing = p.Features["tun_flags"], p.lacksFeature("tun_flags")
	}
	if missing {
		f := p.add(Critical, "", "kernel %s lacks lvs_method TUN %s, which came with %s", p.Kernel, what, need)
		f.Why, f.Note = why, "upgrade the kernel, or use lvs_method TUN type ipip"
		return
	}
	unknown := fmt.Sprintf("lvs_method TUN %s: it came with %s, and whether kernel %s has a backport "+
		"is unknown", what, need, p.Kernel)
	if !present && have.before(need) && !slices.Contains(p.unjudged, unknown) {
		p.unjudged = append(p.unjudged, unknown)
	}
}
