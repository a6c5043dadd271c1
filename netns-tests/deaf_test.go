package netnstests

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// drops has the switch drop what these nftables matches name, and nothing else; none: nothing.
func (w *world) drops(what ...string) {
	w.Helper()
	rules := "add table bridge cut\ndelete table bridge cut\n" +
		"table bridge cut {\nchain f {\ntype filter hook forward priority 0\n"
	for _, match := range what {
		rules += match + " drop\n"
	}
	path, _ := testenv.Find("nft")
	c := w.lab.Switch().Command(w.ctx, path, "-f", "-")
	c.Stdin = strings.NewReader(rules + "}\n}\n")
	if out, err := c.CombinedOutput(); err != nil {
		w.Fatalf("nft on the switch: %v: %s", err, out)
	}
}

// A backup that alone does not hear the owner asks the others, and is no second owner for as long
// as that lasts. An owner that has died is replaced no later for it.
func TestDeafBackup(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2", "d3")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	// Nobody hears anybody, as where a firewall passes TCP and no VRRP. The owner says on the streams
	// that it is, and answers pings.
	w.drops("ip protocol 112")
	w.ctl("d1", "push", w.example("lvs-dr.conf"), "-m", "first")
	w.runs(1, directors...)
	w.owned(15*time.Second, "d1", vip, directors...)

	time.Sleep(time.Second) // the others have taken over and yielded
	w.steady(8*time.Second, "d1", vip, directors...)
	w.drops()

	deaf := func() bool {
		return strings.Contains(w.tryCtl("d3", "status").out,
			"receives no adverts from the owner 192.168.2.210")
	}
	w.drops("iifname d1 oifname d2 ip protocol 112")
	w.steady(12*time.Second, "d1", vip, directors...)
	if !deaf() {
		t.Errorf("nobody says that d2 is deaf: %s", w.tryCtl("d3", "status"))
	}
	w.drops()
	w.eventually(10*time.Second, "d2 hears again", func() string {
		if deaf() {
			return "it is called deaf"
		}
		return ""
	})
	w.kill("d1")
	w.takesOver("d1", "d2", "d3")
}

// An owner whose adverts do not arrive gives way to the backup that takes over, at that backup's
// second advert if the two can speak otherwise and at its second announcement if not, and comes back when they arrive again.
func TestUnheardOwner(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2", "d3")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	conf, err := os.ReadFile(w.example("lvs-dr.conf"))
	if err != nil {
		t.Fatal(err)
	}
	// With fast takeover the successor would win by its raised priority.
	w.ctl("d1", "push", w.write("slow.conf", string(conf)+"cluster {\n dead_interval 0\n}\n"), "-m", "first")
	w.runs(1, directors...)
	w.owned(15*time.Second, "d1", vip, directors...)

	// wrong is for how long there was not one owner until there was another one.
	wrong := func(next string, d time.Duration) (none, more time.Duration) {
		t.Helper()
		last, now := time.Now(), []string(nil)
		for end := last.Add(d); time.Now().Before(end); time.Sleep(time.Millisecond) {
			now = w.owners(vip, directors...)
			step := time.Since(last)
			last = last.Add(step)
			switch len(now) {
			case 0:
				none += step
			case 1:
			default:
				more += step
			}
		}
		if len(now) != 1 || now[0] != next {
			t.Errorf("owned by %v, want %s", now, next)
		}
		t.Logf("%s becomes owner: %v without one, %v with two", next, none, more)
		return none, more
	}
	w.drops("iifname d1 ip protocol 112", "iifname d1 ip protocol icmp")
	if none, more := wrong("d2", 12*time.Second); none > 0 || more > time.Second+slack {
		t.Errorf("%v without an owner, %v with two", none, more)
	}
	if st := w.tryCtl("d3", "status"); !strings.Contains(st.out, "adverts are not delivered") {
		t.Errorf("nobody says that d1 is not heard: %s", st)
	}
	w.drops()
	if none, more := wrong("d1", 8*time.Second); none > slack || more > slack {
		t.Errorf("%v without an owner, %v with two", none, more)
	}

	// All that d1 sends is lost, so that the directors do not hear each other on the stream either.
	w.drops("iifname d1")
	if none, more := wrong("d2", 12*time.Second); none > 0 || more > 5*time.Second+slack {
		t.Errorf("%v without an owner, %v with two", none, more)
	}
}

