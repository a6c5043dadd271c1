package sim

import "testing"

func TestDrainConnections(t *testing.T) { golden(t, "testdata/drain-connections.txt") }
