package main

import (
	"encoding/json"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
	"quorate/sim"
	"quorate/sim/report"
)

// The search finds nothing, and reaches every state of sim.Sometimes but the rarest. With QUORATE_SOAK, the
// search is large enough that the command itself requires all of them.
func TestSwarm(t *testing.T) {
	testenv.Heavy(t)
	seeds := 120
	if testenv.SoakTakes(0) { // the seeds are fixed, so other parts would repeat the same runs
		seeds = coverFrom
	}
	out, err := exec.CommandContext(t.Context(), "clusterctl", "sim", "swarm", "--seeds", strconv.Itoa(seeds),
		"--seed", "1").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, state := range sim.Sometimes() {
		if state != "transition stall" && !regexp.MustCompile(`\d  `+regexp.QuoteMeta(state)+`\n`).Match(out) {
			t.Errorf("none of %d seeds reached %q", seeds, state)
		}
	}
}

func TestSwarmReportsItsSpeed(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "clusterctl", "sim", "swarm", "--corpus=false", "--seeds", "2",
		"--seed", "2", "-o", "json").Output()
	var r report.Result
	if jerr := json.Unmarshal(out, &r); err != nil || jerr != nil {
		t.Fatalf("%v, %v: %s", err, jerr, out)
	}
	if r.Result != report.Pass || r.Backend != "sim" || r.Simulated < 10 || r.Wall <= 0 {
		t.Errorf("%+v", r)
	}
}

// Equal first seeds find the same, however many processes share the work.
func TestSwarmIsTheSame(t *testing.T) {
	testenv.Heavy(t)
	var first string
	for _, jobs := range []string{"1", "3"} {
		out, err := exec.CommandContext(t.Context(), "clusterctl", "sim", "swarm", "--corpus=false",
			"--seeds", "8", "--seed", "2", "-j", jobs).Output()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		_, coverage, _ := strings.Cut(string(out), "per second\n")
		if first == "" {
			first = coverage
		}
		if coverage == "" || coverage != first {
			t.Errorf("%s processes:\n%s\nnot\n%s", jobs, coverage, first)
		}
	}
}

// With default settings, no drawn fault costs more than it does with plain VRRP. scripts/soak runs
// the long search.
func TestSwarmDifferential(t *testing.T) {
	testenv.Heavy(t)
	out, err := exec.CommandContext(t.Context(), "clusterctl", "sim", "swarm", "--differential", "--corpus=false",
		"--seeds", "500").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{"same as plain VRRP", "better than plain VRRP"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("no seed was %s:\n%s", want, out)
		}
	}
}
