package membercmd

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"quorate/agent/backup"
	"quorate/cmd/clusterctl/internal/cli"
)

// Earlier releases took a byte order mark for a part of the passphrase. Their backups still open.
func TestBackupWithUndecodedPassphrase(t *testing.T) {
	const pass = "\ufeffcorrect horse battery"
	var lines, sealed bytes.Buffer
	if err := (&backup.Backup{}).Write(&lines); err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Seal(&sealed, &lines, pass); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, data := range map[string][]byte{"backup": sealed.Bytes(), "pass": []byte(pass + "\r\n")} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := openBackup(new(cli.Session), filepath.Join(dir, "backup"), filepath.Join(dir, "pass")); err != nil {
		t.Error(err)
	}
}
