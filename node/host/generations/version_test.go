package generations

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"quorate/node/host/statedir"
)

// A generation in a newer format is refused, is neither repaired nor overwritten, and an older one
// serves instead.
func TestNewerGeneration(t *testing.T) {
	s := &Dir{Path: filepath.Join(t.TempDir(), "generations")}
	if err := errors.Join(s.Save(generation(1)), s.Save(generation(2)), s.SetActive(2)); err != nil {
		t.Fatal(err)
	}
	b, _ := os.ReadFile(s.name(2))
	_, value, _ := bytes.Cut(b, []byte("\n"))
	rest, ok := bytes.CutPrefix(value, []byte(`{"version":1,`))
	if !ok {
		t.Fatalf("the saved generation has no version: %.60q", value)
	}
	value = append([]byte(`{"version":2,`), rest...)
	newer := append(fmt.Appendf(nil, "%x\n", sha256.Sum256(value)), value...)
	if err := os.WriteFile(s.name(2), newer, 0o600); err != nil {
		t.Fatal(err)
	}
	if g, err := s.Active(); g.Number != 1 || !errors.Is(err, statedir.ErrNewer) || errors.Is(err, ErrDamaged) {
		t.Errorf("generation %d is active: %v", g.Number, err)
	}
	if err := s.Save(generation(2)); !errors.Is(err, statedir.ErrNewer) {
		t.Errorf("saving over it: %v", err)
	}
	if reports := s.Repair(); len(reports) > 0 {
		t.Errorf("repaired: %v", reports)
	}
	if now, _ := os.ReadFile(s.name(2)); !bytes.Equal(now, newer) {
		t.Error("the newer file was overwritten")
	}
}
