package supervisor

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// copyByPages copies the test binary with one write per page, so that the page cache holds the copy
// in single pages. The original may be cached in 2 MB folios, and one access maps a whole folio.
func copyByPages(t *testing.T) string {
	t.Helper()
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(t.TempDir(), "supervisor.test"), os.O_WRONLY|os.O_CREATE, 0o700)
	if err != nil {
		t.Fatal(err)
	}
	for page := range slices.Chunk(program, os.Getpagesize()) {
		if _, err := f.Write(page); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return f.Name()
}

// TestGiveBack checks that GiveBack unmaps the unused pages of the program, and that the process
// keeps running.
func TestGiveBack(t *testing.T) {
	const inCopy = "QUORATE_TEST_IN_COPY"
	if os.Getenv(inCopy) == "" {
		cmd := exec.Command(copyByPages(t), "-test.run=^TestGiveBack$")
		cmd.Env = append(os.Environ(), inCopy+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	resident := func() (kB int) {
		b, err := os.ReadFile("/proc/self/status")
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			if rest, ok := strings.CutPrefix(line, "RssFile:"); ok {
				if kB, err = strconv.Atoi(strings.Fields(rest)[0]); err != nil {
					t.Fatal(err)
				}
			}
		}
		return kB
	}
	before := resident()
	GiveBack()
	if after := resident(); after > before*2/3 {
		t.Errorf("%d kB of the program are resident, %d kB before GiveBack", after, before)
	}
}
