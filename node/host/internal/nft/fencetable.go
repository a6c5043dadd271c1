package nft

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// FenceTable is the name of two nftables tables, in the families arp and inet. They implement two
// fences:
//
//   - On evidence: while the set "running" is empty, an announcement of a VIP in "held" adds the VIP
//     to "lost", and the host stops answering for it. The daemon's heartbeat fills "running", so a
//     running daemon is never fenced.
//   - On time, for leases: the host answers for a VIP in "fenced" only while it is also in "alive".
//
// With FenceSpec.NeighboursOnly, the inet table drops no client packets, and has hooks only for IPv6 VIPs.
//
// One table in the netdev family could see both ARP and IP, but its chain would name a device, and
// a saved ruleset then fails to load at boot, before bonds and VLANs exist. The two tables share no
// set, so an IPv4 VIP is announced to each of them: see neigh.Sender.AnnounceTakeover.
//
// A daemon that runs under the name keepalived has its own tables: see OwnName.
const FenceTable = "quorate-fence"

const (
	fencePriority = -300 // before conntrack, IPVS and ordinary filters
	fenceSetSize  = 1 << 18
	maxSuccessors = 256
	guardSet      = "not_restored"
	// fenceBuffer is the socket buffer for one transaction, which lists every VIP.
	fenceBuffer = 16 << 20
)

var fenceFamilies = []nftables.TableFamily{nftables.TableFamilyARP, nftables.TableFamilyINet}

// setStyle is how rules change sets from the packet path.
type setStyle int

const (
	// dynamicSets have the flag "dynamic", and rules delete elements. Both need Linux 5.4.
	dynamicSets setStyle = iota
	// timeoutSets work on Linux 4.18. The flag "timeout" selects the same set implementation, and a
	// rule removes an element by letting it expire. They are only a fallback: expiry is not immediate,
	// and an upgrade could not take over the live sets of an earlier release, whose flags differ.
	timeoutSets
)

const (
	// expireSoon is one tick of the slowest kernel timer. A shorter timeout may be rounded to none.
	expireSoon = 10 * time.Millisecond
	// expireNever is for elements that stay until they are removed. Only an element that was added
	// with a timeout can be made to expire.
	expireNever = 10 * 365 * 24 * time.Hour
)

// fenceTransaction begins a transaction. It first checks that the kernel has nftables: otherwise the
// kernel sends one error for the whole transaction, and Flush waits forever for one per message.
func fenceTransaction() (*nftables.Conn, error) {
	c, err := nftables.New(nftables.WithSockOptions(func(c *netlink.Conn) error {
		return errors.Join(c.SetWriteBuffer(fenceBuffer), c.SetReadBuffer(fenceBuffer))
	}))
	if err == nil {
		_, err = c.ListTablesOfFamily(nftables.TableFamilyARP)
	}
	return c, err
}

// dialect is how the tables are adapted to a kernel. The zero value needs all features.
type dialect struct {
	style     setStyle
	passesNAT bool // without the expressions fib and notrack
}

// installFence writes both tables in one transaction. With replace, it deletes them first.
func installFence(spec FenceSpec, d dialect, replace bool) (*layout, error) {
	c, err := fenceTransaction()
	if err != nil {
		return nil, err
	}
	l := &layout{rules: map[part]int{}, elements: map[part]int{}, hooksIP: spec.hooksIP()}
	var existing []*nftables.Chain
	if !replace {
		if existing, err = c.ListChainsOfTableFamily(nftables.TableFamilyINet); err != nil {
			return nil, err
		}
	}
	for _, family := range fenceFamilies {
		t := c.AddTable(&nftables.Table{Name: OwnName(FenceTable), Family: family})
		if replace {
			c.DelTable(t)
			c.AddTable(t)
		}
		b := fenceBuilder{c: c, t: t, spec: spec, dialect: d, layout: l, hooked: map[string]bool{}}
		if family == nftables.TableFamilyARP {
			b.arp()
		} else {
			b.inet()
			b.unhook(existing)
		}
		if b.err != nil {
			return nil, b.err
		}
	}
	return l, c.Flush()
}

// RemoveFence deletes the tables, so the host answers for all its addresses.
func RemoveFence() error {
	c, err := fenceTransaction()
	if err != nil {
		return err
	}
	for _, family := range fenceFamilies {
		c.DelTable(c.AddTable(&nftables.Table{Name: OwnName(FenceTable), Family: family})) // it may not exist
	}
	return c.Flush()
}

