package netnstests

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorate/internal/harness/testenv"
)

// browser starts a real one on a host of the world.
func (w *world) browser(host string) context.Context {
	testenv.Need(w, "chromium")
	there := w.lab.Host(host).Command(w.ctx, "sleep", "600") // has the namespaces that the browser enters
	if err := there.Start(); err != nil {
		w.Fatal(err)
	}
	path := w.write("browser", fmt.Sprintf("#!/bin/sh\nexec nsenter -t %d -n -m chromium \"$@\"\n",
		there.Process.Pid))
	if err := os.Chmod(path, 0o700); err != nil {
		w.Fatal(err)
	}
	ctx, cancel := chromedp.NewContext(w.ctx, chromedp.WithAllocatorOptions(chromedp.ExecPath(path),
		chromedp.IgnoreCertErrors, chromedp.NoSandbox, chromedp.StartTimeout(time.Minute),
		chromedp.Flag("disable-background-networking", true)))
	w.Cleanup(cancel)
	if err := chromedp.Do(ctx); err != nil {
		w.Fatal(err)
	}
	return ctx
}

// Somebody with nothing but a browser opens a link, sees who owns the address, and drains the
// owner. When the director behind the page is killed, the page goes on with another one by itself,
// and its visitor is still who he was.
func TestDashboard(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "client")
	w.form("d1", "d2", "d3")
	w.ctl("d1", "push", w.example("lvs-dr.conf"), "-m", "first")
	w.owned(15*time.Second, "d1", vip, "d1", "d2", "d3")
	link := ""
	for line := range strings.Lines(w.ctl("d2", "dashboard", "--link", "--role", "operator")) {
		if url, ok := strings.CutPrefix(line, "open"); ok {
			link = strings.TrimSpace(url)
		}
	}
	ctx := w.browser("client")
	read := func(selector string) string {
		rctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		text, err := chromedp.Run(rctx, chromedp.Text(selector))
		if err != nil {
			return err.Error()
		}
		return text
	}
	do := func(steps ...chromedp.Action[chromedp.Void]) {
		t.Helper()
		sctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		if err := chromedp.Do(sctx, steps...); err != nil {
			if picture, perr := chromedp.Run(ctx, chromedp.CaptureScreenshot()); perr == nil {
				_ = os.WriteFile(w.dir+"/page.png", picture, 0o600)
			}
			t.Fatalf("%v\n%s", err, read("body"))
		}
	}
	shows := func(selector string, want ...string) {
		t.Helper()
		w.eventually(30*time.Second, "the page shows "+strings.Join(want, ", "), func() string {
			text := read(selector)
			for _, s := range want {
				if !strings.Contains(text, s) {
					return text + "\n---- the whole page:\n" + read("body")
				}
			}
			return ""
		})
	}
	do(chromedp.Navigate(link), chromedp.WaitVisible("#addresses .row"))
	shows("#addresses", vip.String(), "d1")
	shows("#head", "seen from d2", "live")
	shows(".graphs", "Connections per second", "Packets per second", "Bytes per second")
	do(chromedp.Click(".servers a"))
	shows("#panel", "Real server 192.168.2.22", "last check", "3 configured", "Drain …")
	do(chromedp.Click("#panel button.plain"))

	do(chromedp.Click("#directors .card .button"), chromedp.WaitVisible("#panel input[name=why]"),
		chromedp.SendKeys("#panel input[name=why]", "new disk"), chromedp.Click("#panel button.go"))
	shows("#panel", "d1 is drained")
	w.owned(15*time.Second, "d2", vip, "d1", "d2", "d3")
	do(chromedp.Click("#panel button.plain"))
	shows("#addresses", "d1 → d2", "new disk")
	if out := w.ctl("d1", "audit"); !strings.Contains(out, "dashboard, from "+addresses["client"]) {
		t.Errorf("the audit does not say from where it came:\n%s", out)
	}

	w.kill("d2") // the owner, and the director that has served the page
	shows("#head", "seen from d", "live", "a director needs attention")
	if text := read("#head"); strings.Contains(text, "seen from d2") {
		t.Errorf("still the dead one:\n%s", text)
	}
	shows("#addresses", "d2 → d3")
	shows("#graph-notes", "traffic through d2")
	do(chromedp.Click("#directors .card .button"))
	shows("#panel", "Undrain d1?") // he may still do that
}
