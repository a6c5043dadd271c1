package backup

import (
	"bytes"
	"crypto/rand"
	"strings"
	"testing"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/harness/testenv"
)

func sealed(t *testing.T, b *Backup) []byte {
	t.Helper()
	var lines, file bytes.Buffer
	if err := b.Write(&lines); err != nil {
		t.Fatal(err)
	}
	if _, err := Seal(&file, &lines, "correct horse"); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// What was saved is read again, and nothing of a file that is not whole: wherever it was cut or
// changed.
func TestOpen(t *testing.T) {
	testenv.Heavy(t)
	noise := make([]byte, 200<<10) // three of age's chunks
	_, _ = rand.Read(noise)
	b := &Backup{Head: Head{By: "d1", Rev: 7},
		KVs: []cluster.KV{{Key: "/a", Value: []byte("secret"), ModRev: 7},
			{Key: "/b", Value: noise}}}
	file := sealed(t, b)
	if bytes.Contains(file, []byte("secret")) {
		t.Error("it can be read without the passphrase")
	}
	got, err := Open(bytes.NewReader(file), "correct horse")
	if err != nil || got.By != "d1" || len(got.KVs) != 2 || string(got.KVs[0].Value) != "secret" ||
		!bytes.Equal(got.KVs[1].Value, noise) {
		t.Fatalf("%+v, %v", got.Head, err)
	}
	refused := func(what string, file []byte, pass, want string) {
		t.Helper()
		if b, err := Open(bytes.NewReader(file), pass); err == nil || b != nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", what, err, want)
		}
	}
	refused("wrong passphrase", file, "battery staple", "wrong passphrase for this backup")
	refused("another file", []byte("vrrp_instance"), "x", "this file is not a backup")
	refused("empty", nil, "x", "this file is not a backup")
	const chunk = 64<<10 + 16
	for _, n := range []int{1, chunk, len(file) - 200} {
		refused("cut", file[:len(file)-n], "correct horse", "damaged or truncated")
	}
	changed := bytes.Clone(file)
	changed[len(file)/2] ^= 1
	refused("changed", changed, "correct horse", "damaged or truncated")
}

// A stream that ends too early makes no backup, and one of a newer program is not guessed at.
func TestSealRefuses(t *testing.T) {
	testenv.Heavy(t)
	var lines bytes.Buffer
	b := &Backup{KVs: []cluster.KV{{Key: "/a"}, {Key: "/b"}}}
	if err := b.Write(&lines); err != nil {
		t.Fatal(err)
	}
	whole := lines.String()
	for _, text := range []string{"", whole[:len(whole)/2], whole[:strings.LastIndex(whole, `{"key":"/b"`)]} {
		if _, err := Seal(&bytes.Buffer{}, strings.NewReader(text), "x"); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
	newer := strings.Replace(whole, `"format":1`, `"format":2`, 1)
	if _, err := Seal(&bytes.Buffer{}, strings.NewReader(newer),
		"x"); api.AsError(err).Code != api.CodeInvalid {
		t.Errorf("a newer format: %v", err)
	}
}
