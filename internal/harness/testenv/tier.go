package testenv

import (
	"os"
	"testing"
)

// A Tier is a part of the test suite with its own make target and its own needs.
type Tier string

// The tiers, in the order in which make test-all runs them.
const (
	// Base is make test. It needs only Go, and asserts nothing about the wall clock.
	Base Tier = "base"
	// Cluster has in-process clusters, third-party servers and the race detector.
	Cluster Tier = "cluster"
	// Release builds and installs the packages.
	Release Tier = "release"
	// Kernel has the tests in namespaces and guests.
	Kernel Tier = "kernel"
)

// TierEnv names the tier that is running. Without it, go test runs every test.
const TierEnv = "QUORATE_TEST_TIER"

// DeferredAttr is the attribute of a test that skips because another tier runs it.
const DeferredAttr = "deferred"

// CostAttr is the attribute with which a parallel test reports the time that it has added to its package's run.
const CostAttr = "cost"

// Slow keeps a test out of the base tier and of go test -short. Call it if the test waits for seconds of
// real time, or depends on the machine's speed. Need, NeedRoot, NeedUML and Measure call it.
func Slow(t testing.TB) {
	t.Helper()
	if SkipsSlow() {
		deferTo(t, "make test-all")
	}
}

// SkipsSlow reports whether Slow skips.
func SkipsSlow() bool { return testing.Short() || Tier(os.Getenv(TierEnv)) == Base }

// Heavy marks a test that takes seconds but passes at any speed, such as a search in virtual time. Of the
// tiers only Base runs it, and go test -short skips it.
func Heavy(t testing.TB) {
	t.Helper()
	if SkipsHeavy() {
		deferTo(t, "make test")
	}
}

// SkipsHeavy reports whether Heavy skips.
func SkipsHeavy() bool {
	tier := Tier(os.Getenv(TierEnv))
	return testing.Short() || tier != "" && tier != Base
}

func deferTo(t testing.TB, target string) {
	t.Helper()
	t.Attr(DeferredAttr, target)
	t.Skip("runs in " + target)
}
