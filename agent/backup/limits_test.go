package backup

import (
	"bytes"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"quorate/cluster"
	"quorate/internal/harness/testenv"
)

// A small file can ask for much memory, through compression or through its scrypt parameter.
func TestOpenLimits(t *testing.T) {
	testenv.Heavy(t)
	to, err := age.NewScryptRecipient("pass")
	if err != nil {
		t.Fatal(err)
	}
	to.SetWorkFactor(10)
	var file bytes.Buffer
	sealed, err := age.Encrypt(&file, to)
	if err != nil {
		t.Fatal(err)
	}
	packer, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	// zstd frames may follow each other.
	packed := append(packer.EncodeAll([]byte(`{"by":"`), nil), bytes.Repeat(packer.EncodeAll(bytes.Repeat([]byte("x"), 1<<20), nil), 70)...)
	if _, err := sealed.Write(packed); err != nil || sealed.Close() != nil {
		t.Fatal(err)
	}
	for want, file := range map[string][]byte{"limit of 64 MiB": file.Bytes(),
		"work factor too large": bytes.Replace(file.Bytes(), []byte(" 10\n"), []byte(" 21\n"), 1)} {
		if _, err := Open(bytes.NewReader(file), "pass"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// The limit on one key does not apply to all of them together.
func TestLargeBackupIsRead(t *testing.T) {
	testenv.Heavy(t)
	b, value := &Backup{}, make([]byte, 13<<20)
	for _, key := range []string{"/a", "/b", "/c", "/d"} {
		b.KVs = append(b.KVs, cluster.KV{Key: key, Value: value})
	}
	var lines bytes.Buffer
	if err := b.Write(&lines); err != nil {
		t.Fatal(err)
	}
	if _, err := read(&lines, func(cluster.KV) {}); err != nil {
		t.Error(err)
	}
}
