package host

import (
	"testing"

	"quorate/internal/harness/testenv/oldkernel"
)

// TestOnOldKernel repeats the tests of code that falls back on Linux 4.18.
func TestOnOldKernel(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"TestFence/stopped", "TestFence/killed_IPv6", "TestFenceFlushed"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			oldkernel.Linux418.Run(t, name)
		})
	}
}
