package fencing

import (
	"errors"
	"time"

	"quorate/node/host/clock"
	"quorate/node/host/internal/nft"
)

// verifyEvery is the time between two comparisons of the tables with what was installed.
const verifyEvery = 5 * time.Second

// verify starts such a comparison if one is due. A host without VIPs needs none, because it rewrites the
// tables when it gets one.
func (f *Fencer) verify() {
	now, spec := clock.Instant(), f.applied
	if spec == nil || len(spec.VIPs) == 0 || f.busy || f.verifying || now < f.verifyAt {
		return
	}
	f.verifying, f.verifyAt = true, now+verifyEvery
	installed := request{spec, f.balancer}
	go func() {
		err, exposed := f.kernel.Verify(), installed.exposure()
		f.host.Do(func() {
			f.verifying = false
			switch {
			case errors.Is(err, nft.ErrNoFence) && f.applied == spec:
				f.check(err)
				f.Sync()
			case f.applied == spec && f.exposed.note(clock.Instant(), exposed):
				f.dirty = true
				f.Sync()
			case err != nil:
				f.host.Log.Debug("cannot verify the nftables fence", "error", err)
			}
		})
	}()
}
