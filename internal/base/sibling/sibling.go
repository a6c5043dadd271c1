package sibling

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Program is the file name of one of quorate's programs.
type Program string

// The programs.
const (
	Clusterd   Program = "clusterd"
	Clusterctl Program = "clusterctl"
	Clusterlab Program = "clusterlab"
	Clusterbgp Program = "clusterbgp"
)

// Remedy says how to fix a NotFoundError.
const Remedy = "reinstall quorate: \"make build\", \"make install\" and the packages each provide all " +
	"four programs"

// NotFoundError reports where Find looked for a program.
type NotFoundError struct {
	Program Program
	Paths   []string // the files that were tried, in order; never empty
	InPATH  bool     // PATH was searched too
}

func (e *NotFoundError) Error() string {
	text := fmt.Sprintf("cannot find the program %s at %s", e.Program, strings.Join(e.Paths, " or "))
	if e.InPATH {
		text += " or in PATH"
	}
	return text
}

// Find returns the absolute path of a program. It looks in dir, and then in ../sbin if dir is named
// bin, or in ../bin if dir is named sbin.
//
// An empty dir stands for the directory of the running program, with symbolic links resolved. Only
// then is PATH searched, and last, because it may lead to another installation of another version.
func Find(dir string, p Program) (string, error) {
	missing := &NotFoundError{Program: p, InPATH: dir == ""}
	if dir == "" {
		self, err := os.Executable()
		if err != nil {
			return "", fmt.Errorf("look for %s: %w", p, err)
		}
		dir = filepath.Dir(self)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("look for %s: %w", p, err)
	}
	missing.Paths = []string{filepath.Join(dir, string(p))}
	if other, ok := map[string]string{"bin": "sbin", "sbin": "bin"}[filepath.Base(dir)]; ok {
		missing.Paths = append(missing.Paths, filepath.Join(filepath.Dir(dir), other, string(p)))
	}
	for _, path := range missing.Paths {
		if _, err := exec.LookPath(path); err == nil {
			return path, nil
		}
	}
	if missing.InPATH {
		if path, err := exec.LookPath(string(p)); err == nil {
			return path, nil
		}
	}
	return "", missing
}
