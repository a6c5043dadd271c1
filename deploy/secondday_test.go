package deploy

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api/health"
	"quorate/internal/harness/testenv"
)

var dayActions = flag.String("actions", "", "the actions of TestRelease/second-day, such as purge:1,reboot:2, "+
	"instead of seeded ones")

// director is what the lab knows of one member's current host.
type director struct {
	n       int    // 1 or 2
	format  string // of its packages
	address string
	release string // the directory with the packages that it has
}

func (x *director) name() string { return fmt.Sprint("d", x.n) }

// day is a pair that an administrator works on. One host has apt, and the other dnf.
type day struct {
	*hosts
	// converted says that the pair came from keepalived, with a check script that stops keepalived. Otherwise it
	// runs examples/nginx.conf.
	converted bool
	pair      [2]*director
	vip       string
	spare     int // the last byte of the next unused address
}

// testSecondDay takes seeded actions on a new pair and on a converted one, with systemd and the real packages.
func testSecondDay(t *testing.T, dist, next string) {
	testenv.Need(t, "keepalived", "nginx", "curl", "apt-get", "dnf", "createrepo_c", "rpmbuild")
	var all sync.WaitGroup
	defer all.Wait()
	site := func(name string, converted bool, steps []string) {
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				d := &day{converted: converted, vip: "192.168.2.240", spare: 20,
					hosts: freshHosts(t, "d1=192.168.2.210", "d2=192.168.2.211", "client=192.168.2.10"),
					pair:  [2]*director{{1, "deb", "192.168.2.210", "this"}, {2, "rpm", "192.168.2.211", "this"}}}
				d.provide(map[string]string{"this": dist, "next": next})
				d.firstDay()
				for _, step := range steps {
					d.take(step)
				}
				d.take("power-cut:1") // what an action has broken may show only at the next boot
			})
		})
	}
	rnd := rand.New(rand.NewPCG(testenv.SoakSeeds(1), 0))
	site("new", false, plan(rnd, false))
	steps := plan(rnd, true)
	if *dayActions == "" && !testenv.Soak() { // the hosts mostly wait, so two sites share the time
		site("converted-too", true, steps[len(steps)/2:])
		steps = steps[:len(steps)/2]
	}
	site("converted", true, steps)
}

func (d *day) firstDay() {
	for _, x := range d.pair {
		d.prepareImage(x)
		if d.converted {
			d.must(x.name(), "systemctl start keepalived")
		}
	}
	convert := ""
	if d.converted {
		d.awaitService(d.pair[0])
		convert = " --convert"
	}
	for k, command := range []string{"clusterctl init", "clusterctl join"} {
		x := d.pair[k]
		d.install(x)
		d.must(x.name(), command+convert+" --address "+x.address+" && systemctl enable --now clusterd")
	}
	if !d.converted {
		d.must("d1", "clusterctl wait --for=healthy && sed /@d3/d /usr/share/doc/quorate/examples/nginx.conf "+
			">nginx.conf && clusterctl push nginx.conf --watch 0 >out 2>&1 && grep ', 0 warnings' out")
		d.must("d1", "timeout 10 sh -c \"until chrt -p $(pgrep -f '^clusterd: vrrp') | grep SCHED_RR; do sleep 0.2; done\"")
	}
	d.verify()
}

// prepareImage gives a fresh host what the site's image has. On a converted site, that includes keepalived's
// file of the first day.
func (d *day) prepareImage(x *director) {
	d.must(x.name(), fmt.Sprintf("bash distro.sh setup %s && bash day.sh real-time && bash day.sh nginx %d",
		x.format, x.n))
	if d.converted {
		d.must(x.name(), fmt.Sprintf("bash road.sh serve && bash road.sh write %d secret false", 102-x.n))
	}
}

func (d *day) install(x *director) {
	if d.converted {
		d.must(x.name(), "bash distro.sh install "+x.release)
	} else {
		d.must(x.name(), fmt.Sprintf("bash distro.sh add ./%s/quorate_*.%s", x.release, x.format))
	}
}

