package remote

import (
	"crypto/ed25519"
	"path/filepath"
	"strings"
	"testing"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/memberkey"
)

// The key of a sealed context is nowhere in its file, and comes back with the passphrase only.
func TestSealedContext(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	key, pem, err := NewUserKey()
	if err != nil {
		t.Fatal(err)
	}
	c := NewContext(api.CreatedUser{User: api.User{Name: "alice"}, Members: []cluster.Member{{ID: 1}}}, pem)
	if err := c.Seal("geheim"); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "x.context")
	if err := c.Save(path); err != nil {
		t.Fatal(err)
	}
	read, err := LoadContext(path)
	if err != nil || !read.IsSealed() || strings.Contains(read.Key, "PRIVATE KEY") {
		t.Fatalf("%+v %v", read, err)
	}
	if _, err := read.Certificate(); err == nil {
		t.Error("the key can be used without the passphrase")
	}
	if err := read.Unseal("falsch"); err == nil || !strings.Contains(err.Error(), "wrong passphrase for") {
		t.Errorf("a wrong passphrase: %v", err)
	}
	if err := read.Unseal("geheim"); err != nil {
		t.Fatal(err)
	}
	cert, err := read.Certificate()
	if err != nil || memberkey.Public(cert.PrivateKey.(ed25519.PrivateKey)) != key {
		t.Errorf("another key came back: %v", err)
	}
}
