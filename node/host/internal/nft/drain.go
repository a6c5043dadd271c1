package nft

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/stranded"
)

// While other directors finish the connections of a VIP, its owner has a netdev table for that VIP. The
// table sees the frames before the firewall and connection tracking do, and sends some out again with
// another destination.
//
//	vip        has the VIP until the deadline. Without it no rule matches, so a table that a dead daemon has
//	           left, or that was saved and loaded, does nothing after that time.
//	to_MAC     the connections of the director with that address
//	accepted   connections whose SYN has arrived here. A flood can fill it, which does no harm.
//	reused     the same once that is full, but only for listed connections, so it always has room

const (
	drainPrefix, passagePrefix = "quorate-drain", "to_"
	acceptedSize               = 1 << 17
	// passageBatch keeps a transaction within the socket buffer of a host without CAP_NET_ADMIN in the first
	// user namespace.
	passageBatch = 4 * elementBatch
)

// tableFor returns the table of a VIP. nft cannot load a name with a colon.
func tableFor(vip netip.Addr, f nftables.TableFamily) *nftables.Table {
	return &nftables.Table{Name: OwnName(drainPrefix) + "." + strings.ReplaceAll(vip.String(), ":", "_"),
		Family: f}
}

// DrainedVIPs returns the VIPs for which this daemon has a table of Forward or of Deafen.
func DrainedVIPs() []netip.Addr { return vipsOfTables(drainPrefix) }

// ForwardsTo returns the directors to which a VIP's table passes packets on. exists is false without a table.
func ForwardsTo(vip netip.Addr) (macs []stranded.MAC, exists bool) {
	c, err := nftables.New()
	if err != nil {
		return nil, false
	}
	sets, _ := c.GetSets(tableFor(vip, forwardFamily(vip))) // it fails without the table
	for _, s := range sets {
		digits, isPassage := strings.CutPrefix(s.Name, passagePrefix)
		if mac, _ := hex.DecodeString(digits); isPassage && len(mac) == len(stranded.MAC{}) {
			macs = append(macs, stranded.MAC(mac))
		}
	}
	return macs, len(sets) > 0
}

// HasExpired reports whether a VIP has a table whose deadline has passed. Its rules have noted no SYN since
// then.
func HasExpired(vip netip.Addr) bool {
	c, err := nftables.New()
	if err != nil {
		return false
	}
	elements, err := c.GetSetElements(&nftables.Set{Table: tableFor(vip, forwardFamily(vip)), Name: "vip"})
	return err == nil && len(elements) == 0
}

// Unforward performs stranded.Unforward.
func Unforward(vip netip.Addr) error { return removeTable(tableFor(vip, forwardFamily(vip))) }

// Forward performs stranded.Forward on the interface with an index.
func Forward(a stranded.Forward, index int) error {
	had, exists := ForwardsTo(a.VIP.Addr)
	t := tableFor(a.VIP.Addr, forwardFamily(a.VIP.Addr))
	if !exists && !a.Rewrite {
		return errors.New("another program has removed the nftables table " + t.Name)
	}
	c, err := fenceTransaction()
	if err != nil {
		return err
	}
	d := newDrainTable(c, t, a)
	if a.Rewrite {
		d.rewrite(index, had, exists)
		d.flush()
	}
	for _, p := range a.To {
		for batch := range slices.Chunk(p.Conns, passageBatch) {
			d.add(p.MAC, batch)
			d.flush()
		}
	}
	return d.err
}

// ProbeForward returns the error that Forward would have on this kernel. Like ProbeUntrack, it changes
// nothing.
func ProbeForward() error { return probeForward(forwardFamily(netip.IPv4Unspecified())) }

func probeForward(f nftables.TableFamily) error {
	c, err := fenceTransaction()
	if err != nil {
		return err
	}
	vip := stranded.VIP{Addr: netip.IPv4Unspecified(), Link: "lo"}
	d := newDrainTable(c, tableFor(vip.Addr, f),
		stranded.Forward{VIP: vip, To: []stranded.Passage{{Addr: vip.Addr}}})
	d.rewrite(loopback, nil, false)
	c.CreateTable(d.t)
	if d.flush(); errors.Is(d.err, unix.EEXIST) {
		return nil
	}
	return d.err
}

