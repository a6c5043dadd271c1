package host

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

// TestMailLikeKeepalived: a real keepalived and ours live through a start, a fault, its end and a
// stop, and send the same mails: as many, to the same people, with the same subject, headers and
// text.
func TestMailLikeKeepalived(t *testing.T) {
	testenv.Need(t, "keepalived")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.AddIP(t, hosttest.Bridge(t), "10.9.0.254/24")
	open := func(n int) *mailSide {
		s := &mailSide{dir: t.TempDir(), smtp: hosttest.NewSMTP(t, "10.9.0.254:0", 0)}
		s.set(t, "0")
		hosttest.Must(t, os.WriteFile(filepath.Join(s.dir, "conf"),
			fmt.Appendf(nil, mailConf, s.dir, s.smtp.Ln.Addr().(*net.TCPAddr).Port, n), 0o600))
		return s
	}
	ours, theirs := open(7), open(8)
	theirs.director = startKeepalived(t, "10.9.0.2/24", filepath.Join(theirs.dir, "conf"))
	ours.director = startDirector(t, "o", "10.9.0.1/24", filepath.Join(ours.dir, "conf"))
	both := []*mailSide{ours, theirs}
	told := func() string {
		return strings.Join(hosttest.Letters(ours.smtp), "\n") + "\n\n" +
			strings.Join(hosttest.Letters(theirs.smtp), "\n")
	}
	await := func(what string, times int, subjects ...string) {
		t.Helper()
		for _, s := range both {
			hosttest.Eventually(t, 20*time.Second, func() bool {
				for _, want := range subjects {
					if strings.Count(strings.Join(hosttest.Letters(s.smtp), "\n"), want) < times {
						return false
					}
				}
				return true
			}, func() string { return what + "\n" + told() + "\n" + s.log.String() })
		}
	}
	master := []string{"Instance V1 - Entering MASTER", "Instance V2 - Entering MASTER", "Group G - Entering MASTER"}
	await("start", 1, master...)
	for _, s := range both {
		s.set(t, "1")
	}
	await("fault", 1, "Instance V1 - Entering FAULT", "Group G - Entering FAULT")
	time.Sleep(500 * time.Millisecond)
	for _, s := range both {
		s.set(t, "0")
	}
	await("recovery", 2, master...)
	for _, s := range both {
		hosttest.Must(t, s.cmd.Process.Signal(unix.SIGTERM))
		_ = s.cmd.Wait()
	}
	a, b := hosttest.Letters(ours.smtp), hosttest.Letters(theirs.smtp)
	slices.Sort(a)
	slices.Sort(b)
	if !slices.Equal(a, b) {
		t.Errorf("ours:\n%s\ntheirs:\n%s", strings.Join(a, "\n"), strings.Join(b, "\n"))
	}
	t.Log(strings.Join(a, "\n"))
}

// mailSide is a daemon with a mail server of its own and a file that makes it faulty.
type mailSide struct {
	*director
	dir  string
	smtp *hosttest.SMTPServer
}

func (s *mailSide) set(t *testing.T, value string) {
	t.Helper()
	hosttest.Must(t, os.WriteFile(filepath.Join(s.dir, "trouble"), []byte(value+"\n"), 0o600))
}

const mailConf = `global_defs {
    router_id LB
    notification_email {
        ops@example.com
        two@example.com
    }
    notification_email_from lb@example.com
    smtp_server 10.9.0.254 %[2]d
    smtp_alert_vrrp true
}
vrrp_track_file trouble {
    file %[1]s/trouble
}
vrrp_sync_group G {
    group {
        V1
        V2
    }
    smtp_alert
}
vrrp_instance V1 {
    interface eth0
    virtual_router_id %[3]d1
    version 3
    advert_int 0.2
    smtp_alert
    track_file {
        trouble weight 0
    }
    virtual_ipaddress {
        10.9.0.%[3]d1
    }
}
vrrp_instance V2 {
    interface eth0
    virtual_router_id %[3]d2
    version 3
    advert_int 0.2
    virtual_ipaddress {
        10.9.0.%[3]d2
    }
}
vrrp_instance V3 {
    interface eth0
    virtual_router_id %[3]d3
    version 3
    advert_int 0.2
    smtp_alert false
    virtual_ipaddress {
        10.9.0.%[3]d3
    }
}
`
