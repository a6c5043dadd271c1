package daemon

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// A member reads keepalived's PID file every second, so rewriting it must never leave it empty.
func TestPIDFileIsNeverEmpty(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pid")
	for _, pid := range []int{123456, 42} {
		if err := writeNumber(path, pid); err != nil {
			t.Fatal(err)
		}
	}
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for range 2000 {
			if err := writeNumber(path, 42); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 2000 {
		if text, err := os.ReadFile(path); string(text) != "42\n" {
			t.Fatalf("read %q, %v", text, err)
		}
	}
}
