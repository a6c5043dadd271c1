package nft

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node/host/internal/neigh"
)

// Firewall implements no_accept: it drops packets to and from a list of addresses. It uses its own
// table, which it deletes with the last address. Every change is one transaction.
type Firewall struct {
	known     bool         // installed matches the kernel
	installed []netip.Addr // sorted
	how       TableStyle   // of what is installed

	// Replace, if set, is called instead of replacing the kernel's table. It is for tests.
	Replace func(TableStyle, []netip.Addr) error
}

// TableStyle holds the settings nftables, nftables_priority and nftables_counters.
type TableStyle struct {
	Name     string
	priority int
	counters bool
}

// TableStyleOf returns the configured style, which is never the zero value.
func TableStyleOf(g config.Global) TableStyle {
	s := TableStyle{Name: cmp.Or(g.Nftables.V, OwnName(FirewallTable)), priority: firewallPriority,
		counters: g.NftablesCounters.V}
	if g.NftablesPriority.Set {
		s.priority = g.NftablesPriority.V
	}
	return s
}

const (
	// FirewallTable is the default name of the no_accept table.
	FirewallTable = "quorate"
	// firewallPriority precedes the usual rules, like that of keepalived 2.2.7.
	firewallPriority = -1
	elementBatch     = 512 // of a set, in one message
)

var errNoFirewall = errors.New("cannot enforce no_accept, so packets for the VIPs are still accepted. The " +
	"kernel may lack nf_tables")

func (s TableStyle) table() *nftables.Table {
	return &nftables.Table{Name: s.Name, Family: nftables.TableFamilyINet}
}

func refusedSets(t *nftables.Table) (v4, v6 *nftables.Set) {
	order := binaryutil.BigEndian
	return &nftables.Set{Table: t, Name: "refused4", KeyType: nftables.TypeIPAddr, KeyByteOrder: order},
		&nftables.Set{Table: t, Name: "refused6", KeyType: nftables.TypeIP6Addr, KeyByteOrder: order}
}

// ForeignTableError reports a table that holds another program's rules.
type ForeignTableError struct{ Name string }

func (e *ForeignTableError) Error() string {
	return fmt.Sprintf("clusterd cannot use the nftables table inet %s, because the table contains "+
		"another program's rules", e.Name)
}

// CheckTable returns a ForeignTableError if the table exists and its sets and chains are not ours. A
// marker would not work, because earlier releases set none.
func CheckTable(name string) error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	tables, err := c.ListTablesOfFamily(nftables.TableFamilyINet)
	k := slices.IndexFunc(tables, func(t *nftables.Table) bool { return t.Name == name })
	if err != nil || k < 0 {
		return err
	}
	sets, err := c.GetSets(tables[k])
	if err != nil {
		return err
	}
	chains, err := c.ListChainsOfTableFamily(nftables.TableFamilyINet)
	if err != nil {
		return err
	}
	var has []string
	for _, s := range sets {
		has = append(has, s.Name)
	}
	for _, ch := range chains {
		if ch.Table.Name == name {
			has = append(has, ch.Name)
		}
	}
	if slices.Sort(has); !slices.Equal(has, []string{"input", "output", "refused4", "refused6"}) {
		return &ForeignTableError{name}
	}
	return nil
}

// Adopt names a table that a killed worker may have left, so that the next Set removes it.
func (f *Firewall) Adopt(table string) { f.how = TableStyle{Name: table} }

// Installed returns the blocked addresses, sorted. The caller must not modify them.
func (f *Firewall) Installed() []netip.Addr { return f.installed }

// Set replaces the blocked addresses with a sorted list.
func (f *Firewall) Set(how TableStyle, list []netip.Addr) error {
	if f.how != how && f.how.Name != "" { // create the new table first, so that nothing gets through in between
		if err := f.change(how, list); err != nil {
			return errors.Join(err, f.Set(f.how, list)) // keep the old table
		}
	}
	f.how = how
	if f.known && slices.Equal(list, f.installed) {
		return nil
	}
	if f.known && len(list) > 0 && len(f.installed) > 0 && f.update(list) == nil {
		f.installed = slices.Clone(list)
		return nil
	}
	f.known = false // after a failure, the next call rebuilds the table
	if err := f.replace(how, list); err != nil {
		if len(list) == 0 {
			return nil // there is none to delete, or the kernel has no firewall
		}
		var theirs *ForeignTableError
		if errors.As(err, &theirs) {
			return err
		}
		return fmt.Errorf("%w (%w)", errNoFirewall, err)
	}
	f.known, f.installed = true, slices.Clone(list)
	return nil
}

