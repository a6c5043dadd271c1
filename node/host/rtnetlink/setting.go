package rtnetlink

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Setting is a sysctl that elections need.
type Setting struct{ Path, Value string }

// Name is what sysctl calls it.
func (s Setting) Name() string {
	return strings.ReplaceAll(strings.TrimPrefix(s.Path, "/proc/sys/"), "/", ".")
}

// Set gives the sysctl its value, unless it has that already. What a kernel without IPv6 does not have is
// no error.
func (s Setting) Set() error {
	b, err := os.ReadFile(s.Path)
	if errors.Is(err, os.ErrNotExist) && strings.HasPrefix(s.Path, "/proc/sys/net/ipv6/") {
		return nil
	}
	if err == nil && strings.TrimSpace(string(b)) == s.Value {
		return nil
	}
	return s.write()
}

// linkAttributes are the sysctls of an interface that netlink can set, with their attribute numbers
// (IPV4_DEVCONF_* and IFLA_INET6_*). Netlink also works in a container whose /proc/sys is read-only.
var linkAttributes = map[string]int{
	"ipv4/rp_filter": 8, "ipv4/arp_filter": 13, "ipv4/arp_announce": 18, "ipv4/arp_ignore": 19,
	"ipv4/promote_secondaries": 20, "ipv4/accept_local": 23, "ipv6/addr_gen_mode": unix.IFLA_INET6_ADDR_GEN_MODE,
}

// write uses netlink only if the file is refused, because the kernel then announces a change of the link to
// every program that watches it.
func (s Setting) write() error {
	err := os.WriteFile(s.Path, []byte(s.Value), 0)
	words := strings.Split(strings.TrimPrefix(s.Path, "/proc/sys/net/"), "/")
	ofInterface := len(words) == 4 && words[1] == "conf"
	if err == nil || !ofInterface || linkAttributes[words[0]+"/"+words[3]] == 0 {
		return err
	}
	family, dev, attribute := words[0], words[2], linkAttributes[words[0]+"/"+words[3]]
	value, err := strconv.ParseInt(s.Value, 10, 32)
	if err != nil {
		return fmt.Errorf("set %s: %w", s.Name(), err)
	}
	spec := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	if family == "ipv4" {
		conf := spec.AddRtAttr(unix.AF_INET, nil).AddRtAttr(unix.IFLA_INET_CONF, nil)
		conf.AddRtAttr(attribute, nl.Uint32Attr(uint32(value)))
	} else {
		spec.AddRtAttr(unix.AF_INET6, nil).AddRtAttr(attribute, nl.Uint8Attr(uint8(value)))
	}
	req := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	req.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	req.AddData(nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(dev)))
	req.AddData(spec)
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("set %s: %w", s.Name(), err)
	}
	return nil
}

// Repair sets it again if somebody has changed it, and returns what it was then.
func (s Setting) Repair() (was string, changed bool) {
	b, err := os.ReadFile(s.Path)
	if was = strings.TrimSpace(string(b)); err != nil || was == s.Value { // its interface may be gone
		return "", false
	}
	return was, s.write() == nil
}

// PromoteSecondaries keeps the addresses of a subnet when the first of them goes.
func PromoteSecondaries(dev string) Setting {
	return Setting{filepath.Join("/proc/sys/net/ipv4/conf", dev, "promote_secondaries"), "1"}
}

// QuietIGMP sends no reports for 224.0.0.0/24, which switches forward anyhow (RFC 4541 2.1.2).
var QuietIGMP = Setting{"/proc/sys/net/ipv4/igmp_link_local_mcast_reports", "0"}
