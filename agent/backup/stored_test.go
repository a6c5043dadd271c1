package backup_test

import (
	"bytes"
	"crypto/ed25519"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"quorate/agent/backup"
	"quorate/agent/identity"
	"quorate/agent/rules"
	"quorate/api/remote"
	"quorate/cluster"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/memberkey"
)

// Each context that release c5548a8c wrote has the directors of its backup, and the private key of
// the user that the backup lists.
func TestStoredContexts(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	const storedDir, storedPassphrase = "../testdata/stored/c5548a8c", "correct horse battery staple"
	file, err := os.ReadFile(filepath.Join(storedDir, "backup.age"))
	if err != nil {
		t.Fatal(err)
	}
	b, err := backup.Open(bytes.NewReader(file), storedPassphrase)
	if err != nil {
		t.Fatal(err)
	}
	for user, sealed := range map[string]bool{"alice": false, "bob": true} {
		c, err := remote.LoadContext(filepath.Join(storedDir, user+remote.ContextSuffix))
		if err != nil {
			t.Fatal(err)
		}
		if c.Version != 1 || c.User != user || c.Cluster != b.Cluster || !slices.Equal(c.Members, b.Members) ||
			c.IsSealed() != sealed {
			t.Errorf("%s: %+v, want the cluster of %+v", user, c, b.Head)
		}
		if sealed {
			if err := c.Unseal(storedPassphrase); err != nil {
				t.Fatal(err)
			}
		}
		cert, err := c.Certificate()
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(b.KVs, func(kv cluster.KV) bool { return kv.Key == identity.KeyUsers+user })
		if u, err := rules.ReadUser(b.KVs[i]); err != nil ||
			u.Key != memberkey.Public(cert.PrivateKey.(ed25519.PrivateKey)) {
			t.Errorf("%s: the store lists another key: %+v, %v", user, u, err)
		}
	}
}