// drainTable queues the changes of one table.
type drainTable struct {
	stranded.Forward
	family
	c       *nftables.Conn
	t       *nftables.Table
	ingress *nftables.Chain
	lastSet uint32
	err     error
}

func newDrainTable(c *nftables.Conn, t *nftables.Table, a stranded.Forward) *drainTable {
	return &drainTable{Forward: a, family: familyOf(a.VIP.Addr), c: c, t: t,
		ingress: &nftables.Chain{Table: t, Name: "ingress"}}
}

func (d *drainTable) flush() {
	if d.err != nil {
		return
	}
	if err := d.c.Flush(); err != nil {
		d.err = fmt.Errorf("nftables: %w", firstRefusal(err))
	}
}

func (d *drainTable) passage(mac stranded.MAC) *nftables.Set {
	return &nftables.Set{Table: d.t, Name: passagePrefix + hex.EncodeToString(mac[:]),
		KeyType: d.connectionType()}
}

func (d *drainTable) create(s *nftables.Set) *nftables.Set {
	d.lastSet++
	s.Table, s.ID = d.t, d.lastSet
	d.err = errors.Join(d.err, d.c.AddSet(s, nil))
	return s
}

// notes returns a set that rules add connections to. It is in the style timeoutSets, which all kernels have.
func (d *drainTable) notes(name string, size uint32) *nftables.Set {
	return d.create(&nftables.Set{Name: name, KeyType: d.connectionType(), HasTimeout: true, Size: size})
}

func (d *drainTable) add(mac stranded.MAC, conns []stranded.Conn) {
	for chunk := range slices.Chunk(conns, elementBatch) {
		elements := make([]nftables.SetElement, len(chunk))
		for k, c := range chunk { // each part of a key fills whole words
			key := append(binary.BigEndian.AppendUint16(c.Client().Addr().AsSlice(), c.Client().Port()), 0, 0)
			elements[k].Key = append(binary.BigEndian.AppendUint16(key, c.Service().Port()), 0, 0)
		}
		d.err = errors.Join(d.err, d.c.SetAddElements(d.passage(mac), elements))
	}
}

func (d *drainTable) rule(parts ...terms) {
	isFamily := equals(metaKey(expr.MetaKeyPROTOCOL), d.etherType...)
	d.c.AddRule(&nftables.Rule{Table: d.t, Chain: d.ingress, Exprs: slices.Concat(isFamily,
		slices.Concat(parts...))})
}

func (d *drainTable) has(s *nftables.Set) terms {
	return append(d.connection(), &expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID})
}

func (d *drainTable) note(s *nftables.Set) terms {
	return append(d.connection(),
		&expr.Dynset{SrcRegKey: 1, SetName: s.Name, SetID: s.ID, Operation: unix.NFT_DYNSET_OP_ADD})
}

// rewrite replaces the rules and the deadline. had are the directors of an existing table.
func (d *drainTable) rewrite(index int, had []stranded.MAC, exists bool) {
	switch {
	case exists:
		d.c.FlushChain(d.ingress)
	case d.isRouted():
		d.c.AddChain(&nftables.Chain{Table: d.c.AddTable(d.t), Name: d.ingress.Name, Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(fencePriority)})
	default:
		d.c.AddChain(&nftables.Chain{Table: d.c.AddTable(d.t), Name: d.ingress.Name, Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookIngress, Priority: nftables.ChainPriorityRef(fencePriority),
			Device: d.VIP.Link})
	}
	for _, mac := range had {
		if !slices.ContainsFunc(d.To, func(p stranded.Passage) bool { return p.MAC == mac }) {
			d.c.DelSet(d.passage(mac))
		}
	}
	vip := d.create(&nftables.Set{Name: "vip", KeyType: d.address, HasTimeout: true,
		KeyByteOrder: binaryutil.BigEndian})
	d.c.FlushSet(vip)
	d.err = errors.Join(d.err, d.c.SetAddElements(vip,
		[]nftables.SetElement{{Key: d.VIP.Addr.AsSlice(), Timeout: d.For + stranded.KeepMargin}}))
	var passages []*nftables.Set
	for _, p := range d.To {
		passages = append(passages, d.create(d.passage(p.MAC)))
	}
	d.keepNewClients(vip, passages)
	if d.isRouted() {
		d.routeOn(passages, index)
		return
	}
	d.passOn(vip, passages, index)
}

