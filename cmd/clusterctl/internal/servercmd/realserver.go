package servercmd

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/spf13/cobra"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/node/host/realserver"
)

const (
	realServerNotes = "/run/quorate-realserver"
	unitDir         = "/etc/systemd/system"
)

func RealServer(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{
		Use: "realserver", Short: "prepare this host as a real server for DR or TUN",
		Long: `Run these commands on the real servers. With lvs_method DR or TUN, packets
arrive addressed to the VIP. The real server must have the VIP configured, and
must not answer ARP for it. NAT needs no such setup.`,
		Example: "  clusterctl realserver setup --vip 192.0.2.80 --boot\n  clusterctl realserver undo --vip 192.0.2.80",
	}
	cmd.AddCommand(actionCmd(c, "setup", "add the VIPs to lo (or tunl0) and suppress ARP for them",
		realserver.Settings.Setup),
		actionCmd(c, "undo", `remove the VIPs and systemd units added `+
			`by "realserver setup"`, realserver.Settings.Undo))
	return cmd
}

func actionCmd(c *cli.Session, verb, short string, do func(realserver.Settings) ([]string, error)) *cobra.Command {
	var vips []string
	var tunnel, boot bool
	cmd := &cobra.Command{
		Use: verb + " --vip ADDRESS", Short: short, Args: console.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			r := realserver.Settings{Tunnel: tunnel, Notes: realServerNotes}
			for _, v := range vips {
				a, err := netip.ParseAddr(v)
				if err != nil || a.IsLoopback() || a.IsMulticast() || a.IsUnspecified() {
					return console.Usagef("--vip %q is not a valid VIP", console.Clean(v))
				}
				r.VIPs = append(r.VIPs, a)
			}
			did, err := do(r)
			if errors.Is(err, os.ErrPermission) {
				err = fmt.Errorf("%w; run this command as root", err)
			}
			if err == nil && (boot || verb == "undo") {
				var units []string
				units, err = updateBootUnits(verb, r, unitDir)
				did = append(did, units...)
			}
			perr := c.Print(map[string]any{"did": did}, func(w io.Writer) {
				for _, line := range did {
					console.Say(w, "%s\n", line)
				}
				if len(did) == 0 && err == nil {
					console.Say(w, "nothing to do\n")
				}
			})
			return errors.Join(err, perr)
		},
	}
	cmd.Flags().StringSliceVar(&vips, "vip", nil, "comma-separated `VIPs` of the services")
	cmd.Flags().BoolVar(&tunnel, "tunnel", false, "configure for lvs_method TUN (IP in IP)")
	if verb == "setup" {
		cmd.Flags().BoolVar(&boot, "boot", false, "also install a systemd unit that repeats the setup at boot")
	}
	_ = cmd.MarkFlagRequired("vip")
	return cmd
}

// updateBootUnits installs or removes one systemd unit per VIP, so that each VIP can be removed
// separately.
func updateBootUnits(verb string, r realserver.Settings, dir string) (did []string, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	for _, a := range r.VIPs {
		unit := "quorate-realserver-" + a.StringExpanded() + ".service"
		if a.Is4() {
			unit = "quorate-realserver-" + a.String() + ".service"
		}
		path := filepath.Join(dir, unit)
		if verb == "undo" {
			if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
				continue
			}
			did = append(did, "systemctl disable "+unit, "rm "+path)
			if out, err := exec.Command("systemctl", "disable", unit).CombinedOutput(); err != nil {
				return did, fmt.Errorf("systemctl disable %s: %w: %.200s", unit, err, out)
			}
			if err := os.Remove(path); err != nil {
				return did, err
			}
			continue
		}
		args := "realserver setup --vip " + a.String()
		if r.Tunnel {
			args += " --tunnel"
		}
		text := fmt.Sprintf("[Unit]\nDescription=address of the virtual service %s\nAfter=network-pre.target\nBefore=network-online.target\n\n"+
			"[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=%s %s\n\n[Install]\nWantedBy=multi-user.target\n", a, self, args)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return did, fmt.Errorf("cannot install the systemd unit: %w; arrange another way to run "+
				"this command at boot", err)
		}
		did = append(did, "wrote "+path, "systemctl enable "+unit)
		if out, err := exec.Command("systemctl", "enable", unit).CombinedOutput(); err != nil {
			return did, fmt.Errorf("systemctl enable %s: %w: %.200s", unit, err, out)
		}
	}
	return did, nil
}
