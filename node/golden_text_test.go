package node

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/announce"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
	"quorate/vrrp"
)

// text is the action as a shell command, or in words; an action it does not know fails the test.
func (d *director) text(a Action) []string {
	switch a := a.(type) {
	case Listen:
		if a.Close {
			return []string{"close " + a.Interface}
		}
		if len(a.Sockets) == 1 && a.Sockets[0] == (Socket{Group: vrrp.Group(false)}) {
			return []string{"listen " + a.Interface}
		}
		return []string{fmt.Sprintf("listen %s %v", a.Interface, a.Sockets)}
	case WatchUplinks:
		if d.uplinks = a.To; d.cables {
			return []string{fmt.Sprintf("look for the way to %v", a.To)}
		}
		return nil
	case Watch:
		d.watch[a.Interface] = a.Sources
		if len(a.Sources) > 0 {
			return []string{fmt.Sprintf("watch %s and %v", a.Interface, a.Sources)}
		}
		return []string{"watch " + a.Interface}
	case SuppressResets:
		return []string{fmt.Sprintf("suppress resets from %v for %v", a.VIPs, a.For)}
	case Remember:
		var held []string
		for _, h := range d.e.Held() {
			switch {
			case h.Route != nil:
				held = append(held, "route "+h.Route.Text)
			case h.Rule != nil:
				held = append(held, "rule "+h.Rule.Text)
			default:
				held = append(held, h.Address.Prefix.Addr().String())
			}
		}
		return []string{fmt.Sprintf("remember %v", held)}
	case RememberServices:
		d.kept = a
		var keys []string
		for _, k := range a.Keys {
			keys = append(keys, vserver.KeyName(k))
		}
		if len(a.Down) > 0 {
			return []string{fmt.Sprintf("remember services %v down %q", keys, a.Down)}
		}
		return []string{fmt.Sprintf("remember services %v", keys)}
	case SendAdvert:
		if p := message(a.Packet); len(p) == 16 && p[0]>>4 == 2 && p[3] == 0 { // nobody else takes one without addresses
			return []string{fmt.Sprintf("advert %s > %s vrid %d prio %d []", a.Packet.Src, a.Packet.Dst, p[1], p[2])}
		}
		var ad vrrp.Advert
		if err := ad.Decode(message(a.Packet), a.Packet.Src, a.Packet.Dst); err != nil {
			return []string{"INVALID ADVERT: " + err.Error()}
		}
		from := ""
		if a.MAC != [6]byte{} {
			from = " from " + MAC(a.MAC)
		}
		return []string{fmt.Sprintf("advert %s > %s vrid %d prio %d %v%s", a.Packet.Src, a.Packet.Dst,
			ad.VRID,
			ad.Priority, ad.Addrs, from)}
	case Change:
		return []string{a.Op.String()}
	case VMACs:
		out := []string{}
		for _, v := range a.List {
			out = append(out, fmt.Sprintf("ip link add %s link %s address %s type macvlan mode private (IPv6 %t)",
				v.Name, v.Parent, MAC(v.MAC), v.IPv6))
		}
		if len(a.List) == 0 {
			out = append(out, "no macvlan")
		}
		return out
	case Refuse:
		return []string{fmt.Sprintf("nft refuse %v", a.Addrs)}
	case RunScript:
		if a.Check != nil {
			return []string{fmt.Sprintf("check %s: timeout %s %s %s", a.Script, a.Timeout, a.Check.Kind, a.Check.Target())}
		}
		return []string{fmt.Sprintf("run %s: timeout %s %s", a.Script, a.Timeout,
			strings.Join(a.Command.Argv, " "))}
	case WatchTrackers:
		var out []string
		for _, f := range a.Files {
			out = append(out, fmt.Sprintf("follow file %s: %s", f.Name, f.File.V))
		}
		for _, p := range a.Processes {
			out = append(out, fmt.Sprintf("follow process %s: %v", p.Name, p.Process))
		}
		for _, name := range a.Services {
			out = append(out, "follow service "+name)
		}
		for _, b := range a.BFDs {
			out = append(out, fmt.Sprintf("follow BFD session %s: %v", b.Name, b.Neighbor.V))
		}
		return append(out, fmt.Sprintf("follow %d in all", len(out)))
	case Fitness:
		var out []string
		for _, name := range slices.Sorted(maps.Keys(a.Instances)) {
			f := a.Instances[name]
			out = append(out, fmt.Sprintf("fitness of %s: cannot reach %v, cannot serve %v", name, f.Servers.List, f.Services.List))
		}
		if out == nil {
			return []string{"fitness: no faults"}
		}
		return out
	case TellReached:
		var out []string
		for _, r := range a.Services {
			out = append(out, "service "+r.Service+" "+event.ReachedOutcome(r))
		}
		return out
	case Notify:
		var out []string
		if a.Fifo {
			out = append(out, "fifo "+strings.TrimSpace(a.Line()))
		}
		if a.Mail {
			out = append(out, fmt.Sprintf("mail %s %s %s", a.Kind, a.Name, a.State))
		}
		for _, c := range a.Commands {
			out = append(out, "notify "+
				strings.Join(append(append([]string{}, c.Command.Argv...), c.Extra...), " "))
		}
		return out
	case WatchAddresses:
		return []string{fmt.Sprintf("look for %v", a.Addrs)}
	case RunProbe:
		if !a.Check.Asks() {
			return []string{fmt.Sprintf("probe %s: %s", a.ID, a.Check.Kind)}
		}
		twins := ""
		if a.Twins {
			twins = ", one for all"
		}
		return []string{fmt.Sprintf("probe %s: %s %s timeout %s%s", a.ID, a.Check.Kind, a.Check.Target(),
			a.Check.ConnectTimeout.V, twins)}
	case Publish:
		page, err := checker.DecodePage(a.Data)
		if err != nil {
			return []string{err.Error()}
		}
		text := fmt.Sprintf("publish %s for %v:", a.Topic, page.Keep)
		checks := sharedChecks(d.conf)
		for _, r := range page.Results {
			c := checks[slices.IndexFunc(checks, func(c sharedCheck) bool { return c.id == r.Check })]
			text += fmt.Sprintf(" %s=%s", c.server,
				strings.TrimSpace(map[bool]string{true: "up ", false: "down "}[r.Up]+r.Detail))
		}
		if text == d.told {
			return nil // repeated every second or so
		}
		d.told = text
		return []string{text}
	case ReadTable:
		if d.answersReads {
			table, _ := d.kernel.Table()
			d.answers = append(d.answers, TableRead{Table: table})
		}
		return []string{"ipvsadm -Sn"}
	case CountTable: // is answered by itself, and not printed
		n, there, _ := d.kernel.Count(a.One)
		d.answers = append(d.answers, TableCounted{IPv4: n, There: there})
		return nil
	case AskCaught:
		d.question = a.ID
		return []string{"ask whether all connections are here"}
	case RememberLeases:
		d.leases = a.Holding
		return []string{fmt.Sprintf("remember leases %v until %.3f, lost %v", a.Names, a.Until.Seconds(), a.Lost)}
	case WantLeases:
		d.want = a.Number
		return []string{"want leases " + strings.Join(a.Names, " ")}
	case PeerQuery:
		d.doubt = a.ID
		if a.Addr.IsValid() {
			return []string{fmt.Sprintf("ask the other directors %s %v of %s",
				map[bool]string{true: "who has", false: "whether they have"}[a.Seek], a.Addr, a.Instance)}
		}
		if a.Yielded > 0 {
			return []string{fmt.Sprintf("tell %s that %v has yielded %s after %v", a.Of, a.Owner, a.Instance, a.Yielded)}
		}
		if a.Lease {
			return []string{fmt.Sprintf("ask the other directors for the lease of %s, priority %d", a.Instance,
				a.Priority)}
		}
		if a.Priority > 0 {
			return []string{fmt.Sprintf("tell the other directors that %v is owner of %s, priority %d",
				a.Owner, a.Instance, a.Priority)}
		}
		if a.Of != "" && a.Interface != "" {
			return []string{fmt.Sprintf("ask %s whether it is owner of %s, and ping %v", a.Of, a.Instance,
				a.Owner)}
		}
		if a.Of != "" {
			return []string{fmt.Sprintf("ask %s whether it hears %v, which is owner of %s", a.Of, a.Owner,
				a.Instance)}
		}
		return []string{fmt.Sprintf("ask the other directors whether they hear %v, the owner of %s", a.Owner,
			a.Instance)}
	case Outbid:
		prio, _ := a.Packet.Priority()
		vrid, _, _ := a.Packet.VRID()
		return []string{fmt.Sprintf("advert %v > %s alone, vrid %d prio %d", a.Packet.Src, MAC(a.MAC), vrid,
			prio)}
	case AskGateway:
		if !d.hasGateway {
			return nil
		}
		return []string{fmt.Sprintf("ask the gateway of %v on %s", a.VIP, a.Interface)}
	case AskSegment:
		return []string{fmt.Sprintf("arping -D -c 1 -I %s %v", a.Interface, a.Addr)}
	case WatchOwners:
		words := []string{"watch"}
		for _, w := range a.List {
			words = append(words, fmt.Sprintf("%v on %s", w.Host, w.Interface))
		}
		for _, o := range a.Bystanders {
			words = append(words, fmt.Sprintf("(reference %v)", o.Addr))
		}
		return []string{strings.Join(words, " ")}
	case RefreshHeard:
		return nil
	case ArmFence:
		return []string{fmt.Sprintf("arm the fence for %v", a.VIPs)}
	case Heartbeat:
		return []string{"heartbeat"}
	case Fence:
		words := []string{fmt.Sprintf("fence %v", a.Addrs)}
		for _, h := range a.Held {
			words = append(words, fmt.Sprintf("answer for %v until %.3f", h.Addr, h.Until.Seconds()))
		}
		return []string{strings.Join(words, "; ")}
	case ShareFlows:
		if !d.tuned {
			return nil
		}
		if a.Off != "" {
			return []string{"share no connections: " + a.Off}
		}
		return []string{fmt.Sprintf("share the connections of %d services", a.Known.Len())}
	case RoutingAction:
		if _, asks := a.Action.(announce.AwaitSync); asks {
			return []string{"await connection sync"}
		}
	case Programmed:
		if !d.tuned {
			return nil
		}
		return []string{strings.TrimSpace("programmed " + strings.Trim(fmt.Sprint(a.VIPs), "[]"))}
	case Expired:
		var lines []string
		for _, x := range a.Destinations {
			lines = append(lines, fmt.Sprintf("expired %v > %v", x.Virtual, x.Server))
		}
		return lines
	case TuneIPVS:
		if !d.tuned {
			return nil
		}
		if a.KeepConnections {
			return []string{"keep the connections of removed services"}
		}
		if a.Restore {
			return []string{"restore IPVS settings"}
		}
		out := []string{fmt.Sprintf("ipvsadm --set %d %d %d", a.Timeouts.TCP/time.Second,
			a.Timeouts.TCPFin/time.Second,
			a.Timeouts.UDP/time.Second)}
		for _, v := range a.Sysctls {
			out = append(out, "sysctl "+v.Name+"="+v.Want)
		}
		return out
	case SyncDaemons:
		out := []string{fmt.Sprintf("sync daemons: %d", len(a.Run))}
		for _, r := range a.Run {
			out = append(out, "ipvsadm "+r.String())
		}
		return out
	case ApplyOps:
		done := len(d.kernel.Log)
		if err := d.kernel.Apply(a.Ops); err != nil {
			d.answers = append(d.answers, OpsFailed(err))
		}
		var out []string
		for _, op := range d.kernel.Log[done:] {
			for _, step := range op.Steps(nil) {
				out = append(out, step.String())
			}
		}
		return out
	case OrderDestinations:
		var out []string
		for _, e := range a.Table {
			have, _ := d.kernel.Entries([]ipvs.Key{e.Service.Key})
			moves := ipvs.Reorder(ipvs.Table{e}, have)
			_ = d.kernel.Apply(moves)
			for _, op := range moves {
				out = append(out, fmt.Sprintf("move %s to the end of %s", op.Destination.AddrPort(), e.Service.Key))
			}
		}
		return out
	case Report:
		en := a.Entry
		if d.causes {
			en.Detail += fmt.Sprintf(" [%d %s%s]", en.Cause, map[bool]string{true: "first "}[en.First],
				en.Trigger)
		}
		return []string{strings.Join(strings.Fields(fmt.Sprintf("# %s %s %s %s %s", en.Event, en.Instance,
			arrow(en),
			en.Reason, en.Detail)), " ")}
	}
	return []string{fmt.Sprintf("UNKNOWN ACTION %T", a)}
}

