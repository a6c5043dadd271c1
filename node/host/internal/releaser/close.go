package releaser

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/conntable"
)

const (
	// removalWait is how long the vrrp worker may need to remove its VIPs at a shutdown.
	removalWait = 300 * time.Millisecond
	// closeBatch is the number of connections between two looks at whether a VIP has returned.
	closeBatch = 250
)

// close ends this host's connections to some services whose VIPs have left.
func (r *Releaser) close(services stranded.Services, targets *conntable.Targets) {
	vips := slices.Collect(maps.Keys(services))
	for end := time.Now().Add(removalWait); len(linksOf(vips)) > 0 && time.Now().Before(end); {
		time.Sleep(readEvery)
	}
	sockets, published := map[netip.Addr][]conntable.Socket{}, map[netip.Addr][]conntable.Translated{}
	// The scans report a failure to list.
	_ = conntable.Sockets(false, func(s conntable.Socket, _ *conntable.Progress) {
		if local := s.Local(); services.Has(local) {
			sockets[local.Addr()] = append(sockets[local.Addr()], s)
		}
	})
	_ = conntable.Published(func(t conntable.Translated) {
		if services.Has(t.Service) && targets.IsHere(t.Target.Addr()) {
			published[t.Service.Addr()] = append(published[t.Service.Addr()], t.Keep())
		}
	})
	var errs []error
	for _, vip := range vips {
		direct, err := whileAway(vip, sockets[vip], func(list []conntable.Socket) error {
			_, err := conntable.Destroy(list)
			return errors.Join(err, resetContained(ofContainers(list, targets)))
		})
		translated, natErr := whileAway(vip, published[vip], closePublished)
		if errs = append(errs, err, natErr); direct+translated > 0 {
			r.host.Log.Info("closed the connections to a VIP that has moved", "instance", services[vip].Instance,
				"vip", vip, "connections", direct+translated)
		}
	}
	if err := errors.Join(errs...); err != nil {
		r.remarks.failed(closing, err)
	}
}

// whileAway ends the connections of a VIP, until that returns to this host.
func whileAway[C any](vip netip.Addr, list []C, end func([]C) error) (ended int, err error) {
	for batch := range slices.Chunk(list, closeBatch) {
		if !isAway(vip) {
			break
		}
		if err := end(batch); err != nil {
			return ended, err
		}
		ended += len(batch)
	}
	return ended, nil
}

// closePublished ends connections with DNAT. A target on this host has a socket here. One in a container is tickled and
// reset in the client's name.
func closePublished(list []conntable.Translated) error {
	var sockets []conntable.Socket
	for _, t := range list {
		sockets = append(sockets, conntable.SocketOf(t.Target, t.Peer))
	}
	missing, err := conntable.Destroy(sockets)
	contained := map[stranded.Conn]bool{}
	for _, k := range missing {
		contained[stranded.ConnOf(list[k].Peer, list[k].Target)] = true
	}
	err = errors.Join(err, resetContained(contained))
	conntable.Forget(list)
	return err
}

// containerWait is how long a container's kernel gets to answer. It usually has when the tickle returns.
const containerWait = 100 * time.Millisecond

// resetContained makes two attempts. If this host's firewall drops the first tickle, the second one bypasses it.
func resetContained(open map[stranded.Conn]bool) error {
	var w wire
	defer w.close()
	for attempt := 0; attempt < 2 && len(open) > 0; attempt++ {
		var probes []stranded.Probe
		peers := map[netip.Addr]bool{}
		for c := range open {
			probes, peers[c.VIP()] = append(probes, stranded.Probe{Conn: c, Ack: stranded.BlindAck}), true
		}
		t := stranded.Tickle{Narrow: probes}
		if attempt > 0 {
			t = stranded.Tickle{Broad: probes}
		}
		if err := w.tickle(slices.Collect(maps.Keys(peers)), t); err != nil {
			return err
		}
		for end := time.Now().Add(containerWait); len(open) > 0 && time.Now().Before(end); time.Sleep(time.Millisecond) {
			for _, a := range w.read() {
				if open[a.Conn] && a.Kind == stranded.Holds {
					w.reset(stranded.Reset{Answers: []stranded.Answer{a}})
				}
				delete(open, a.Conn)
			}
		}
	}
	return nil
}
