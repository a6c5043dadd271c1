package vrrp

import (
	"errors"
	"net/netip"
	"slices"
	"time"
)

// dialect is what adverts look like: all that both sides must agree on, and what is remembered of
// adverts with it. An instance has its own, of its configuration. Those of other configurations are
// there for as long as another member of the cluster may run one, see SetDialects.
type dialect struct {
	cfg      Config
	password [8]byte
	key      *AHKey
	ring     SetKeys       // auth_hmac: what keys are derived from
	signers  []*hmacSigner // one for each key
	signer   *hmacSigner   // the one that signs
	former   *hmacSigner   // see SetKeys
	seq      uint32        // AH: the highest sequence number seen or sent
	seqOurs  bool          // AH: seq was sent by us and received from nobody
	oldPeers []bool        // which of Config.Peers use the old checksum
	listOnce bool          // see noteRepeats
	out      []outgoing
	spoken   bool // an owner sends adverts like this as well
}

// SetDialects names configurations that differ in more than the address list, and that other
// members of the cluster may run instead of ours: without this, whoever gets a push late, or never,
// would become a second owner after a change of virtual_router_id, version, interval or password.
//
// Adverts that are right for any of them count. An owner also sends them as Former ones want them,
// after its own standard ones: to a member that knows nothing of the push it is the owner of
// before. Next ones are about to come, and only heard.
type SetDialects struct{ Former, Next []Config }

func (SetDialects) event() {}

// use has the adverts look as a configuration says.
func (d *dialect) use(cfg Config) {
	old := d.cfg
	d.cfg = cfg.clone()
	d.password = [8]byte{}
	if cfg.AuthType == AuthPass {
		d.password = Password(cfg.AuthPass)
	}
	if cfg.AuthType != AuthAH {
		d.key = nil
	} else if d.key == nil || old.AuthPass != cfg.AuthPass {
		d.key = NewAHKey(cfg.AuthPass)
	}
	d.takeKeys()
	d.listOnce = d.listOnce && slices.Equal(old.Addrs, cfg.Addrs)
	d.oldPeers = make([]bool, len(cfg.Peers))
	d.out = nil
}

func (i *Instance) setDialects(ev SetDialects) {
	seq := i.seq
	for _, d := range i.others {
		seq = max(seq, d.seq)
	}
	i.others = nil
	for k, list := range [][]Config{ev.Former, ev.Next} {
		for _, cfg := range list {
			if Validate(cfg) == nil && cfg.ip6() == i.cfg.ip6() {
				d := &dialect{seq: seq, spoken: k == 0, ring: i.ring}
				d.use(cfg)
				i.others = append(i.others, d)
			}
		}
	}
}

// check decodes a packet into i.rx and judges it by all that it may look like.
func (i *Instance) check(p Packet) error {
	i.rx.format = &i.dialect
	err := i.checkAs(&i.dialect, p)
	for _, d := range i.others {
		if err == nil {
			return nil
		}
		i.rx.format = d
		other := i.checkAs(d, p)
		var r *RejectError
		if other == nil || errors.As(err, &r) && (r.Reason == RejectVRID || r.Reason == RejectVersion) {
			err = other // else what is wrong with it for ours says more
		}
	}
	return err
}

// encodeAnew forgets the adverts, in which something has changed.
func (i *Instance) encodeAnew() {
	i.out = nil
	for _, d := range i.others {
		d.out = nil
	}
}

// say sends an advert with another priority than ours. Ours comes last, so that who knows both
// reckons with its interval.
func (i *Instance) say(prio uint8) {
	for _, d := range i.others {
		if d.spoken {
			i.pushOut(d, i.encode(d, prio))
		}
	}
	i.pushOut(&i.dialect, i.encode(&i.dialect, prio))
}

// interval is how often an owner sends adverts: as often as the most impatient of the others wants.
func (i *Instance) interval() time.Duration {
	shortest := i.cfg.AdvertInt
	for _, d := range i.others {
		if d.spoken {
			shortest = min(shortest, d.cfg.AdvertInt)
		}
	}
	return shortest
}

func (d *dialect) unicast() bool { return len(d.cfg.Peers) > 0 }

// peer returns the index of a peer, or -1.
func (d *dialect) peer(a netip.Addr) int {
	return slices.IndexFunc(d.cfg.Peers, func(p Peer) bool { return p.Addr == a })
}
