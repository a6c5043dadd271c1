package sim

import (
	"slices"
	"testing"
	"time"

	"quorate/internal/rules/fitness"
)

// The fault that fails the owner's clients also drops the adverts and pings that are sent to it. The director
// that heal has chosen must become the only owner, and stay that.
func TestDeafOwnerStaysReplaced(t *testing.T) {
	t.Parallel()
	for seed := range uint64(24) {
		r := newGrayRun(t, seed, true)
		old := r.owner()
		r.do("cut *>%s proto=vrrp+icmp", old.Name)
		r.inject([]string{fitness.Gateway, grayFirewall}[seed%2], time.Hour, old)
		r.run(time.Minute)
		successor, changed := r.owner(), old.proc.m.Status()[0].ChangedAt
		r.run(time.Minute)
		holders := slices.DeleteFunc(slices.Clone(r.hosts), func(h *grayHost) bool {
			return !h.k.AnswersFor(grayService.Addr())
		})
		if successor == old || !slices.Equal(holders, []*grayHost{successor}) {
			t.Fatalf("seed %d: %d directors hold the VIP, first %s\n%s", seed, len(holders), r.owner().Name,
				&r.script)
		}
		if old.proc.m.Status()[0].ChangedAt != changed {
			t.Fatalf("seed %d: %s has taken over again\n%s", seed, old.Name, &r.script)
		}
	}
}
