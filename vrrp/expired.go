package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// expired reports whether a MASTER has been silent for longer than Config.TimerExpiredBackup allows.
func (i *Instance) expired(now time.Duration) bool {
	other := i.cfg.TimerExpiredBackup
	if other == 0 || i.state != Master || i.prio == PriorityOwner {
		return false
	}
	return i.silence(now) >= MasterDown(i.cfg.Version, other, i.interval(), i.cfg.DownTimerAdverts)
}

// silence is the time since a MASTER's last advert. While it resigns, only its timer shows when that was.
func (i *Instance) silence(now time.Duration) time.Duration {
	return now - max(i.advertSent.at, i.active.advertAt.at-i.interval())
}

// stepDownExpired sends nothing, because any advert could make a successor of lower priority yield.
func (i *Instance) stepDownExpired() {
	i.stepDown(netip.Addr{}, ReasonStall, fmt.Sprintf("this director was stalled and sent no advert for %s, so "+
		"another may have taken over (timer_expired_backup)", inWords(i.silence(i.now))))
}

// stepDownExpired demotes the whole group before any member can send an advert.
func (g *SyncGroup) stepDownExpired(now time.Duration) {
	for _, m := range g.members {
		if m.expired(now) {
			g.direct(now, m, m.stepDownExpired)
			g.sync(now)
		}
	}
}
