package judge

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/internal/spawn"
)

// Limits of Digests. A file beyond them is not compared.
const (
	maxScriptBytes = 1 << 20
	maxScripts     = 64
	maxCommands    = 4 // of one script
)

// Digests returns the SHA-256 of the script files that the commands run, by path and then by CommandID. It
// leaves out compiled and system programs, and whatever the policy keeps from a pusher.
func Digests(e Errands, p *scriptpolicy.Policy) map[string]map[string]string {
	out, sums := map[string]map[string]string{}, map[string]string{}
	id := spawn.IdentityOf(e.Global)
	for _, c := range e.Programs {
		for _, file := range scriptFiles(c.Argv) {
			sum, known := sums[file]
			if known && (sum == "" || len(out[file]) == maxCommands) || !known && len(sums) == maxScripts {
				continue
			}
			cred, err := spawn.Credential(c.Command, id)
			if err != nil {
				continue
			}
			argv, err := p.Admit(c.Argv, c.Extra, cred)
			if err != nil || !p.Reveals(argv[:len(c.Argv)], file) {
				continue
			}
			if !known {
				sum = digest(file)
				sums[file] = sum
			}
			if sum == "" {
				continue
			}
			if out[file] == nil {
				out[file] = map[string]string{}
			}
			out[file][CommandID(c.Argv)] = sum
		}
	}
	return out
}

// CommandID identifies a command on all directors.
func CommandID(argv []string) string {
	sum := sha256.Sum256([]byte(strings.Join(argv, "\x00")))
	return hex.EncodeToString(sum[:8])
}

// scriptFiles returns the program of a command, the file after an interpreter, and the executable files among
// the arguments, as in "timeout 2 /x" or "sh -c '/x || /y'". Other files are data, which may well differ.
func scriptFiles(argv []string) (files []string) {
	words := slices.Clone(argv)
	if path, err := exec.LookPath(words[0]); err == nil {
		words[0] = path
	}
	for k := 1; k < len(words); k++ {
		if !isFile(words[k], 0o777) { // it may be the text of a shell command
			parts := strings.FieldsFunc(words[k], func(r rune) bool { return strings.ContainsRune(" \t;&|()'\"", r) })
			if len(parts) > 0 {
				words = slices.Replace(words, k, k+1, parts...)
				k += len(parts) - 1
			}
		}
	}
	interpreted := false
	for _, w := range words {
		if !isSystemProgram(w) && (isFile(w, 0o111) || interpreted && isFile(w, 0o777)) {
			files = append(files, w)
		}
		interpreted = interpreters.MatchString(filepath.Base(w)) || interpreted && strings.HasPrefix(w, "-")
	}
	return files
}

// isFile reports whether path is an absolute path of a regular file with one of the permissions.
func isFile(path string, perm os.FileMode) bool {
	if !filepath.IsAbs(path) {
		return false
	}
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular() && st.Mode()&perm != 0
}

// isSystemProgram recognizes the programs of packages, some of which are scripts, such as Debian's pg_isready.
// A script that an administrator has put there usually has a suffix.
func isSystemProgram(path string) bool {
	return slices.Contains([]string{"/bin", "/sbin", "/usr/bin", "/usr/sbin"}, filepath.Dir(path)) &&
		!slices.Contains([]string{".sh", ".bash", ".py", ".pl", ".rb"}, filepath.Ext(path))
}

// digest returns "" for a file that is compiled, too large or unreadable.
func digest(path string) string {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil || !st.Mode().IsRegular() || st.Size() > maxScriptBytes {
		return ""
	}
	text, err := io.ReadAll(io.LimitReader(f, st.Size()))
	if err != nil || bytes.HasPrefix(text, []byte("\x7fELF")) {
		return ""
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}
