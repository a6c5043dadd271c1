package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"

	"quorate/internal/harness/compat"
)

func main() {
	log.SetFlags(0)
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "freeze":
		err = freeze(args[1])
	case len(args) == 1 && args[0] == "verify":
		err = verify()
	case len(args) == 2 && args[0] == "exceptions":
		err = exceptions(args[1])
	default:
		err = errors.New("usage: tool freeze COMMIT | verify | exceptions FILE")
	}
	if err != nil {
		log.Fatal(err)
	}
}

func freeze(commit string) error {
	lists, err := generate(commit)
	for file, lines := range lists {
		err = errors.Join(err, os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	}
	return err
}

func verify() error {
	commits, err := compat.Releases(".")
	if err != nil {
		return err
	}
	for _, commit := range commits {
		lists, err := generate(commit)
		if err != nil {
			return err
		}
		for file, lines := range lists {
			frozen, err := compat.ReadList(file)
			if errors.Is(err, os.ErrNotExist) {
				continue // the releases before fa8ea598 have no list of Go names
			}
			if err != nil {
				return err
			}
			if !slices.Equal(frozen, lines) {
				return fmt.Errorf("%s is not what the release generates: freeze %s again and read the diff", file, commit)
			}
		}
	}
	return nil
}

func exceptions(file string) error {
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	return compat.CheckExceptions(file, strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }))
}

// generate returns the frozen lists of a commit, by the path of their file.
func generate(commit string) (map[string][]string, error) {
	dir, err := os.MkdirTemp("", "compat")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := compat.Unpack(".", commit, dir); err != nil {
		return nil, err
	}
	interfaces, err := compat.Describe(dir)
	if err != nil {
		return nil, err
	}
	names, err := compat.Names(dir)
	if err != nil {
		return nil, err
	}
	return map[string][]string{compat.ListFile(".", commit): interfaces, compat.NamesFile(".", commit): names}, nil
}
