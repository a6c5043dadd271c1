package main

import (
	"errors"
	"fmt"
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
	default:
		err = errors.New("usage: tool freeze COMMIT | verify")
	}
	if err != nil {
		log.Fatal(err)
	}
}

func freeze(commit string) error {
	lines, err := generate(commit)
	if err != nil {
		return err
	}
	return os.WriteFile(compat.ListFile(".", commit), []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

func verify() error {
	commits, err := compat.Releases(".")
	if err != nil {
		return err
	}
	for _, commit := range commits {
		lines, err := generate(commit)
		if err != nil {
			return err
		}
		frozen, err := compat.Frozen(".", commit)
		if err != nil {
			return err
		}
		if !slices.Equal(frozen, lines) {
			return fmt.Errorf("%s is not what the release generates: freeze %s again and read the diff",
				compat.ListFile(".", commit), commit)
		}
	}
	return nil
}

// generate returns the interfaces of a commit.
func generate(commit string) ([]string, error) {
	dir, err := os.MkdirTemp("", "compat")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := compat.Unpack(".", commit, dir); err != nil {
		return nil, err
	}
	return compat.Describe(dir)
}
