package pushcmd

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/node"
)

// vridLine is one router that uses a VRID on one segment, as reported by one director.
type vridLine struct {
	VRID      int      `json:"vrid"`
	Family    string   `json:"family"`
	Node      string   `json:"node"` // the reporting director
	Interface string   `json:"interface"`
	Who       string   `json:"who"` // ours or foreign
	Address   string   `json:"address,omitempty"`
	MAC       string   `json:"mac,omitempty"`
	Priority  int      `json:"priority"`
	VIPs      []string `json:"vips"`
	// Last is the time of its latest advert, by the clock of the director that was asked.
	Last time.Time `json:"last,omitzero"`
	Note string    `json:"note,omitempty"`
}

// vridList is what clusterctl vrid list -o json prints.
type vridList struct {
	VRIDs []vridLine `json:"vrids"`
	Free  []int      `json:"free"` // the ten lowest IDs that no director uses or receives
}

func VRID(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "vrid", Short: "list or change virtual router IDs (VRIDs)"}
	cmd.AddCommand(&cobra.Command{
		Use: "list", Short: "list the VRIDs in use and suggest free ones",
		Args: console.NoArgs,
		Long: `List the virtual router IDs that the directors use or receive adverts for,
including those of foreign VRRP routers, and suggest unused IDs.

An ID counts as free 10 seconds after its router announces that it is stopping,
or after 5 minutes without an advert. The HEARD column shows the time since the
last advert.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), 10*time.Second)
			defer done()
			st, err := health.Of(ctx, cl)
			if err != nil {
				return err
			}
			l := listVRIDs(st)
			return c.Print(l, func(w io.Writer) { showVRIDs(w, l, st.Time) })
		},
	}, vridMoveCmd(c))
	return cmd
}

func listVRIDs(st *health.Status) vridList {
	l := vridList{VRIDs: []vridLine{}}
	used := map[int]bool{}
	for _, n := range st.Nodes {
		for _, in := range n.Instances {
			used[in.VRID] = true
			family := "ipv4"
			if len(in.VIPs) > 0 && strings.Contains(in.VIPs[0], ":") {
				family = "ipv6"
			}
			l.VRIDs = append(l.VRIDs, vridLine{VRID: in.VRID, Family: family, Node: n.Name,
				Interface: in.Interface, Who: "ours",
				Priority: in.Priority, VIPs: in.VIPs, Note: in.Name + " " + in.State})
		}
		for _, h := range n.Heard {
			if h.Left {
				continue
			}
			used[h.VRID] = true
			if sentByMember(st, h) {
				continue
			}
			x := vridLine{VRID: h.VRID, Family: h.Family, Node: n.Name, Interface: h.Interface,
				Who: "foreign", Address: h.Address.String(), MAC: h.MAC,
				Priority: h.Priority, VIPs: h.VIPs, Last: h.Last.Add(-n.Ahead)}
			switch {
			case h.Rejected != "":
				x.Note = "CONFLICT: same VRID, but the directors reject this router's adverts (reason: " +
					h.Rejected + ")"
			case h.Ours:
				x.Note = "competes with the directors for MASTER (normal while migrating from keepalived)"
			}
			l.VRIDs = append(l.VRIDs, x)
		}
	}
	slices.SortStableFunc(l.VRIDs, func(a, b vridLine) int {
		return cmp.Or(cmp.Compare(a.VRID, b.VRID), cmp.Compare(a.Family, b.Family),
			-cmp.Compare(a.Who, b.Who), cmp.Compare(a.Node, b.Node))
	})
	l.Free = node.FreeVRIDs(used, 10)
	return l
}

// sentByMember reports whether a director sent the adverts. Over IPv6 their source is a link-local
// address, and the sender may no longer be the owner.
func sentByMember(st *health.Status, h node.HeardRouter) bool {
	for _, n := range st.Nodes {
		if at, err := netip.ParseAddrPort(n.Address); err == nil && at.Addr().Unmap() == h.Address {
			return true
		}
		if slices.Contains(n.Sources, h.Address) {
			return true
		}
		for _, in := range n.Instances {
			if in.Source == h.Address || in.VRID == h.VRID && in.State == "MASTER" && in.Master == h.Address {
				return true
			}
		}
	}
	return false
}

func showVRIDs(w io.Writer, l vridList, now time.Time) {
	tw := console.Table(w)
	console.Say(tw, "VRID\tFAMILY\tWHO\tSEEN BY\tSENDER\tMAC\tPRIORITY\tVIPS\tHEARD\tNOTE\n")
	for _, x := range l.VRIDs {
		vips := strings.Join(x.VIPs, " ")
		if len(x.VIPs) > 3 {
			vips = fmt.Sprintf("%s and %d more", strings.Join(x.VIPs[:3], " "), len(x.VIPs)-3)
		}
		heard := "-"
		if !x.Last.IsZero() {
			heard = max(0, now.Sub(x.Last)).Round(time.Second).String() + " ago"
		}
		console.Say(tw, "%d\t%s\t%s\t%s:%s\t%s\t%s\t%d\t%s\t%s\t%s\n", x.VRID, x.Family, x.Who, x.Node,
			x.Interface, cmp.Or(x.Address, "-"), cmp.Or(x.MAC, "-"), x.Priority,
			cmp.Or(vips, "-"), heard, console.Clean(x.Note))
	}
	_ = tw.Flush()
	free := strings.Trim(fmt.Sprint(l.Free), "[]")
	if free == "" {
		free = "none. One host is probably advertising every VRID; its MAC address is in the table above"
	}
	console.Say(w, "\nfree (no adverts seen): %s\n", free)
}
