package capture

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Refusal counts packets of one sender that were refused for one reason and are no conflict:
// damaged, cut, forged.
type Refusal struct {
	Interface   string
	Proto       Proto
	VRID        uint8
	Src         string // as far as known
	MAC         MAC
	Word, Text  string // of the first
	Packets     int
	First, Last Instant
}

// maxRefusals bounds the list: damaged packets may come from anywhere.
const maxRefusals = 200

// refuse counts a refusal.
func (d *Decoder) refuse(p *packet) {
	d.count.Refused++
	if p.told || p.fault.word == "fragment" {
		return
	}
	src := ""
	if p.ip.src.IsValid() {
		src = p.ip.src.String()
	}
	at := d.clock.instant(d.begin, d.now, p.frame.N)
	for _, f := range d.refusals {
		if f.Interface == p.link.port && f.Proto == p.proto && f.VRID == p.vrid && f.Src == src &&
			f.MAC == p.link.mac && f.Word == p.fault.word {
			f.Packets++
			f.Last = at
			return
		}
	}
	if len(d.refusals) >= maxRefusals {
		d.dropped++
		return
	}
	d.refusals = append(d.refusals, &Refusal{Interface: p.link.port, Proto: p.proto, VRID: p.vrid, Src: src,
		MAC:  p.link.mac,
		Word: p.fault.word, Text: p.fault.text, Packets: 1, First: at, Last: at})
}

// linkNames are link types that people meet and that are not read.
var linkNames = map[LinkType]string{
	9: "PPP", 50: "PPP", 51: "PPPoE", 105: "IEEE 802.11", 119: "IEEE 802.11 Prism",
	127: "IEEE 802.11 radiotap", 163: "IEEE 802.11 AVS",
	189: "USB", 192: "PPI", 195: "IEEE 802.15.4", 220: "USB", 239: "NFLOG", 247: "InfiniBand", 249: "USBPcap",
	253: "netlink",
}

// notes are the reasons to doubt the summary.
func (d *Decoder) notes() (out []string) {
	say := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	for _, t := range slices.Sorted(maps.Keys(d.skipped)) {
		name := cmp.Or(linkNames[t], "see https://www.tcpdump.org/linktypes.html")
		say("skipped %s of unsupported link type %d (%s): capture on an Ethernet interface, or with -i any",
			count(d.skipped[t], "frame"), t, name)
	}
	cut := 0
	for _, f := range d.refusals {
		if f.Word == "truncated" {
			cut += f.Packets
		}
	}
	if cut > 0 {
		say("ignored %s that could not be identified because the snap length is too short: capture with "+
			"tcpdump -s 0", count(cut, "packet"))
	}
	if d.cut > 0 {
		say("only the start of %s was captured, so checksums, passwords and any cut-off addresses could "+
			"not be checked; capture whole packets with tcpdump -s 0", count(d.cut, "advert"))
	}
	if d.key == nil && d.headers > 0 {
		say("could not verify %s without the password; supply it with --auth-pass",
			count(d.headers, "authentication header"))
	}
	lost := d.lost
	for _, q := range d.parts {
		lost += len(q.frames)
	}
	if lost > 0 {
		say("%s could not be reassembled because other fragments are missing from the capture; hosts "+
			"discard incomplete adverts", count(lost, "fragment"))
	}
	if d.count.Steps > 0 {
		say("the capture's clock jumped backwards %s, possibly because several captures were joined; the "+
			"jumps are ignored in time calculations", times(d.count.Steps))
	}
	if d.count.Unstamped > 0 {
		say("the capture has %s without a timestamp (pcapng simple packet blocks), so the time between "+
			"such frames is unknown", count(d.count.Unstamped, "frame"))
	}
	if d.count.Adverts == 0 {
		say("no VRRP was seen in %s. Adverts go to 224.0.0.18 and ff02::12, and a switch with IGMP snooping "+
			"delivers them only to hosts that joined those groups; capture on a director",
			count(d.count.Frames, "frame"))
	}
	if d.dropped > 0 {
		say("omitted %s", count(d.dropped, "further event"))
	}
	if d.forgotten > 0 {
		say("%s could not be compared with others: the capture has too many VRIDs, hosts or addresses "+
			"to track", count(d.forgotten, "advert"))
	}
	return out
}

func times(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}

// span of the capture in wall clock time.
func (c Counts) span() string {
	if c.First.IsZero() {
		return "no timestamps"
	}
	const day, clockTime = "2006-01-02 15:04:05.000", "15:04:05.000"
	first, last := c.First.UTC(), c.Last.UTC()
	end := last.Format(clockTime)
	if first.Format(time.DateOnly) != last.Format(time.DateOnly) {
		end = last.Format(day)
	}
	return fmt.Sprintf("%s .. %s UTC", first.Format(day), end)
}
