package netnstests

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
)

// outageSite is a pair with nginx and examples/nginx.conf, under quorate or keepalived.
type outageSite struct {
	*waitingSite
	web   *nginxSite
	start func(d string) // its VRRP daemon, after a boot
}

func newOutageSite(b *testing.B, daemon, conf string) outageSite {
	s := outageSite{waitingSite: newWaitingSite(b, waitingConf{}, onRaft)}
	s.web = &nginxSite{s.world, pair, map[string]int{}}
	for _, d := range pair {
		s.web.startNginx(d)
	}
	if daemon == "quorate" {
		s.formCluster()
		s.ctl("d1", "push", s.write("nginx-pair.conf", conf), "--watch", "0")
		s.start = s.startDaemon
		return s
	}
	text, scripts, found := config.ForKeepalived("k", config.Files{"k": conf}, config.Options{}, s.dir)
	if found.HasErrors() {
		b.Fatal(found)
	}
	for path, script := range scripts {
		s.check(os.WriteFile(path, []byte(script), 0o755))
	}
	s.start = func(d string) { s.keepalived(d, s.write(d+".conf", text)) }
	s.startServing(vip, s.start, pair...)
	return s
}

// outages returns for how long no new client is served after a fault of the owner. The rounds differ in the
// moment between two adverts.
func (s outageSite) outages(fault, repair func(d string)) (list []time.Duration) {
	const rounds, settle, advert = 5, 6 * time.Second, 200 * time.Millisecond
	for round := range time.Duration(rounds) {
		time.Sleep(settle + round*advert/rounds)
		owner := s.owned(15*time.Second, "", vip, pair...)
		s.web.served(vip.String(), owner)
		began := time.Now()
		fault(owner)
		s.web.served(vip.String(), partnerOf(owner))
		list = append(list, time.Since(began))
		repair(owner)
	}
	return list
}

// BenchmarkProxyOutage has the figures of the README for a dead nginx and for a power loss.
func BenchmarkProxyOutage(b *testing.B) {
	needLab(b)
	testenv.Need(b, "nginx", "keepalived", "curl")
	example := string(readFile(b, "../examples/nginx.conf"))
	for _, c := range []struct{ name, daemon, conf string }{
		{"quorate", "quorate", example},
		{"dead_interval", "quorate", strings.Replace(example, "cluster {", "cluster {\ndead_interval 0.3", 1)},
		{"keepalived", "keepalived", example},
	} {
		b.Run(c.name, func(b *testing.B) {
			s := newOutageSite(b, c.daemon, c.conf)
			report := func(fault string, list []time.Duration) {
				b.ReportMetric(slices.Min(list).Seconds(), fault+"-least-s")
				b.ReportMetric(slices.Max(list).Seconds(), fault+"-most-s")
			}
			report("killed", s.outages(func(d string) { s.web.signal(killSignal, s.web.nginx(d, "")...) },
				s.web.startNginx))
			report("power", s.outages(s.cutPower, func(d string) {
				s.powerOff(d)
				s.boot(d)
				s.web.startNginx(d)
				s.start(d)
			}))
		})
	}
}
