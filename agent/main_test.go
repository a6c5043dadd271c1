package agent

import (
	"flag"
	"testing"

	"go.uber.org/goleak"
)

// Nothing that a server or a client started outlives it.
func TestMain(m *testing.M) {
	flag.Parse()
	// Most tests wait for elections and timers, and use little CPU.
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("8")
	}
	goleak.VerifyTestMain(m)
}
