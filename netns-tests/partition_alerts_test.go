package netnstests

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// In a full partition nobody sees both owners. After it, one notification and one director's counter
// report the split brain.
func TestSplitBrainOfPartitionIsReported(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	directors := []string{"d1", "d2", "d3"}
	w := newWorld(t, "d1", "d2", "d3", "client")
	box := w.hook("client")
	w.form(directors...)
	w.ctl("d1", "push", w.write("k.conf", `cluster {
    takeover vrrp
    webhook json http://`+addresses["client"]+`:8080 severity info
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress { `+vip.String()+` }
}
`))
	// notified waits for an alert, and returns its text after its code.
	notified := func(part string) (text string) {
		t.Helper()
		w.eventually(100*time.Second, "an alert says "+part, func() string {
			var all []string
			for _, m := range box.all() {
				for _, a := range m.Alerts {
					if text = a.Code + " " + a.What; strings.Contains(text, part) {
						return ""
					}
					all = append(all, text)
				}
			}
			return fmt.Sprintf("there are only %q", all)
		})
		return text
	}
	notified("is now owned by d1")
	cut := time.Now()
	w.drops("iifname d1 oifname { d2, d3 }", "iifname { d2, d3 } oifname d1")
	notified("moved from d1 to d2")
	notified("member.unreachable d1 ")
	w.drops()
	partition := time.Since(cut)

	text := notified("(split brain: d1 + d2); the owner is now d1")
	lasted, err := time.ParseDuration(regexp.MustCompile(`\d\w*s`).FindString(text))
	if err != nil || (partition-lasted).Abs() > 6*time.Second {
		t.Errorf("the partition lasted %v: %s", partition, text)
	}
	var counted float64
	counter := regexp.MustCompile(`(?m)^quorate_vrrp_two_owners_seconds_total\S+ (\S+)$`)
	for _, d := range directors {
		found := counter.FindStringSubmatch(w.ownMetrics(d))
		if found == nil {
			t.Fatalf("%s has no counter", d)
		}
		seconds, err := strconv.ParseFloat(found[1], 64)
		if err != nil {
			t.Fatal(err)
		}
		counted += seconds
	}
	if d := counted - lasted.Seconds(); d < -1 || d > 3 {
		t.Errorf("the directors count %.1f s in all: %s", counted, text)
	}
	for _, m := range box.all() {
		t.Log(m.Text)
	}
}

// ownMetrics scrapes a director through its control socket.
func (w *world) ownMetrics(host string) string {
	w.Helper()
	c := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", w.socket(host))
		}}}
	res, err := c.Get("http://" + host + "/metrics")
	if err != nil {
		w.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		w.Fatal(err)
	}
	return string(text)
}