// plan returns steps of the form ACTION:DIRECTOR. It has each action once, or three times in a soak.
func plan(rnd *rand.Rand, converted bool) (steps []string) {
	if *dayActions != "" {
		return strings.Split(*dayActions, ",")
	}
	for range testenv.SoakSize(1, 3) {
		for _, a := range actions {
			if a.ofKeepalived && !converted {
				continue
			}
			n := 1 + rnd.IntN(2)
			steps = append(steps, fmt.Sprint(a.name, ":", n))
			if a.perFormat && converted {
				steps = append(steps, fmt.Sprint(a.name, ":", 3-n))
			}
		}
	}
	rnd.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

func (d *day) take(step string) {
	d.Log("----", step)
	name, n, _ := strings.Cut(step, ":")
	at := slices.IndexFunc(actions, func(a action) bool { return a.name == name })
	if at < 0 || n != "1" && n != "2" {
		d.Fatalf("%s is no action", step)
	}
	actions[at].do(d, d.pair[n[0]-'1'])
	d.verify()
}

// verify requires that status is true, that clients are served, and that a dead nginx moves the VIP.
func (d *day) verify() {
	d.Helper()
	owner := d.awaitTrueStatus()
	for _, x := range d.pair {
		d.must(x.name(), "clusterctl doctor")
		if d.converted {
			d.must(x.name(), isOurs+" && clusterctl reload")
		}
	}
	d.awaitService(owner)
	d.must(owner.name(), "systemctl mask --now nginx")
	d.awaitService(d.other(owner))
	if d.converted { // by its check script
		d.must(owner.name(), "timeout 20 sh -c "+
			"'until systemctl is-active keepalived | grep -x inactive; do sleep 0.2; done'")
	}
	d.must(owner.name(), "systemctl unmask nginx && systemctl start nginx")
	if d.converted {
		d.must(owner.name(), "systemctl start keepalived")
	}
	d.awaitTrueStatus()
}

// awaitTrueStatus waits until both directors say HEALTHY, with the owner and the addresses that the kernels have.
// On a converted pair, d1 preempts.
func (d *day) awaitTrueStatus() (owner *director) {
	d.Helper()
	d.await(time.Minute, func() error {
		holders := d.holders("d1", "d2")
		if preempts := d.converted && !slices.Contains(holders, "d1"); len(holders) != 1 || preempts {
			return fmt.Errorf("%s is on %v", d.vip, holders)
		}
		owner = d.pair[holders[0][1]-'1']
		for _, x := range d.pair {
			st, err := d.status(x.name())
			switch {
			case err != nil:
				return err
			case st.Verdict != health.Healthy || len(st.Nodes) != 2:
				return fmt.Errorf("%s says %v, with %d members", x.name(), st.Verdict, len(st.Nodes))
			case len(st.VIPs) != 1 || !strings.HasPrefix(st.VIPs[0].VIP, d.vip) || st.VIPs[0].Owner != owner.name():
				return fmt.Errorf("%s has %s, but %s says %+v", owner.name(), d.vip, x.name(), st.VIPs)
			}
			for _, node := range st.Nodes {
				if want := d.pair[node.Name[1]-'1'].address; !strings.HasPrefix(node.Address, want+":") {
					return fmt.Errorf("%s has %s, but %s says %s", node.Name, want, x.name(), node.Address)
				}
			}
		}
		return nil
	})
	return owner
}

func (d *day) status(host string) (st health.Status, err error) {
	out, _ := d.try(host, "clusterctl status -o json 2>/dev/null") // the exit code is the verdict
	if err := json.Unmarshal([]byte(out), &st); err != nil || st.Cluster == "" {
		return st, fmt.Errorf("%s has no status: %s", host, out)
	}
	return st, nil
}

// followAdvice waits until status on a host has a problem of a kind, and runs its remedies there. on is how they
// must name the host.
func (d *day) followAdvice(host, kind, on string) {
	d.Helper()
	var found health.Problem
	d.await(time.Minute, func() error {
		st, err := d.status(host)
		for _, found = range st.Problems {
			if string(found.Code) == kind && len(found.Remedies) > 0 {
				return nil
			}
		}
		return fmt.Errorf("%s has no remedy for %s: %v, %+v", host, kind, err, st.Problems)
	})
	d.runRemedies(found, host, on)
}

// runRemedies runs the remedies of a problem on a host. on is how they must name the host.
func (d *day) runRemedies(p health.Problem, host, on string) {
	d.Helper()
	for _, r := range p.Remedies {
		if r.On != on {
			d.Fatalf("the remedy %q is for %s, want %s", r.Command, r.On, on)
		}
		d.must(host, shellescape.QuoteCommand(r.Command))
	}
}

// awaitAdvice waits until status on a host gives an advice in words, which the caller then follows.
func (d *day) awaitAdvice(host, words string) {
	d.Helper()
	d.await(time.Minute, func() error {
		if out, _ := d.try(host, "clusterctl status"); !strings.Contains(strings.Join(strings.Fields(out), " "), words) {
			return fmt.Errorf("%s does not advise %q: %s", host, words, out)
		}
		return nil
	})
}

// holders returns the hosts that have the VIP.
func (d *day) holders(hosts ...string) []string {
	return slices.DeleteFunc(hosts, func(host string) bool {
		_, err := d.try(host, "ip -o addr | grep -F ' "+d.vip+"/'")
		return err != nil
	})
}

// awaitService waits until the client gets a director's page.
func (d *day) awaitService(x *director) {
	d.Helper()
	d.await(20*time.Second, func() error {
		if page, _ := d.try("client", "curl -sm1 "+d.vip); page != fmt.Sprintln(x.n) {
			return fmt.Errorf("the client gets %q, want the page of %s", page, x.name())
		}
		return nil
	})
}

// lossless requires that the owner answers every request during f.
func (d *day) lossless(f func()) {
	d.Helper()
	owner := d.awaitTrueStatus()
	d.must("client", "bash day.sh begin "+d.vip)
	f()
	d.awaitTrueStatus()
	if answers, err := d.try("client", fmt.Sprint("bash pair.sh end ", owner.n)); err != nil {
		for _, x := range d.pair {
			log, _ := d.try(x.name(), "journalctl --no-pager -o short-precise -u clusterd | grep process=vrrp | tail -12")
			d.Logf("---- %s\n%s", x.name(), log)
		}
		d.Fatalf("%s did not give every answer: %v\n%s", owner.name(), err, answers)
	}
}

func (d *day) await(limit time.Duration, check func() error) {
	d.Helper()
	began := time.Now()
	for err := check(); err != nil; err = check() {
		if time.Since(began) > limit {
			for _, x := range d.pair {
				log, _ := d.try(x.name(), "clusterctl status; journalctl --no-pager -o short-precise -n 40")
				d.Logf("---- %s\n%s", x.name(), log)
			}
			d.Fatal(err)
		}
		time.Sleep(300 * time.Millisecond)
	}
}

func (d *day) other(x *director) *director { return d.pair[2-x.n] }

func (d *day) unusedAddress() string {
	d.spare++
	return fmt.Sprint("192.168.2.", d.spare)
}
