package real

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/config"
	"quorate/sim/scenario"
)

// weights is a director's IPVS table as far as it is judged: the weights of each real server.
type weights struct {
	at   time.Duration
	list []weight
}

type weight struct {
	vip, server netip.Addr
	weight      int
}

// readIPVS reads the table of a host's kernel.
func (h *host) readIPVS() (list []weight, err error) {
	text, err := h.IPVS()
	if err != nil {
		return nil, err
	}
	return parseIPVS(text)
}

// parseIPVS reads the file: "TCP  0A000064:0050 rr" and below it "  -> 0A0000DD:0050      Route
// 3      0          0".
func parseIPVS(text string) (list []weight, err error) {
	var vip netip.Addr
	lines := bufio.NewScanner(strings.NewReader(text))
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		switch {
		case len(f) >= 3 && slices.Contains([]string{"TCP", "UDP", "SCTP"}, f[0]):
			if vip, err = hexAddr(f[1]); err != nil {
				return nil, err
			}
		case len(f) >= 4 && f[0] == "->" && !strings.HasPrefix(f[1], "RemoteAddress"):
			server, err := hexAddr(f[1])
			if err != nil {
				return nil, err
			}
			n, err := strconv.Atoi(f[3])
			if err != nil {
				return nil, fmt.Errorf("%s: weight %q: %w", ipvsFile, f[3], err)
			}
			list = append(list, weight{vip, server, n})
		}
	}
	return list, lines.Err()
}

// hexAddr reads 0A000064:0050.
func hexAddr(text string) (netip.Addr, error) {
	addr, _, _ := strings.Cut(text, ":")
	b, err := hex.DecodeString(addr)
	if err != nil || len(b) != 4 {
		return netip.Addr{}, fmt.Errorf("%s: %q is not an IPv4 address", ipvsFile, text)
	}
	return netip.AddrFrom4([4]byte(b)), nil
}

// sampleEvery is how often tables are looked at while time passes.
const sampleEvery = 50 * time.Millisecond

// sample writes down how the tables have changed.
func (s *session) sample() {
	if !s.ipvs || s.fabric.now()-s.sampled < sampleEvery {
		return
	}
	s.sampled = s.fabric.now()
	for _, h := range s.hosts {
		if !h.director || h.daemon == nil {
			continue
		}
		list, err := h.readIPVS()
		if n := len(h.tables); err == nil && (n == 0 || !slices.Equal(h.tables[n-1].list, list)) {
			h.tables = append(h.tables, weights{s.fabric.now(), list})
		}
	}
}

// ExpectWeight judges tables where the kernel has IPVS.
func (s *session) ExpectWeight(c scenario.Weight) (string, error) {
	if !s.ipvs {
		s.missed++
		return "", nil
	}
	h, err := s.host(c.Server)
	if err != nil {
		return "", err
	}
	s.sampled = -time.Hour
	s.sample()
	some := false
	for _, d := range s.hosts {
		if !d.director || c.Node != "" && c.Node != d.name || c.Node == "" && (d.daemon == nil || d.paused) {
			continue
		}
		some = true
		since, err := d.weightSince(h, c)
		if err != nil {
			return "", err
		}
		if took := since - s.mark; c.Within > 0 && took > s.slack(c.Within) {
			return "", scenario.Failed(`real server %s on %s met the condition "weight=%s" too late: %v `+
				`after the last fault (limit: %v, or %v with this backend's tolerance)`,
				h.name, d.name, c.Text(), took.Round(time.Millisecond), c.Within, s.slack(c.Within))
		}
	}
	if !some {
		return "", scenario.Failed("no director is running")
	}
	return "", nil
}

// weightSince is since when a director's table has had a real server as claimed.
func (d *host) weightSince(h *host, c scenario.Weight) (since time.Duration, err error) {
	if len(d.tables) == 0 && c.Weight >= 0 {
		return 0, scenario.Failed("%s has no IPVS table", d.name)
	}
	for i, t := range slices.Backward(d.tables) {
		var got []int
		for _, w := range t.list {
			if w.server == h.cards[0].base.Addr() && (!c.VIP.IsValid() || c.VIP == w.vip) {
				got = append(got, w.weight)
			}
		}
		if c.Weight < 0 && !d.inhibits(h) {
			got = slices.DeleteFunc(got, func(weight int) bool { return weight == 0 }) // it only keeps its connections
		}
		if !c.Holds(got) {
			if i == len(d.tables)-1 {
				has := fmt.Sprintf("has weight %v", got)
				if len(got) == 0 {
					has = "is not in the IPVS table"
				}
				err = scenario.Failed(`on director %[2]s, real server %[1]s %[3]s; the `+
					`scenario expects "weight=%[4]s"`,
					h.name, d.name, has, c.Text())
			}
			return since, err
		}
		since = t.at
	}
	return since, nil
}

// lostBeyond is the first bound that a number of lost connections does not keep, widened as times
// are: by a fifth, and by what a client asks in the slack.
func (s *session) lostBeyond(l *load, bounds []scenario.Bound) (scenario.Bound, bool) {
	allow := func(n int64) int64 {
		if n == 0 && s.p.Slack < 500*time.Millisecond {
			return 0
		}
		return n + n/5 + int64(s.slack(0)/l.every)
	}
	return beyond(bounds, int64(l.lost), allow)
}

// inhibits reports whether the director's file keeps a real server in the table while it is down.
func (d *host) inhibits(server *host) bool {
	return d.conf != nil && slices.ContainsFunc(d.conf.VirtualServers, func(v *config.VirtualServer) bool {
		return slices.ContainsFunc(v.RealServers, func(r *config.RealServer) bool {
			return r.InhibitOnFailure.V && r.Addr.V == server.cards[0].base.Addr()
		})
	})
}
