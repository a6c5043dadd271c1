package importer_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// In the settings below, % marks where the junk goes, and | separates lines. interface and
// virtual_router_id are missing, because keepalived does not start if they are malformed.
const (
	instanceSettings = `state MASTER%
priority 120%
advert_int 2%
version 3%
preempt_delay 9%
debug 2%
use_vmac v#%
use_vmac v# 02:00:00:00:01:#%
mcast_src_ip 198.51.100.7%
mcast_dst_ip 224.0.0.99%
unicast_src_ip 198.51.100.7%|unicast_peer {|198.51.100.2|}
unicast_ttl 9%|unicast_peer {|198.51.100.2|}
old_unicast_checksum never%|unicast_peer {|198.51.100.2|}
unicast_peer {|198.51.100.2%|198.51.100.3 min_ttl 3%|}
garp_master_delay 2%
garp_master_repeat 2%
garp_master_refresh 2%
garp_master_refresh_repeat 2%
garp_lower_prio_delay 2%
garp_lower_prio_repeat 2%
garp_extra_if all 5%
down_timer_adverts 2%
kernel_rx_buf_size 4096%
skip_check_adv_addr on%
strict_mode off%
smtp_alert on%
notify_priority_changes on%
lower_prio_no_advert on%
higher_prio_send_advert on%
nopreempt%
dont_track_primary%
notify_master /bin/true%
authentication {|auth_type PASS%|auth_pass secret|}
authentication {|auth_type PASS|auth_pass secret%|}
track_interface {|eth1 weight 5%|}
track_interface {|eth1 weight 5 reverse%|}
track_script {|web%|}
track_script {|web weight 5%|}
virtual_ipaddress_excluded {|10.1.0.0/16%|10.2.0.1 scope link%|10.3.0.1 label eth0:1%|}
virtual_routes {|10.1.0.0/16%|10.2.0.0/16 via 198.51.100.9%|10.3.0.0/16 dev eth1 table 5%|}
virtual_rules {|from 10.1.0.0/16 table 5 priority 7%|}`

	httpSettings = `connect_ip 192.0.2.9%
connect_port 81%
bindto 192.0.2.8%
bindto 192.0.2.8|bind_port 1081%
bind_if eth7%
fwmark 7%
connect_timeout 2%
retry 4%
nb_get_retry 4%
delay_before_retry 1.5%
delay_loop 6%
warmup 2%
alpha on%
log_all_failures on%
virtualhost www%
http_protocol 1.1%
http_protocol 1.0c%
fast_recovery off%
url {|path /b%|}
url {|path /b|digest a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1%|}
url {|path /b|status_code 204%|}
url {|path /b|status_code 204 300-399%|}
url {|path /b|virtualhost www%|}
url {|path /b|regex ok#%|}
url {|path /b|regex ok#|regex_no_match%|}
url {|path /b|regex ok#|regex_options dotall caseless%|}
url {|path /b|regex ok#|regex_min_offset 10%|}
url {|path /b|regex ok#|regex_max_offset 100%|}
url {|path /b|regex ok#|regex_stack 4096 8192%|}`
)

// writeSweeps writes a file of VRRP instances and a file of HTTP checks, with one block for each
// combination of a setting and a kind of junk after its value. It returns their paths.
func writeSweeps(t *testing.T) (paths []string) {
	sweep := func(name, head, settings string, block func(n int, lines string) string) {
		n := 0
		for setting := range strings.SplitSeq(settings, "\n") {
			for _, junk := range []string{";", "x", ",", " x", " ;"} {
				n++
				head += block(n, strings.NewReplacer("%", junk, "|", "\n", "#", fmt.Sprint(n)).Replace(setting))
			}
		}
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(head), 0o600); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	sweep("instances.conf", "vrrp_script web {\nscript /bin/true\n}\n", instanceSettings,
		func(n int, lines string) string {
			return fmt.Sprintf("vrrp_instance I%d {\ninterface eth0\nvirtual_router_id %[1]d\n"+
				"virtual_ipaddress {\n192.0.2.%[1]d\n}\n%s\n}\n", n, lines)
		})
	sweep("http.conf", "", httpSettings, func(n int, lines string) string {
		return fmt.Sprintf("virtual_server 192.0.2.1 %d {\nlb_algo rr\nlb_kind NAT\nprotocol TCP\n"+
			"real_server 192.0.2.2 %[1]d {\nHTTP_GET {\nurl {\npath /\n}\n%s\n}\n}\n}\n", n, lines)
	})
	return paths
}
