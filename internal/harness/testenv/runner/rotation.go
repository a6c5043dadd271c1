package main

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/internal/harness/testenv"
)

// rotationPath divides the tests after the base tier into shares. Its head describes the format.
const rotationPath = "scripts/rotation"

// A share is a set of tests that run together.
type share string

const (
	core share = "core" // runs for every submission
	long share = "long" // is left to the soak
)

// quarters take turns in CI.
var quarters = []share{"1", "2", "3", "4"}

var allShares = slices.Concat([]share{core}, quarters, []share{long})

// A unit is what belongs to one share: a package, a script, a test or a subtest. It excludes the parts of it that
// are listed as units of their own.
type unit struct {
	path string // of the package or script
	test string // empty for all of it
}

func (u unit) String() string { return strings.TrimSpace(u.path + " " + u.test) }

type row struct {
	share share
	cost  time.Duration // what the unit adds to a run on two CPUs
}

// defaultCost is assumed for a unit that is not listed, and is the least that gets one listed.
const defaultCost = 2 * time.Second

// A rotation has the listed units.
type rotation struct {
	head string // the comment at the start of the file
	rows map[unit]row
}

func readRotation() (rotation, error) {
	text, err := os.ReadFile(rotationPath)
	if err != nil {
		return rotation{}, err
	}
	return parseRotation(string(text))
}

func parseRotation(text string) (rotation, error) {
	r := rotation{rows: map[unit]row{}}
	for k, line := range slices.Collect(strings.Lines(text)) {
		f := strings.Fields(line)
		if len(f) == 0 {
			continue
		}
		if f[0][0] == '#' {
			r.head += line
			continue
		}
		valid := (len(f) == 3 || len(f) == 4) && slices.Contains(allShares, share(f[0]))
		f = append(f, "", "", "")
		seconds, err := strconv.ParseUint(f[1], 10, 16)
		if !valid || err != nil {
			return r, fmt.Errorf("%s:%d: %q: want one of %v, seconds, a package and optionally a test", rotationPath,
				k+1, strings.TrimSpace(line), allShares)
		}
		u := unit{f[2], f[3]}
		if _, twice := r.rows[u]; twice {
			return r, fmt.Errorf("%s:%d: %v is listed twice: delete one line", rotationPath, k+1, u)
		}
		r.rows[u] = row{share(f[0]), time.Duration(seconds) * time.Second}
	}
	return r, nil
}

// units returns the listed units by share and name.
func (r rotation) units() []unit {
	return slices.SortedFunc(maps.Keys(r.rows), func(a, b unit) int {
		return cmp.Or(cmp.Compare(slices.Index(allShares, r.rows[a].share), slices.Index(allShares, r.rows[b].share)),
			cmp.Compare(a.String(), b.String()))
	})
}

func (r rotation) String() string {
	var text strings.Builder
	text.WriteString(r.head)
	for _, u := range r.units() {
		fmt.Fprintf(&text, "%-4s %4.0f %v\n", r.rows[u].share, r.rows[u].cost.Seconds(), u)
	}
	return text.String()
}

// labsPath is the package whose tests are units even if they are not listed.
const labsPath = "netns-tests"

// unitOf returns the unit that a test or subtest belongs to.
func (r rotation) unitOf(path, test string) unit {
	for {
		if _, listed := r.rows[unit{path, test}]; listed {
			return unit{path, test}
		}
		slash := strings.LastIndexByte(test, '/')
		if slash < 0 {
			break
		}
		test = test[:slash]
	}
	if path == labsPath {
		return unit{path, test}
	}
	return unit{path: path}
}

// rowOf gives a unit that is not listed a quarter, which stays the same when others are added.
func (r rotation) rowOf(u unit) row {
	if listed, ok := r.rows[u]; ok {
		return listed
	}
	return row{quarters[crc32.ChecksumIEEE([]byte(u.String()))%uint32(len(quarters))], defaultCost}
}

// subtestUnits returns the listed subtests of a test.
func (r rotation) subtestUnits(path, test string) []unit {
	return slices.DeleteFunc(r.units(), func(u unit) bool { return u.path != path || !strings.HasPrefix(u.test, test+"/") })
}

// cost returns the time of the listed units of a share.
func (r rotation) cost(s share) (sum time.Duration) {
	for _, listed := range r.rows {
		if listed.share == s {
			sum += listed.cost
		}
	}
	return sum
}

// packageCosts returns the time of each package's listed units.
func (r rotation) packageCosts() map[string]time.Duration {
	costs := map[string]time.Duration{}
	for u, listed := range r.rows {
		costs[u.path] += listed.cost
	}
	return costs
}

// measured returns the rotation with the times of a run, in which width shared jobs ran at once. No unit changes its
// share.
func (r rotation) measured(results []*result, width int) rotation {
	costs := map[unit]time.Duration{}
	for _, res := range results {
		switch {
		case res.lane == background || res.tier == testenv.Base:
		case res.path == labsPath:
			alone := maps.Clone(res.elapsed) // the tests that bypass the queue
			for test, cost := range res.costs {
				top, _, _ := strings.Cut(test, "/")
				delete(alone, top)
				costs[r.unitOf(res.path, test)] += cost
			}
			for test, cost := range alone {
				costs[r.unitOf(res.path, test)] += cost
			}
		case res.lane == shared:
			costs[unit{path: res.path}] += res.wall / time.Duration(width)
		default:
			costs[unit{path: res.path}] += res.wall
		}
	}
	next := rotation{r.head, maps.Clone(r.rows)}
	for u, cost := range costs {
		if _, listed := r.rows[u]; listed || cost >= defaultCost {
			next.rows[u] = row{r.rowOf(u).share, max(cost, time.Second)}
		}
	}
	return next
}
