package sim

import (
	"fmt"
	"time"

	"quorate/sim/wire"
	"quorate/vrrp"
)

// ClientOutages is the longest time without an answer in the whole run, per client.
func (s *Session) ClientOutages() map[string]time.Duration {
	all := map[string]time.Duration{}
	for _, h := range s.w.hosts {
		for _, l := range h.loads {
			all[h.Name] = max(all[h.Name], 0)
			for _, o := range l.outages() {
				all[h.Name] = max(all[h.Name], o.To-o.From)
			}
		}
	}
	return all
}

// Timeline is the picture of the run so far.
func (s *Session) Timeline() Timeline {
	w := s.w
	var directors, members []string
	t := Timeline{Backend: "sim", Seed: w.opt.Seed, End: w.Now(), Faults: s.faults, Expects: s.verdicts}
	for _, h := range w.hosts {
		if h.director {
			t.Hosts = append(t.Hosts, w.history.Lane(h.Name, w.Journal()))
			directors = append(directors, h.Name)
		}
		for _, l := range h.loads {
			strip := Strip{Client: h.Name, VIP: l.vip.String(), From: l.begun, Outages: l.outages()}
			for _, o := range strip.Outages {
				strip.Longest = max(strip.Longest, o.To-o.From)
			}
			t.Clients = append(t.Clients, strip)
		}
	}
	for _, vip := range w.check.VIPs() {
		t.VIPs = append(t.VIPs, w.check.History().Bar(vip, w.Now()))
	}
	for _, e := range w.Journal() {
		if e.Shown() {
			t.Events = append(t.Events, Moment{At: e.At, Host: e.Host, Kind: e.Kind.String(), Text: e.Text})
		}
	}
	for _, h := range w.hosts {
		if h.server {
			t.Servers = append(t.Servers, w.history.ServerLane(h.Name, h.k.NICs()[0].Base.Addr(), directors))
		}
	}
	for _, d := range w.members {
		members = append(members, d.Name)
	}
	if members != nil {
		t.Store = w.history.StoreLanes(members)
	}
	t.Frames, t.Dropped = s.frames, s.framesLeft
	return t
}

// maxFrames bounds what a picture lists; a capture has everything.
const maxFrames = 4000

// RecordFrames keeps adverts and announcements for Timeline, from the world's beginning. Call it
// before the first directive.
func (s *Session) RecordFrames() { s.wantFrames = true }

func (s *Session) sawFrame(f Frame) {
	if !f.Sent {
		return
	}
	kind, text := describeFrame(f.Data)
	if kind == "" {
		return
	}
	// Of the five announcements of a burst one is enough.
	if n := len(s.frames); n > 0 && s.frames[n-1].At == f.At && s.frames[n-1].Text == text &&
		s.frames[n-1].Host == f.Host {
		return
	}
	if len(s.frames) >= maxFrames {
		s.framesLeft++
		return
	}
	s.frames = append(s.frames, Moment{At: f.At, Host: f.Host, Kind: kind, Text: text, Frame: f.Number})
}

// describeFrame says what an advert or an announcement says; other frames have no kind.
func describeFrame(data []byte) (kind, text string) {
	f, err := wire.Parse(data)
	switch {
	case err != nil:
	case f.EtherType == wire.EtherARP && f.ARP.SenderIP == f.ARP.TargetIP:
		return "garp", fmt.Sprintf("%v is at %v", f.ARP.SenderIP, f.ARP.SenderMAC)
	case wire.ClassOf(data) == wire.ClassGARP:
		if nd, ok := wire.ParseND(f.IP, f.Payload); ok {
			return "garp", fmt.Sprintf("%v is at %v", nd.Target, nd.MAC)
		}
	case f.IP.Src.IsValid() && (f.IP.Protocol == wire.ProtoVRRP || f.IP.Protocol == vrrp.ProtocolAH):
		var a vrrp.Advert
		if err := a.Decode(message(vrrp.Packet{Proto: f.IP.Protocol, Payload: f.Payload}), f.IP.Src,
			f.IP.Dst); err != nil {
			return "advert", "undecodable: " + err.Error()
		}
		text := fmt.Sprintf("v%d vrid %d prio %d %v", a.Version, a.VRID, a.Priority, a.Interval)
		for _, ip := range a.Addrs {
			text += " " + ip.String()
		}
		return "advert", text
	}
	return "", ""
}
