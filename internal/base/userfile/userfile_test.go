package userfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestLimitIsExact(t *testing.T) {
	for text, fits := range map[string]bool{"": true, "1234": true, "12345": false} {
		b, err := Kind{Max: 4}.ReadAll(strings.NewReader(text), 0)
		if fits && (err != nil || string(b) != text) || !fits && (b != nil || !errors.As(err, new(TooLargeError))) {
			t.Errorf("%q: %q, %v", text, b, err)
		}
	}
}

func TestNamedPipes(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Setting.Read(pipe); !errors.Is(err, errNamedPipe) {
		t.Errorf("a daemon: %v", err)
	}
	if _, err := Credential.Read(pipe); !errors.Is(err, errNoWriter) {
		t.Errorf("no writer: %v", err)
	}
	w, err := os.OpenFile(pipe, os.O_RDWR, 0) // does not wait for a reader
	if err != nil {
		t.Fatal(err)
	}
	f, err := OpenPiped(pipe, nil)
	if err != nil {
		t.Fatalf("a writer that is still silent: %v", err)
	}
	defer f.Close()
	time.AfterFunc(50*time.Millisecond, func() { _, _ = w.WriteString("late"); _ = w.Close() })
	if b, err := Credential.ReadAll(f, 0); string(b) != "late" || err != nil {
		t.Errorf("a slow writer: %q, %v", b, err)
	}
}

func TestLimitsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	mib := func(k Kind) string { return fmt.Sprint(k.Max>>20, " MiB") }
	for what, limit := range map[string]any{"certificate, or key": mib(Credential), "of a webhook": mib(Setting),
		"A scenario": mib(Scenario), "after decompression": fmt.Sprint(Backup.Max>>30, " GiB"),
		"key of a backup": mib(BackupRecord), "backup or context": MaxWorkFactor} {
		if row := fmt.Sprintf("%s | %v |", what, limit); !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/limits.md has no row that ends in %q", row)
		}
	}
}
