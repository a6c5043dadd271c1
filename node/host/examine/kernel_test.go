package examine

import (
	"os"
	"strings"
	"testing"

	"quorate/node/doctor"
)

func TestKernelRelease(t *testing.T) {
	want, err := os.ReadFile("/proc/sys/kernel/osrelease")
	if err != nil {
		t.Fatal(err)
	}
	var f doctor.Facts
	if modules(&f, nil); f.Kernel != strings.TrimSpace(string(want)) {
		t.Errorf("got %q, want %q", f.Kernel, want)
	}
}
