package browser

import (
	"os"
	"path/filepath"
	"testing"
)

// TestCertificate: a browser that has accepted the certificate gets the same one again, also after a
// restart, and while nothing can be written. An operator's own file is taken up at once.
func TestCertificate(t *testing.T) {
	get := func(c *Certificates) string {
		t.Helper()
		cert, err := c.Get("d1", "192.0.2.1:8377")
		if err != nil {
			t.Fatal(err)
		}
		return string(cert.Certificate[0])
	}
	dir := t.TempDir()
	c := &Certificates{Dir: dir}
	if first := get(c); get(c) != first || get(&Certificates{Dir: dir}) != first {
		t.Error("another one")
	}
	full := &Certificates{Dir: filepath.Join(dir, "no-such-directory")}
	if first := get(full); get(full) != first {
		t.Error("another one for each connection while the disk is full")
	}
	other := &Certificates{Dir: t.TempDir()}
	want := get(other)
	text, err := os.ReadFile(filepath.Join(other.Dir, File))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, File), text, 0o600); err != nil {
		t.Fatal(err)
	}
	if get(c) != want {
		t.Error("the new file is not taken up")
	}

	// A file that is of no use keeps nobody from the page, and is told of once.
	if err := os.WriteFile(filepath.Join(dir, File), []byte("no PEM"), 0o600); err != nil {
		t.Fatal(err)
	}
	told := 0
	bad := &Certificates{Dir: dir, Unusable: func(error) { told++ }}
	if first := get(bad); get(bad) != first || told != 1 {
		t.Errorf("another one, or told %d times", told)
	}
}
