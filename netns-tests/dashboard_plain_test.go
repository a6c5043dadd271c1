package netnstests

import (
	"context"
	"flag"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorate/internal/harness/manual"
	"quorate/internal/harness/testenv"
)

var dashboardPicture = flag.String("dashboard-picture", "", "file for a picture of TestDashboardWithoutLVS")

// The dashboard of examples/nginx.conf, after nginx has stopped on the owner, speaks only of what that site has.
func TestDashboardWithoutLVS(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nginx")
	d := newDesk(t, "<!-- needs nginx -->", []manual.Step{{Command: "clusterctl init"}})
	run := func(host, command string) { d.must(manual.Step{Host: host, Command: command}) }
	run("d1", "clusterctl init --name d1 --address 192.168.2.210 --uses 2 && systemctl start clusterd && ./nginx.sh d1")
	for _, host := range []string{"d2", "d3"} {
		run(host, "clusterctl join --name "+host+" --address "+addresses[host])
		run(host, "systemctl start clusterd && ./nginx.sh "+host)
	}
	run("d1", "clusterctl push examples/nginx.conf -m 'one address for nginx' && clusterctl wait --for=healthy")
	run("d1", "clusterctl wait --for=vip=192.168.2.240=d1 --timeout 1s || clusterctl failover WEB --to d1 --yes")
	lines, err := d.typed(manual.Step{Host: "d2", Command: "clusterctl dashboard --link | awk '/^open/ { print $2 }'"})
	d.check(err)
	ctx, cancel := context.WithTimeout(d.browser("client"), 2*time.Minute)
	defer cancel()
	d.check(chromedp.Do(ctx, chromedp.EmulateViewport(1280, 720), chromedp.Navigate(lines[0]),
		chromedp.WaitVisible("#addresses .row"), chromedp.Click(".zoom a:last-child"),
		chromedp.WaitVisible(".zoom a:last-child[aria-current]")))
	if *dashboardPicture != "" {
		time.Sleep(30 * time.Second) // to fill the timeline
	}

	run("d1", "systemctl stop nginx")
	var page string
	d.eventually(30*time.Second, "the page shows the move", func() string {
		page, err = chromedp.Run(ctx, chromedp.Text("body"))
		d.check(err)
		moved := strings.Contains(page, "d1 → d") && strings.Contains(page, "priority 100 instead of 200")
		// Both backups can take over at once, and the one that yields then drains for a moment.
		if moved && !strings.Contains(page, "watching for late") {
			return ""
		}
		return page
	})
	for _, noise := range []string{"connections", "synced", "nginx script nginx"} {
		if strings.Contains(page, noise) {
			t.Errorf("the page has %q:\n%s", noise, page)
		}
	}
	if *dashboardPicture != "" {
		time.Sleep(15 * time.Second)
		picture, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
		d.check(err)
		d.check(os.WriteFile(*dashboardPicture, picture, 0o644))
	}

	d.check(chromedp.Do(ctx, chromedp.Click("#directors .card:nth-child(2) .button"),
		chromedp.WaitVisible("#panel input[name=why]"), chromedp.Click("#panel button[form=dismiss]"),
		chromedp.WaitVisible("body:has(#panel:not([open]))")))
	run("d1", "! clusterctl status | grep drained")
}
