package netnstests

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// layoutCell is one trial of the table.
type layoutCell struct {
	layout layout
	file   layoutFile
	fault  layoutFault
}

func (c layoutCell) name() string { return c.layout.name + "/" + c.file.name + "/" + c.fault.name }

func layoutCells() (cells []layoutCell) {
	for _, l := range layouts {
		for _, file := range layoutFiles {
			for _, fault := range layoutFaults {
				wanted := l.only == nil || l.only.MatchString(file.name+"/"+fault.name)
				if wanted && (fault.on == nil || slices.Contains(fault.on, l.name)) {
					cells = append(cells, layoutCell{l.withDefaults(), file, fault})
				}
			}
		}
	}
	return cells
}

var layoutLogs = flag.Bool("layout-logs", false, "show the cluster's logs also for cells of TestLayouts that pass")

var namesCells = regexp.MustCompile(`Layouts\$?/`)

// On no ordinary network does a fault or a planned move cost quorate's clients more than keepalived's.
func TestLayouts(t *testing.T) {
	cells := layoutCells()
	switch {
	case namesCells.MatchString(flag.Lookup("test.run").Value.String()):
	case testenv.Soak():
		cells = soakCells(cells)
	default:
		cells = sampleCells(t, cells)
	}
	playLayouts(t, cells)
}

// soakCells returns this round's part. The order is mixed, so that a part has every file and fault.
func soakCells(cells []layoutCell) (part []layoutCell) {
	shuffleCells(cells, 0)
	for i, c := range cells {
		if testenv.SoakTakes(i) {
			part = append(part, c)
		}
	}
	return part
}

// sampleCells returns the same cells in every run, unless the environment has a seed.
func sampleCells(t *testing.T, cells []layoutCell) []layoutCell {
	const size = 4
	var sample uint64
	if os.Getenv(seedEnv) != "" {
		sample = seed(t)
	}
	cells = slices.DeleteFunc(cells, func(c layoutCell) bool { return c.layout.inGuest })
	shuffleCells(cells, sample)
	return cells[:size]
}

func shuffleCells(cells []layoutCell, seed uint64) {
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(cells), func(i, j int) { cells[i], cells[j] = cells[j], cells[i] })
}

// regressedCells are those in which a release or a commit has failed its clients.
var regressedCells = []string{
	"vrrp-net/equal/power", "vrrp-net/weighted/reboot-backup", "unicast/plain/table-full", "long-arp/equal/switch",
	"policy-routes/nginx/move", "onlink/nginx/move", "two-cards/nginx/move", "kube-proxy/nginx/move",
	"v6-upstreams/nginx/move", "flat/nopreempt/mute", "v6-heartbeat/nopreempt/reboot-vrrp-port",
}

// The cells that have failed once do not wait for a sample to take them.
func TestLayoutRegressions(t *testing.T) {
	other := func(c layoutCell) bool { return !slices.Contains(regressedCells, c.name()) }
	cells := slices.DeleteFunc(layoutCells(), other)
	if len(cells) != len(regressedCells) {
		t.Fatalf("the table has only %d of the cells %v", len(cells), regressedCells)
	}
	playLayouts(t, cells)
}

func playLayouts(t *testing.T, cells []layoutCell) {
	t.Parallel()
	needLab(t)
	testenv.Need(t, "keepalived", "nft", "nginx", "haproxy", "sysctl")
	for _, c := range cells {
		t.Run(c.name(), func(t *testing.T) {
			if !c.layout.inGuest {
				t.Parallel()
				occupy(t, inNamespaces, settleTime+c.fault.length+2*endAfter)
			} else if !inGuest(t) {
				return
			}
			testenv.Measure(t, electionMargin, func() error { return c.run(t) })
		})
	}
}

// electionMargin is the shortest stall that can make a backup of the nginx example take over.
const electionMargin = 400 * time.Millisecond

// run plays the cell on a cluster and on keepalived at once, and compares their clients. It returns an error if a
// site had the wrong owner before the fault, so that nothing could be compared.
func (c layoutCell) run(t *testing.T) error {
	kinds := [...]daemonKind{kindCluster, kindKeepalived}
	var sites [len(kinds)]*layoutSite
	var costs [len(kinds)][]clientCost
	each := func(f func(i int)) {
		var wg sync.WaitGroup
		for i := range kinds {
			wg.Go(func() { f(i) })
		}
		wg.Wait()
		if t.Failed() {
			t.FailNow()
		}
	}
	each(func(i int) { sites[i] = newLayoutSite(t, c, kinds[i]) })
	each(func(i int) { costs[i] = sites[i].play() })
	for i, kind := range kinds {
		if costs[i] == nil {
			return fmt.Errorf("under %s, d2 has taken over before the fault", kind)
		}
	}

	noise := sites[0].late + sites[1].late
	report := fmt.Sprintf("%s at %s, noise %v", c.name(), sites[0].began.Format("15:04:05.000"),
		noise.Round(time.Millisecond))
	for i, client := range c.layout.clients {
		got, ref := costs[0][i], costs[1][i]
		report += fmt.Sprintf("\n%-6s quorate    %v\n%-6[1]s keepalived %[3]v", client.host, got, ref)
		problems := slices.Concat(got.worseThan(ref, noise), c.unmet(got, noise))
		if len(problems) > 0 {
			t.Errorf("%s: %s", client.host, strings.Join(problems, "; "))
		}
	}
	t.Log(report)
	if *layoutLogs && !t.Failed() {
		sites[0].showLogs()
	}
	return nil
}

// unmet lists what a cell demands whatever keepalived's clients get.
func (c layoutCell) unmet(got clientCost, noise time.Duration) (problems []string) {
	served := got.servedSince(c.fault.length + calmAfter + noise)
	if c.fault.name == "move" && served["d1"] > 0 {
		problems = append(problems, fmt.Sprintf("d1 served %d new connections after the move", served["d1"]))
	}
	if c.fault.name == c.layout.recovers && time.Duration(served[""])*requestInterval > outageMargin+noise {
		problems = append(problems, fmt.Sprintf("%d new connections failed after the network had returned", served[""]))
	}
	return problems
}

// play starts the fault at a fixed phase of the site's own advert timer, and returns the cost for each client. It
// returns nil if d1 is not the owner by then.
func (s *layoutSite) play() (costs []clientCost) {
	time.Sleep(time.Until(s.ownedSince.Add(settleTime - 3*time.Second)))
	var loads []*layoutLoad
	for _, c := range s.layout.clients {
		loads = append(loads, s.newLayoutLoad(c))
	}
	longestStall := testenv.WatchStalls()
	s.awaitAdvert()
	// Two seconds let the backup learn the connections, and are a multiple of every file's advert_int.
	s.began = time.Now().Add(2*time.Second + phases[1])
	for _, l := range loads {
		l.start()
	}
	s.sleepUntil(-50 * time.Millisecond)
	isSpoiled := s.hasMoved()
	s.sleepUntil(0)
	if s.fault.order != nil {
		s.fault.order(s)
		s.began = time.Now()
	}
	for _, l := range loads {
		l.schedule(s.began, s.fault.length)
	}
	if s.fault.play != nil {
		s.fault.play(s)
	}
	s.sleepUntil(s.fault.length + expiryAfter)
	s.expireNeighbours("gw", "client", "k1")
	s.sleepUntil(s.fault.length + expiryAfter + time.Second)
	s.expireNeighbours(pair...)
	for _, l := range loads {
		costs = append(costs, l.result(s.began))
	}
	if s.late = max(s.late, longestStall()); isSpoiled {
		return nil
	}
	return costs
}
