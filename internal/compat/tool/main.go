package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"

	"quorate/internal/compat"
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
	lines, err := describe(commit)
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
		frozen, err := compat.Frozen(".", commit)
		if err != nil {
			return err
		}
		lines, err := describe(commit)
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

func exceptions(file string) error {
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	return compat.CheckExceptions(file, strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }))
}

func describe(commit string) ([]string, error) {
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
