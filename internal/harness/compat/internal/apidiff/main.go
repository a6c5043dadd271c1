package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	switch {
	case len(args) == 3 && args[0] == "save":
		m, err := load(args[1])
		if err != nil {
			return err
		}
		return m.save(args[2])
	case len(args) >= 3 && args[0] == "check":
		return check(args[1], args[2:], out)
	}
	return errors.New("usage: apidiff save DIR FILE | apidiff check DIR FILE [FILE ...]")
}

func check(dir string, files []string, out io.Writer) error {
	m, err := load(dir)
	if err != nil {
		return err
	}
	current := flatten(m)
	for _, file := range files {
		release, err := read(file)
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		for _, change := range incompatible(flatten(release), current) {
			if _, err := fmt.Fprintln(out, filepath.Base(file), change); err != nil {
				return err
			}
		}
	}
	return nil
}
