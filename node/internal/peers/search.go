package peers

import (
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// search is the wait of a new backup for its first advert. A switch may drop them all, and the backup would
// then become a second master. It asks several times, because the connections to the members may be new too.
type search struct{ next, until time.Duration }

// Listen begins the search, after a start or a fault.
func (p *Instance) Listen(now time.Duration) {
	p.search = search{next: now + p.Interval*5/4, until: now + p.router.MasterDownInterval()}
}

// searchTime returns when the next FindMaster query is due.
func (p *Instance) searchTime() time.Duration {
	masterless := p.router.State() == vrrp.Backup && !p.router.Master().IsValid()
	if !masterless || p.search.next >= p.search.until || !p.Ask || len(p.view.Members) == 0 {
		return never
	}
	return p.search.next
}

func (p *Instance) findMaster(now time.Duration) {
	p.search.next = now + p.Interval/2
	p.ask(now, FindMaster, event.PeerQuery{Owner: p.Source})
}
