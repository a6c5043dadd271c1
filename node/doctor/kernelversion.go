package doctor

import (
	"fmt"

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
	pidfdKernel  = kernelVersion{5, 3}
)

// checkKernelVersion covers the features whose absence causes no error, so that only the version tells.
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
			p.checkTunnel(have, r.Tunnel)
		}
		if s := v.SorryServer; s != nil {
			p.checkTunnel(have, s.Tunnel)
		}
	}
	if len(p.Config.TrackProcesses) > 0 && have.before(pidfdKernel) {
		p.add(Remark, "", "kernel %s cannot notify clusterd when a process exits; this feature requires %s", p.Kernel,
			pidfdKernel).Why = "vrrp_track_process takes up to 0.5 s longer to detect that a process has exited"
	}
}

func (p *patient) checkTunnel(have kernelVersion, t *config.Tunnel) {
	if t == nil || t.Type == "ipip" {
		return
	}
	what, need, why := "type "+t.Type, greKernel, "the kernel ignores the tunnel type and sends IPIP packets instead"
	switch {
	case t.Type == "gue" && have.before(gueKernel):
		need = gueKernel
	case t.Type == "gue" && (t.Csum == "" || t.Csum == "nocsum"):
		return
	case t.Type == "gue":
		what, why = what+" "+t.Csum, "the kernel ignores the option and sends no tunnel checksum"
	}
	if have.before(need) {
		f := p.add(Critical, "", "lvs_method TUN %s needs %s, but the kernel is %s", what, need, p.Kernel)
		f.Why, f.Note = why, "upgrade the kernel, or use lvs_method TUN type ipip"
	}
}
