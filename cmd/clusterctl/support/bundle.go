package support

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorate/node/host/evidence"
)

// File is one of a bundle.
type File struct {
	Name    string        `json:"name"`
	About   string        `json:"about"`
	Size    int           `json:"size"`
	Missing string        `json:"missing,omitempty"` // why it is not there, or not whole
	Took    time.Duration `json:"took_ns,omitempty"`
	Text    string        `json:"-"`
}

// Of makes files of what a director's host has said. It may be somebody else's by now, and chooses
// only what is in its own directory.
func Of(director string, pieces []evidence.Piece) (out []File) {
	for _, p := range pieces {
		if !filepath.IsLocal(p.Name) {
			out = append(out, File{Name: director,
				Missing: fmt.Sprintf("this director may be compromised: it sent a file with the "+
					"unsafe path %.100q", p.Name)})
			continue
		}
		f := File{Name: director + "/" + p.Name, About: p.About, Missing: p.Missing}
		if len(p.Lines) > 0 {
			f.Text = strings.Join(p.Lines, "\n") + "\n"
		}
		if p.Cut && f.Missing == "" {
			f.Missing = "truncated at the size limit"
		}
		out = append(out, f)
	}
	return out
}

// contentsName begins every bundle.
const contentsName = "README.txt"

// contents says what each file is, and what could not be had.
func contents(head string, files []File) File {
	var b strings.Builder
	b.WriteString(head + "\nPasswords, keys and tokens were masked, but addresses and names were not. " +
		"Review the bundle before you share it.\n\n")
	for _, f := range files {
		if f.Text != "" {
			fmt.Fprintf(&b, "%-36s %8d  %s\n", f.Name, len(f.Text), f.About)
		}
	}
	b.WriteString("\nNot collected:\n")
	none := true
	for _, f := range files {
		if f.Missing != "" {
			none = false
			fmt.Fprintf(&b, "%-36s %s\n", f.Name, f.Missing)
		}
	}
	if none {
		b.WriteString("nothing\n")
	}
	b.WriteString("\nCollection times above 0.1 s:\n")
	for _, f := range files {
		if f.Took > 100*time.Millisecond {
			fmt.Fprintf(&b, "%-36s %v\n", f.Name, f.Took.Round(time.Millisecond))
		}
	}
	return File{Name: contentsName, Text: b.String()}
}

// Write makes a bundle of files: a directory, or with the ending .tar.gz an archive. Every text
// passes the scrubber. Nothing that exists is replaced.
func Write(path, head string, files []File, clean *evidence.Scrubber, now time.Time) (err error) {
	for i := range files {
		f := &files[i]
		f.Text, f.Missing, f.About = clean.Clean(f.Text), clean.Clean(f.Missing), clean.Clean(f.About)
		f.Size = len(f.Text)
	}
	files = append([]File{contents(head, files)}, files...)
	files = slices.DeleteFunc(files, func(f File) bool { return f.Text == "" })
	base, archive := strings.CutSuffix(path, ".tar.gz")
	if !archive {
		if err := os.Mkdir(path, 0o700); err != nil {
			return err
		}
		for _, f := range files {
			to := filepath.Join(path, filepath.FromSlash(f.Name))
			if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o700),
				os.WriteFile(to, []byte(f.Text), 0o600)); err != nil {
				return err
			}
		}
		return nil
	}
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	t := tar.NewWriter(z)
	for _, f := range files {
		head := &tar.Header{Name: filepath.Base(base) + "/" + f.Name, Mode: 0o600, Size: int64(len(f.Text)),
			ModTime: now}
		if err := t.WriteHeader(head); err != nil {
			return err
		}
		if _, err := t.Write([]byte(f.Text)); err != nil {
			return err
		}
	}
	if err := errors.Join(t.Close(), z.Close()); err != nil {
		return err
	}
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = out.Write(b.Bytes())
	return errors.Join(err, out.Close())
}
