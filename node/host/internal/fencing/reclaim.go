package fencing

import "quorate/node/host/clock"

// reclaim keeps the tables of a dead daemon on this host from silencing this daemon's VIPs. It looks when
// the VIPs change and every verifyEvery, and at every call while another daemon's tables list one of them.
func (f *Fencer) reclaim() {
	now := clock.Instant()
	if !f.inUse || f.kernel == nil || f.reclaiming || now < f.reclaimAt {
		return
	}
	vips, alone := f.host.Held()
	if f.reclaimAt = now + verifyEvery; len(vips) == 0 {
		return
	}
	f.reclaiming = true
	go func() {
		shared, err := f.kernel.Reclaim(vips, alone)
		f.host.Do(func() {
			if f.reclaiming = false; shared {
				f.reclaimAt = 0
			}
			if err != nil {
				f.host.Log.Debug("cannot inspect the nftables tables of other daemons", "error", err)
			}
		})
	}()
}