// fenceBuilder queues the content of one table.
type fenceBuilder struct {
	c    *nftables.Conn
	t    *nftables.Table
	spec FenceSpec
	dialect
	layout *layout
	hooked map[string]bool // the base chains
	err    error

	lastSet    uint32
	running    *nftables.Set
	runningKey operand // has the same value in a heartbeat and in all traffic of its family
	guard      *nftables.Set
	control    *nftables.Chain
}

// vipSets are the sets of one address family.
type vipSets struct{ held, lost, fenced, alive *nftables.Set }

func (b *fenceBuilder) set(s nftables.Set) *nftables.Set {
	b.lastSet++ // the library's own counter is a global that the firewall's goroutine uses too
	s.Table, s.ID = b.t, uint32(b.t.Family)<<8|b.lastSet
	if s.Dynamic && b.style == timeoutSets {
		s.Dynamic, s.HasTimeout = false, true
	}
	// nft 1.1 aborts when it loads a rule for an existing set whose byte order is not recorded.
	s.KeyByteOrder = binaryutil.BigEndian
	if s.KeyType == nftables.TypeMark || s.KeyType == nftables.TypeNFProto {
		s.KeyByteOrder = binaryutil.NativeEndian
	}
	b.err = errors.Join(b.err, b.c.AddSet(&s, nil))
	return &s
}

func (b *fenceBuilder) add(s *nftables.Set, list []nftables.SetElement) {
	for chunk := range slices.Chunk(list, elementBatch) {
		b.err = errors.Join(b.err, b.c.SetAddElements(s, chunk))
	}
}

// chain returns an empty chain. Without a hook it is a jump target.
func (b *fenceBuilder) chain(name string, hook *nftables.ChainHook) *nftables.Chain {
	ch := &nftables.Chain{Table: b.t, Name: name}
	if hook != nil {
		priority := nftables.ChainPriority(fencePriority)
		ch.Type, ch.Hooknum, ch.Priority = nftables.ChainTypeFilter, hook, &priority
		b.hooked[name] = true
	}
	b.c.AddChain(ch)
	b.c.FlushChain(ch)
	return ch
}

// unhook deletes the table's base chains that are no longer needed, because even an empty one costs every packet.
func (b *fenceBuilder) unhook(existing []*nftables.Chain) {
	for _, ch := range existing {
		if ch.Table.Name == b.t.Name && ch.Hooknum != nil && !b.hooked[ch.Name] {
			unused := &nftables.Chain{Table: b.t, Name: ch.Name}
			b.c.FlushChain(unused)
			b.c.DelChain(unused)
		}
	}
}

func (b *fenceBuilder) rule(ch *nftables.Chain, parts ...terms) {
	b.layout.rules[part{b.t.Family, ch.Name}]++
	b.c.AddRule(&nftables.Rule{Table: b.t, Chain: ch, Exprs: slices.Concat(parts...)})
}

// begin creates what both tables have.
func (b *fenceBuilder) begin(key operand, keyType nftables.SetDatatype) {
	b.running = b.set(nftables.Set{Name: "running", KeyType: keyType, Dynamic: true, HasTimeout: true, Size: 16})
	b.runningKey = key
	b.addGuard()
	b.control = b.chain("control", nil)
}

// addGuard creates the set of notRestored.
func (b *fenceBuilder) addGuard() {
	b.guard = b.set(nftables.Set{Name: guardSet, KeyType: nftables.TypeMark, Dynamic: true, Size: 1})
	b.add(b.guard, []nftables.SetElement{{Key: []byte{0xff, 0xff, 0xff, 0xff}}})
}

// notRestored matches in the tables that this process installed, and not in a copy that was saved
// with "nft list ruleset" and loaded again. Such a copy looks exactly like the tables of a dead
// daemon, and would silence a VIP that keepalived or a later clusterd holds.
//
// The term adds to a set that is always full. That fails, which normally ends the rule. The kernel's
// invert flag makes the rule continue instead, and nft has no syntax for the flag, so a saved copy
// lacks it.
func (b *fenceBuilder) notRestored() terms {
	return terms{packetMark.load(), &expr.Dynset{SrcRegKey: 1, SetName: b.guard.Name, SetID: b.guard.ID,
		Operation: unix.NFT_DYNSET_OP_ADD, Invert: true}}
}

// daemonDead matches while the heartbeat is missing.
func (b *fenceBuilder) daemonDead() terms {
	return slices.Concat(notInSet(b.runningKey, b.running), b.notRestored())
}

// expired matches if the address in a field is in the timed fence and its lifetime has ended. The
// order of the lookups lets a packet for a leased VIP pass after the first.
func (b *fenceBuilder) expired(s vipSets, address field) terms {
	return slices.Concat(notInSet(address, s.alive), inSet(address, s.fenced), b.notRestored())
}