// message is the advert behind an authentication header.
func message(p vrrp.Packet) []byte {
	if p.Proto == vrrp.ProtocolAH {
		return p.Payload[vrrp.AHLen:]
	}
	return p.Payload
}

func arrow(en Entry) string {
	if en.From == "" {
		return ""
	}
	return en.From + "->" + en.To
}

func (d *director) parse(t *testing.T, td *datadriven.TestData) *config.Config {
	c, diags := config.Parse("test.conf", config.Files{"test.conf": td.Input}, config.Options{ConfigID: "d1"})
	if diags.HasErrors() {
		td.Fatalf(t, "%v", diags)
	}
	return c
}

// drain carries out what both machines want and prints it.
func (d *director) drain(b *strings.Builder) {
	arps := ""
	count := 0
	flush := func() {
		if count > 0 {
			fmt.Fprintf(b, "%8.3f  %s x%d\n", d.now.Seconds(), arps, count)
		}
		count = 0
	}
	var reached []Reached // by the vrrp worker
	actions := append(d.e.Ready(), d.s.Ready()...)
	for _, a := range actions {
		// The reading that counts a server's connections before its removal is answered at once, and not printed.
		if a == (ReadTable{}) && slices.ContainsFunc(actions, mayRemoveServer) {
			table, _ := d.kernel.Table()
			d.answers = append(d.answers, TableRead{Table: table})
			continue
		}
		if tell, ok := a.(TellReached); ok {
			reached = append(reached, tell.Services...)
		}
		if arp, ok := a.(SendARP); ok {
			line := fmt.Sprintf("arping -U -I %s %s", arp.Interface, arp.Addr)
			if line != arps {
				flush()
			}
			arps = line
			count++
			continue
		}
		flush()
		for _, line := range d.text(a) {
			fmt.Fprintf(b, "%8.3f  %s\n", d.now.Seconds(), line)
		}
	}
	flush()
	for _, r := range reached {
		d.e.Step(d.now, r)
	}
	if len(reached) > 0 {
		d.drain(b)
	}
	if len(d.answers) > 0 {
		ev := d.answers[0]
		d.answers = d.answers[1:]
		d.s.Step(d.now, ev)
		d.drain(b)
	}
}

// link tells of an interface, and with it which of the sources that are looked for the host lacks.
func (d *director) link(l Link) {
	d.links[l.Name] = l
	here := map[netip.Addr]bool{}
	for _, o := range d.links {
		for _, p := range slices.Concat(o.Addrs, o.Addrs6) {
			here[p.Addr()] = true
		}
	}
	for _, a := range d.watch[l.Name] {
		if !here[a] {
			l.Lacks = append(l.Lacks, a)
		}
	}
	d.e.Step(d.now, l)
}