// keepNewClients accepts all that belongs to another address, or to a connection that began on this host.
func (d *drainTable) keepNewClients(vip *nftables.Set, passages []*nftables.Set) {
	tcp := equals(ipProtocol, unix.IPPROTO_TCP)
	accepted, reused := d.notes("accepted", acceptedSize), d.notes("reused", 4*stranded.MaxPassed)
	d.rule(notInSet(d.dest, vip), accept())
	d.rule(tcp, hasFlag(flagSYN), d.note(accepted), accept())
	for _, listed := range passages {
		d.rule(tcp, hasFlag(flagSYN), d.has(listed), d.note(reused))
	}
	d.rule(tcp, hasFlag(flagSYN), accept())
	d.rule(tcp, d.has(accepted), accept())
	d.rule(tcp, d.has(reused), accept())
	d.rule(below(d.ttl, stranded.PassedTTL+1), accept())
}

// passOn copies "packet too big" to every director, because the kernels know best whose connection it
// concerns. It then restores the destination, by which a virtual interface gets the packet. The library has
// no fwd, so a TCP packet is copied and dropped.
func (d *drainTable) passOn(vip *nftables.Set, passages []*nftables.Set, index int) {
	mark := slices.Concat(d.setTTL(stranded.PassedTTL), fromEthernet(), etherSource.set(d.From[:]...))
	var toAll terms
	for k, p := range d.To {
		send := append(etherDest.set(p.MAC[:]...), &expr.Immediate{Register: 1, Data: number(uint32(index))},
			&expr.Dup{RegDev: 1, IsRegDevSet: true})
		d.rule(equals(ipProtocol, unix.IPPROTO_TCP), d.has(passages[k]), mark, send, drop())
		toAll = append(toAll, send...)
	}
	for _, own := range slices.Compact([]stranded.MAC{d.From, d.Virtual}) {
		d.rule(inSet(d.dest, vip), fromEthernet(), equals(etherDest, own[:]...), d.tooBig, mark, toAll,
			etherDest.set(own[:]...), accept())
	}
}

// Deafen drops the packets for an IPv6 VIP that are addressed to its virtual MAC address while another
// director has the VIP. A switch delivers them here if it floods, and from this host's first advert on. A
// kept address or a published port would then reset the other director's clients. The rule matches nothing
// while the virtual interface has the VIP, so it is harmless if it stays. For IPv4, rp_filter has that
// effect.
func Deafen(vip netip.Addr, virtual stranded.MAC) error {
	c, err := fenceTransaction()
	if err != nil {
		return err
	}
	t := tableFor(vip, nftables.TableFamilyIPv6)
	c.DelTable(c.AddTable(t))
	ch := c.AddChain(&nftables.Chain{Table: c.AddTable(t), Name: "prerouting", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(fencePriority)})
	c.AddRule(&nftables.Rule{Table: t, Chain: ch, Exprs: slices.Concat(equals(ip6Dest, vip.AsSlice()...),
		fromEthernet(), equals(etherDest, virtual[:]...),
		terms{&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true, FlagIIF: true},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: number(unix.RTN_LOCAL)}}, drop())})
	return firstRefusal(c.Flush())
}

// Undeafen removes the rule of Deafen.
func Undeafen(vip netip.Addr) error {
	if vip.Is4() {
		return nil
	}
	return removeTable(tableFor(vip, nftables.TableFamilyIPv6))
}
