package generations

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"quorate/cluster"
)

// Whatever is found on a disk: an error, or a generation whose own hash holds.
func FuzzGenerationFile(f *testing.F) {
	g := generation(3)
	text, err := json.Marshal(g)
	if err != nil {
		f.Fatal(err)
	}
	file := func(text []byte) []byte {
		sum := sha256.Sum256(text)
		return fmt.Appendf(nil, `{"sum":%q,"generation":%s}`, hex.EncodeToString(sum[:]), text)
	}
	f.Add(file(text))
	value, err := g.Pack(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(append(fmt.Appendf(nil, "%x\n", sha256.Sum256(value)), value...))
	f.Add(file([]byte(`{"number":3}`)))
	f.Add(file([]byte(`null`)))
	f.Add([]byte(`{"sum":""}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := decode("gen-3.json", 3, b, cluster.DecodeGeneration)
		same := cluster.Generation{Main: g.Main, Files: g.Files}
		switch {
		case err == nil && (g.Number != 3 || g.Hash != same.ComputeHash()):
			t.Errorf("accepted %+v", g)
		case err != nil && !errors.Is(err, ErrDamaged):
			t.Errorf("%v is no ErrDamaged", err)
		}
	})
}
