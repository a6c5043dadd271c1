package netnstests

import (
	"testing"
	"time"
)

// A pair loses power after a change of the member list, with no write in between. One host then boots twice.
func TestMemberChangeOutlastsCrash(t *testing.T) {
	t.Parallel()
	const next = "192.168.2.31"
	changes := map[string]func(w *world, h string){
		"key": func(w *world, h string) { w.ctl(h, "member", "rekey", h) },
		"address": func(w *world, h string) {
			w.sh(h, "ip address add "+next+"/16 dev eth0")
			w.ctl(h, "member", "address", h, next)
			w.sh(h, "ip address del "+addresses[h]+"/24 dev eth0")
		},
	}
	for name, change := range changes {
		for _, changed := range pair {
			t.Run(name+"-"+changed, func(t *testing.T) {
				t.Parallel()
				w, other := newWorld(t, pair...), partnerOf(changed)
				w.formServing(w.write("site.conf", siteConf(false, pair...)), pair...)
				change(w, changed)
				w.comesToBeHealthy(pair...)
				w.kill(other)
				w.kill(changed)
				w.clusterd(other)
				time.Sleep(2 * time.Second) // it saves the member list that its log has
				w.kill(other)
				w.clusterd(changed)
				w.clusterd(other)
				w.ctl(other, "wait", "--for=quorum", "--timeout", "20s")
			})
		}
	}
}
