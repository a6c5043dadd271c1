package query

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"quorate/internal/program/control"
	"quorate/internal/program/scriptpolicy"
)

// No query about the host, however malformed, may panic.
func FuzzErrands(f *testing.F) {
	for _, text := range []string{"null", "{}", `{"Programs":[null]}`, `{"Programs":[{"Argv":[""]}]}`,
		`{"Programs":[{"Argv":["<"],"Extra":["x"]}]}`, `{"TrackFiles":[null]}`, `{"SSL":{}}`,
		`{"TrackFiles":[{"File":{"V":"/x"},"Init":[]}]}`, `{"Try":[null]}`, `{"Try":[{}]}`, "/"} {
		f.Add(text)
	}
	file := filepath.Join(f.TempDir(), "policy")
	if err := os.WriteFile(file, []byte(scriptpolicy.Default), 0o644); err != nil {
		f.Fatal(err)
	}
	ended, cancel := context.WithCancel(f.Context())
	cancel() // so that no generated command runs
	s := &Server{ctx: ended, policy: scriptpolicy.New(file)}
	f.Fuzz(func(_ *testing.T, text string) {
		_, _ = s.aboutHost(control.Question{Errands: []byte(text)})
		_, _ = s.aboutHost(control.Question{Networks: &text})
	})
}
