package netnstests

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// The variables that select cases of TestCombinations.
const (
	seedEnv    = "QUORATE_TEST_SEED"
	sitesEnv   = "QUORATE_TEST_SITES"   // names, separated by commas
	actionsEnv = "QUORATE_TEST_ACTIONS" // names, separated by commas, in the order to take them
)

// shortCombinations are the cases outside a soak. No actions means all.
var shortCombinations = map[string]string{
	"witness-plain-ipv4-raft-leases-nopreempt-unicast-notify-release": "",
	"trio-bgp-dual-raft-vmac-group-builtin":                           "session-loss,upgrade,restart-bgp,reboot,drain,power-loss,failover",
	"pair-anycast-ipv4-raft-primary":                                  "switchover,restart-vrrp,push",
	"pair-plain-ipv6-raft":                                            "wrong-mtu",
	"pair-lvs-dual-raft-release":                                      "upgrade,power-loss,drain",
}

// Sites that combine features take actions in random order, and clients judge the outcome. See README.md.
func TestCombinations(t *testing.T) {
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv(seedEnv), "1"), 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", seedEnv, err)
	}
	for name, actions := range selectCombinations(seed) {
		c := parseCombination(name)
		if !c.valid() || c.String() != name {
			t.Fatalf("%s: %q is not a valid site; did you mean %q?", sitesEnv, name, c)
		}
		t.Run(name, func(t *testing.T) {
			if c.needsIPVS() {
				if !inGuest(t, func() []string {
					return []string{fmt.Sprint(seedEnv, "=", seed), sitesEnv + "=" + name, actionsEnv + "=" + actions}
				}) {
					return
				}
			} else {
				t.Parallel()
				needLab(t)
				occupy(t, inNamespaces, 8*time.Minute)
			}
			runCombination(t, c, seed, actions)
		})
	}
}

// selectCombinations returns the actions of each site that is to run.
func selectCombinations(seed uint64) map[string]string {
	cases := map[string]string{}
	switch named := os.Getenv(sitesEnv); {
	case named != "":
		for name := range strings.SplitSeq(named, ",") {
			cases[name] = os.Getenv(actionsEnv)
		}
	case testenv.Soak():
		for i, c := range coveringCombinations(seed) {
			if testenv.SoakTakes(i) {
				cases[c.String()] = os.Getenv(actionsEnv)
			}
		}
	default:
		return shortCombinations
	}
	return cases
}

func runCombination(t *testing.T, c combination, seed uint64, names string) {
	// Each action has its own random numbers, so it makes the same choices when others are left out.
	random := func(action string) *rand.Rand {
		h := fnv.New64a()
		fmt.Fprint(h, c, action)
		return rand.New(rand.NewPCG(seed, h.Sum64()))
	}
	actions := slices.DeleteFunc(slices.Clone(siteActions), func(a siteAction) bool { return !a.suits(c) })
	random("").Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
	if names != "" {
		suitable := actions
		actions = nil
		for name := range strings.SplitSeq(names, ",") {
			i := slices.IndexFunc(suitable, func(a siteAction) bool { return a.name == name })
			if i < 0 {
				t.Fatalf("%s: this site has no action %q", actionsEnv, name)
			}
			actions = append(actions, suitable[i])
		}
	}
	var taken []string
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to repeat this: %s=%d %s=%v %s=%s go test ./netns-tests -v -timeout 1h -run 'TestCombinations$'",
				seedEnv, seed, sitesEnv, c, actionsEnv, cmp.Or(strings.Join(taken, ","), "push"))
		}
	})
	s := formSite(t, c, "")
	s.startJudge()
	for _, a := range actions {
		taken = append(taken, a.name)
		a.run(s, random(a.name))
	}
}