func (b *fenceBuilder) timed() bool { return len(b.spec.Lifetimes) > 0 }

// vipSets creates the sets of a family, fills "held" and empties "lost".
func (b *fenceBuilder) vipSets(ipv6 bool) (s vipSets) {
	suffix, key := "4", nftables.TypeIPAddr
	if ipv6 {
		suffix, key = "6", nftables.TypeIP6Addr
	}
	s.held = b.set(nftables.Set{Name: "held" + suffix, KeyType: key})
	s.lost = b.set(nftables.Set{Name: "lost" + suffix, KeyType: key, Dynamic: true, Size: fenceSetSize})
	s.fenced = b.set(nftables.Set{Name: "fenced" + suffix, KeyType: key, Dynamic: true, Size: fenceSetSize})
	s.alive = b.set(nftables.Set{Name: "alive" + suffix, KeyType: key, Dynamic: true, HasTimeout: true,
		Size: fenceSetSize})
	b.c.FlushSet(s.held)
	b.c.FlushSet(s.lost)
	if !b.timed() {
		b.c.FlushSet(s.fenced)
	}
	var held []nftables.SetElement
	seen := map[[16]byte]bool{} // a link-local VIP may be held on several interfaces
	for _, a := range b.spec.VIPs {
		if a.Is6() == ipv6 && !seen[a.As16()] {
			seen[a.As16()] = true
			held = append(held, nftables.SetElement{Key: a.AsSlice()})
		}
	}
	b.add(s.held, held)
	b.layout.elements[part{b.t.Family, s.held.Name}] = len(held)
	return s
}

// on adds the rule that carries out a command of a control packet.
func (b *fenceBuilder) on(match terms, at field, c command, actions ...terms) {
	b.rule(b.control, match, isCommand(at, c), slices.Concat(actions...), drop())
}

func isCommand(at field, c command) terms {
	return equals(at, binary.BigEndian.AppendUint32(nil, c.onWire())...)
}

func (b *fenceBuilder) onHeartbeat(at field) {
	b.on(nil, at, commandHeartbeat, updateSet(b.runningKey, b.running, max(b.spec.Heartbeat, time.Millisecond)))
}

// onLeases adds the commands of the timed fence for one family.
func (b *fenceBuilder) onLeases(family terms, at, address field, s vipSets) {
	if !b.timed() {
		return
	}
	fence := addToSet(address, s.fenced)
	if b.style == timeoutSets {
		fence = updateSet(address, s.fenced, expireNever)
	}
	for _, d := range b.spec.Lifetimes {
		b.on(family, at, command(d.Milliseconds()), updateSet(address, s.alive, d), fence)
	}
	b.onRemove(family, at, commandSilence, address, s.alive)
	b.onRemove(family, at, commandFree, address, s.fenced, s.alive)
}

// onRemove adds the rules for a command that removes an address from sets.
func (b *fenceBuilder) onRemove(family terms, at field, c command, address field, sets ...*nftables.Set) {
	var deletions terms
	for _, s := range sets {
		if b.style == timeoutSets { // without the lookup, the update would add a missing address
			b.rule(b.control, family, isCommand(at, c), inSet(address, s), updateSet(address, s, expireSoon))
		} else {
			deletions = append(deletions, deleteFromSet(address, s)...)
		}
	}
	b.on(family, at, c, deletions)
}

// arp drops requests for a silenced VIP, and this host's own requests in its name, from which
// neighbours would learn the wrong MAC address.
func (b *fenceBuilder) arp() {
	b.begin(arpProtocol, nftables.TypeEtherType)
	s := b.vipSets(false)
	in, out := b.chain("input", nftables.ChainHookRef(0)), b.chain("output", nftables.ChainHookRef(1))
	b.rule(in, isLoopback(inDevice), equals(arpOperation, controlOperation>>8, controlOperation&0xff),
		b.notRestored(), jump(b.control))
	b.onHeartbeat(arpTarget)
	b.onLeases(nil, arpTarget, arpSender, s)
	// Only a gratuitous ARP is evidence. A misconfigured real server sends ordinary requests from a VIP.
	b.rule(in, inSet(arpSender, s.held), inSet(arpTarget, s.held), b.daemonDead(), addToSet(arpSender, s.lost))
	b.rule(in, inSet(arpTarget, s.lost), b.daemonDead(), drop())
	b.rule(out, inSet(arpSender, s.lost), b.daemonDead(), drop())
	if b.timed() {
		b.rule(in, b.expired(s, arpTarget), drop())
		b.rule(out, b.expired(s, arpSender), drop())
	}
}
