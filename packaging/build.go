package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// build compiles the programs, static ones, into a directory.
func (r *release) build(dir, goos, arch string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	progress("compiling for %s/%s", goos, arch)
	// Without the state of the repository, which a copy of the sources does not have.
	_, err := r.run([]string{"GOOS=" + goos, "GOARCH=" + arch}, "go", "build", "-buildvcs=false",
		"-ldflags", "-s -w -buildid= -X quorate/internal/base/buildinfo.Version="+r.version, "-o", dir+"/",
		"./cmd/...")
	return err
}

// run runs a program in the directory of the sources and returns what it prints.
func (r *release) run(env []string, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = r.root
	// The flag that all is built with: what is built without is compiled again.
	cmd.Env = append(append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath", "GOWORK=off"), env...)
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, complaints.String())
	}
	return string(out), nil
}
