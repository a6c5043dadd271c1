package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// The simulated checks have the verdicts that TestFaultsLikeKeepalived in checker/probe demands of the real ones.
func TestCheckVerdicts(t *testing.T) {
	const hung, refusing, silent, unplugged, crashed = "server rs1 hang", "server rs1 refuse", "server rs1 down",
		"nic rs1 down", "crash rs1"
	for check, kept := range map[string][]string{
		"TCP_CHECK {":                   {hung},
		"HTTP_GET {;url {;path /;}":     nil,
		"SMTP_CHECK {":                  nil,
		"REDIS_CHECK {":                 nil,
		"DNS_CHECK {":                   nil,
		"UDP_CHECK {":                   {hung, silent},
		"UDP_CHECK {;require_reply":     nil,
		"PING_CHECK {":                  {hung, refusing, silent}, // its kernel answers
		"TCP_CHECK {;bindto 10.0.0.199": {hung, refusing, silent, unplugged, crashed},
	} {
		conf := oneVIP + strings.ReplaceAll("\nvirtual_server 10.0.0.100 80 {;protocol TCP;lb_algo rr;lb_kind DR;"+
			"delay_loop 2;real_server 10.0.0.221 80 {;"+check+";retry 1;};};};", ";", "\n")
		for _, fault := range []string{hung, refusing, silent, unplugged, crashed} {
			weight := "none"
			if slices.Contains(kept, fault) {
				weight = "1"
			}
			s := new(Session)
			for _, line := range []string{"world nodes=(d1,d2) client=c1 real=(rs1) seed=1", "conf d1 d2", "run 20s",
				"expect server=rs1 weight=1", fault, "run 70s", fmt.Sprint("expect server=rs1 weight=", weight), "check"} {
				input := ""
				if strings.HasPrefix(line, "conf") {
					input = conf
				}
				if out, err := s.Exec(line, input); err != nil || strings.Contains(out, "VIOLATED") {
					t.Errorf("%s after %q: %s: %v\n%s", check, fault, line, err, out)
					break
				}
			}
		}
	}
}