// change rebuilds the table in a new style.
func (f *Firewall) change(how TableStyle, list []netip.Addr) error {
	was := f.how
	f.known, f.how = false, TableStyle{}
	if err := f.Set(how, list); err != nil {
		f.how = was
		return err
	}
	if was.Name != how.Name {
		_ = f.replace(was, nil) // there may be none
	}
	return nil
}

// Gone reports whether another program has removed the table.
func (f *Firewall) Gone() bool {
	if !f.known || len(f.installed) == 0 {
		return false
	}
	c, err := nftables.New()
	if err != nil {
		return false
	}
	t, err := c.ListTableOfFamily(f.how.Name, nftables.TableFamilyINet)
	if t != nil && err == nil {
		return false
	}
	f.known = false
	return true
}

// update adds and deletes only the elements that differ.
func (f *Firewall) update(list []netip.Addr) error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	missing := func(of, in []netip.Addr) []netip.Addr {
		return slices.DeleteFunc(slices.Clone(of),
			func(a netip.Addr) bool {
				_, ok := slices.BinarySearchFunc(in, a, netip.Addr.Compare)
				return ok
			})
	}
	v4, v6 := refusedSets(f.how.table())
	if err := elements(v4, v6, missing(f.installed, list), c.SetDeleteElements); err != nil {
		return err
	}
	if err := elements(v4, v6, missing(list, f.installed), c.SetAddElements); err != nil {
		return err
	}
	return c.Flush()
}

func elements(v4, v6 *nftables.Set, list []netip.Addr,
	do func(*nftables.Set, []nftables.SetElement) error) error {
	for _, s := range []*nftables.Set{v4, v6} {
		var all []nftables.SetElement
		for _, a := range list {
			if a.Is4() == (s == v4) {
				all = append(all, nftables.SetElement{Key: a.AsSlice()})
			}
		}
		for part := range slices.Chunk(all, elementBatch) {
			if err := do(s, part); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *Firewall) replace(how TableStyle, list []netip.Addr) error {
	if f.Replace != nil {
		return f.Replace(how, list)
	}
	return replaceTable(how, list)
}

// replaceTable creates the table, replacing any older one.
func replaceTable(how TableStyle, list []netip.Addr) error {
	if err := CheckTable(how.Name); err != nil {
		return err
	}
	c, err := nftables.New()
	if err != nil {
		return err
	}
	t := how.table()
	c.AddTable(t) // so that the deletion cannot fail
	c.DelTable(t)
	if len(list) == 0 {
		return c.Flush()
	}
	c.AddTable(t)
	v4, v6 := refusedSets(t)
	for _, s := range []*nftables.Set{v4, v6} {
		if err := c.AddSet(s, nil); err != nil {
			return err
		}
	}
	if err := elements(v4, v6, list, c.SetAddElements); err != nil {
		return err
	}
	priority := nftables.ChainPriority(how.priority)
	verdict := drop()
	if how.counters {
		verdict = slices.Concat(terms{&expr.Counter{}}, verdict)
	}
	for _, ch := range []struct {
		name     string
		hook     *nftables.ChainHook
		ip4, ip6 field
	}{
		{"input", nftables.ChainHookInput, ip4Dest, ip6Dest},
		{"output", nftables.ChainHookOutput, ip4Source, ip6Source},
	} {
		chain := c.AddChain(&nftables.Chain{Table: t, Name: ch.name, Type: nftables.ChainTypeFilter,
			Hooknum: ch.hook, Priority: &priority})
		rule := func(parts ...terms) {
			c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: slices.Concat(parts...)})
		}
		rule(equals(ipFamily, unix.NFPROTO_IPV4), inSet(ch.ip4, v4), verdict)
		// Neighbour discovery must pass, or the owner could not be resolved (RFC 4861 7.2.2, 7.3.3).
		for _, kind := range []byte{neigh.NeighbourSolicitation, neigh.NeighbourAdvertisement} {
			rule(equals(ipProtocol, neigh.ProtocolICMPv6), equals(icmpType, kind),
				terms{&expr.Verdict{Kind: expr.VerdictAccept}})
		}
		rule(equals(ipFamily, unix.NFPROTO_IPV6), inSet(ch.ip6, v6), verdict)
	}
	return c.Flush()
}
