package pushcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/config"
	"quorate/internal/program/console"
)

func vridMoveCmd(c *cli.Session) *cobra.Command {
	p := pusher{c: c}
	var to string
	cmd := &cobra.Command{Use: "move INSTANCE",
		Short: "change the virtual_router_id of an instance",
		Args:  console.OneArg("INSTANCE"),
		Long: `Change an instance's virtual_router_id in the active configuration, and push the
result. Nothing else changes, and the VIPs never have two owners during the
change. --to auto picks an ID that no router has been seen using.

This resolves a VRID conflict only. A foreign VRRP router that also claims the
same VIPs continues to claim them.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.ClientFor(cmd.Context(), p.totalTimeout())
			defer done()
			st, err := health.Of(ctx, cl)
			if err != nil {
				return err
			}
			id := 0
			if to != "auto" {
				if id, err = strconv.Atoi(to); err != nil || id < 1 || id > 255 {
					return console.Usagef("--to %s: must be auto or a number from 1 to 255", to)
				}
			} else if free := listVRIDs(st).Free; len(free) > 0 {
				id = free[0]
			} else {
				return api.Errorf(api.CodeConflict,
					"no VRID is free: adverts were seen for all of them; see clusterctl vrid list")
			}
			g, err := cl.Generation(ctx, 0)
			if err != nil {
				return err
			}
			old, err := moveVRID(g.Main, g.Files, st.Names(), args[0], id)
			if err != nil {
				return err
			}
			if p.ifRev < 0 {
				p.ifRev = g.Number
			}
			p.req.Main, p.req.Files = g.Main, g.Files
			p.req.Message = cmp.Or(p.req.Message, fmt.Sprintf("virtual_router_id of %s: %s -> %d", args[0],
				old, id))
			if c.Output == "table" {
				console.Say(c.Out, "change     %s\n", console.Clean(p.req.Message))
				for _, who := range claimants(st, args[0]) {
					console.Say(c.Out, "warning    %s. A new VRID does not resolve that conflict; stop "+
						"VRRP on that router\n", who)
				}
			}
			return p.push(ctx, cl)
		},
	}
	p.addFlags(cmd)
	cmd.Flags().StringVar(&to, "to", "auto", "new virtual router `ID`, or auto")
	return cmd
}

// claimants lists the foreign VRRP routers that advertise an instance's VIPs.
func claimants(st *health.Status, instance string) (list []string) {
	var vips []string
	on := map[string]string{} // its interface on each director
	for _, n := range st.Nodes {
		for _, in := range n.Instances {
			if in.Name == instance {
				vips, on[n.Name] = append(vips, in.VIPs...), in.Interface
			}
		}
	}
	for _, x := range listVRIDs(st).VRIDs {
		at := slices.IndexFunc(x.VIPs, func(v string) bool {
			a, _ := health.VIPAddr(v)
			return slices.Contains(vips, v) && (!a.IsLinkLocalUnicast() || x.Interface == on[x.Node])
		})
		if at < 0 || x.Who != "foreign" {
			continue
		}
		if who := fmt.Sprintf("%s (%s) also advertises %s", x.Address, x.MAC, x.VIPs[at]); !slices.Contains(list, who) {
			list = append(list, who)
		}
	}
	return list
}

// moveVRID replaces an instance's VRID in every line that a director reads it from, and returns the old
// VRID.
func moveVRID(main string, files map[string]string, directors []string, instance string,
	id int) (old string, err error) {
	var at []config.Pos
	var known []string
	for _, d := range directors {
		cfg, _ := config.Parse(main, config.Files(files), config.Options{ConfigID: d, NoServices: true})
		for _, i := range cfg.Instances {
			if known = append(known, i.Name); i.Name == instance && !slices.Contains(at, i.VRID.Pos) {
				at = append(at, i.VRID.Pos)
			}
		}
	}
	if len(at) == 0 {
		slices.Sort(known)
		return "", console.Usagef("there is no vrrp_instance %s (configured instances: %s)", instance,
			cmp.Or(strings.Join(slices.Compact(known), ", "), "none"))
	}
	for _, p := range at {
		lines := strings.SplitAfter(files[p.File.String()], "\n")
		line, from := "", int(p.Column)-1
		if k := int(p.Line) - 1; k >= 0 && k < len(lines) {
			line = lines[k]
		}
		end := from
		for end < len(line) && line[end] >= '0' && line[end] <= '9' {
			end++
		}
		if from < 0 || end <= from {
			return "", api.Errorf(api.CodeConflict, "%s:%d: the virtual_router_id of %s is not a literal number",
				p.File, p.Line, instance).WithHint("run clusterctl edit and change the VRID where it is defined")
		}
		old = line[from:end]
		lines[p.Line-1] = line[:from] + strconv.Itoa(id) + line[end:]
		files[p.File.String()] = strings.Join(lines, "")
	}
	return old, nil
}