// An owner that gets nothing of what is sent to it goes on announcing the address. The next director
// takes over all the same, and clients reach that one until the owner gets something again.
func TestCutOffOwner(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2", "d3", "client")
	directors := []string{"d1", "d2", "d3"}
	for _, d := range directors {
		w.web(d)
	}
	w.form(directors...)
	conf := w.write("k.conf", `cluster {
    sign_adverts on
    dead_interval 3
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress { `+vip.String()+` }
}
`)
	w.eventually(10*time.Second, "new members have the advert keys, and take the push", func() string {
		if r := w.tryCtl("d1", "push", conf); r.code != 0 {
			return r.String()
		}
		return ""
	})
	client := netip.MustParseAddr(addresses["client"])
	served := func(by ...string) (now string) {
		t.Helper()
		w.eventually(30*time.Second, strings.Join(by, " or ")+" serves", func() string {
			now = ""
			for range 10 {
				name, err := w.ask(client, vip)
				if err != nil || !slices.Contains(by, name) || now != "" && now != name {
					return fmt.Sprint(name, err)
				}
				now = name
				time.Sleep(100 * time.Millisecond)
			}
			return ""
		})
		return now
	}
	for _, cut := range []struct {
		why        string
		begin, end func()
	}{
		{"its packet filter drops whatever comes in", func() {
			w.nft("d1", "table inet shut {\nchain in { type filter hook input priority 0; iifname eth0 drop; }\n}\n")
		}, func() { w.nft("d1", "delete table inet shut\n") }},
		{"its port is half dead", func() { w.drops("oifname d1") }, func() { w.drops() }},
	} {
		served("d1")
		began := time.Now()
		cut.begin()
		next := served("d2", "d3") // on a busy machine d2 may be the second one to be certain
		t.Logf("%s: %s has served for a second after %v", cut.why, next, time.Since(began))
		if st := w.tryCtl("d2", "status"); !strings.Contains(st.out, "other directors have taken over VI_1") {
			t.Errorf("%s, and status says\n%s", cut.why, st.out)
		}
		var wrong []string
		for end := time.Now().Add(8 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			if name, err := w.ask(client, vip); err != nil || name != next {
				wrong = append(wrong, fmt.Sprint(name, err))
			}
		}
		if len(wrong) > 2 {
			t.Errorf("%s: %d answers are not %s's: %q", cut.why, len(wrong), next, wrong)
		}
		cut.end()
	}
	served("d1")
}

// Where a third of what is sent to the owner gets lost, no election sees it, and status says so.
func TestLossyOwner(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2", "d3")
	w.form("d1", "d2", "d3")
	w.ctl("d1", "push", w.example("lvs-dr.conf"))
	w.owned(15*time.Second, "d1", vip, "d1", "d2", "d3")
	w.drops("oifname d1 numgen random mod 100 < 35")
	w.eventually(time.Minute, "it is known", func() string {
		if st := w.tryCtl("d3", "status"); !strings.Contains(st.out, "high packet loss on the path to d1") {
			return st.out
		}
		return ""
	})
	t.Log(w.tryCtl("d3", "status").out)
}

var lossFor = flag.Duration("loss-for", time.Minute,
	"how long TestLossAndLoad lasts; with QUORATE_SOAK an hour")

// On a network that loses up to a fifth of all frames, and a host that is busy now and then, no
// address moves more often than keepalived's, whose group has the same at the same time.
func TestLossAndLoad(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived")
	testenv.Need(t, "nft")
	var groups []*rivals
	for k, name := range []string{"dead_interval 0.3", "dead_interval 0", "keepalived"} {
		hosts := [][]string{{"d1", "d2", "d3"}, {"d4", "d5", "d6"}, {"k1", "k2", "k3"}}[k]
		groups = append(groups, &rivals{name: name, hosts: hosts,
			vip: netip.AddrFrom4([4]byte{192, 168, 2, byte(240 + k)})})
	}
	w := newWorld(t, slices.Concat(groups[0].hosts, groups[1].hosts, groups[2].hosts)...)
	_ = w.stop() // an hour of it is too much
	for k, g := range groups {
		conf := fmt.Sprintf("vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id %d\n%s"+
			"virtual_ipaddress {\n%s\n}\n}\n", 51+k, g.priorities(), g.vip)
		if g.name == "keepalived" {
			w.write("keepalived.conf", conf)
			for _, h := range g.hosts {
				w.begin(h)
			}
			continue
		}
		w.form(g.hosts...)
		w.ctl(g.hosts[0], "push", w.write(g.hosts[0]+".conf", conf+"cluster {\n"+g.name+"\n}\n"),
			"-m", "first")
	}
	for _, g := range groups {
		w.owned(15*time.Second, g.hosts[0], g.vip, g.hosts...)
	}
	time.Sleep(12 * time.Second) // an owner that has just started is given more time
	takeovers := func(g *rivals) (list []string) {
		for _, h := range g.hosts {
			for line := range strings.Lines(w.logOf(h)) {
				if strings.Contains(line, "(VI_1) Entering MASTER STATE") {
					list = append(list, h+" "+strings.TrimSpace(line))
				}
			}
		}
		return list
	}
	var before [3]int
	for k, g := range groups {
		if before[k] = len(takeovers(g)); before[k] == 0 {
			t.Fatalf("%s has an owner, and no log says so", g.name)
		}
	}

	*lossFor = testenv.SoakSize(*lossFor, time.Hour)
	long := *lossFor > 5*time.Minute
	r := rand.New(rand.NewPCG(seed(t), 4))
	for end := time.Now().Add(*lossFor); time.Now().Before(end); {
		w.drops(fmt.Sprintf("numgen random mod 100 < %d", r.IntN(21)))
		for range 5 {
			ctx, cancel := context.WithTimeout(w.ctx, time.Duration(r.IntN(1000))*time.Millisecond)
			var busy sync.WaitGroup
			for n := r.IntN(5); (long || testenv.Soak()) && n > 0; n-- { // else other tests are load enough, and suffer from it
				busy.Go(func() { _ = exec.CommandContext(ctx, "sh", "-c", "while :; do :; done").Run() })
			}
			busy.Wait()
			cancel()
			time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
		}
	}
	w.drops()
	var moved [3]int
	for k, g := range groups {
		list := takeovers(g)
		moved[k] = len(list) - before[k]
		t.Logf("%s: %d takeovers in %v\n%s", g.name, moved[k], *lossFor, strings.Join(list, "\n"))
	}
	most := moved[2]
	if !long { // one is chance
		most++
	}
	if moved[0] > most || moved[1] > most {
		t.Errorf("addresses moved %d times, keepalived's %d times", moved[:2], moved[2])
	}
}
