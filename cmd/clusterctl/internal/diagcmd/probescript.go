package diagcmd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"quorate/internal/program/control"
)

// adoptEnvironment gives this process the environment of the clusterd behind socket, if one runs. Scripts then get that
// daemon's variables, and start in its script service.
func adoptEnvironment(socket string) error {
	pid, _, _ := control.ReadLock(filepath.Dir(socket))
	if pid == 0 {
		return nil
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil {
		return fmt.Errorf("cannot read the environment of clusterd: %w", err)
	}
	os.Clearenv()
	for variable := range strings.SplitSeq(string(text), "\x00") {
		name, value, _ := strings.Cut(variable, "=")
		_ = os.Setenv(name, value) // fails only for an empty name
	}
	return nil
}

// maxOutput is how much of the end of a script's output probe shows.
const maxOutput = 16 << 10

// captureOutput returns what run has written to a file that has no name. With a pipe, a program that a script starts in
// the background would get SIGPIPE when probe exits.
func captureOutput(run func(*os.File)) (string, error) {
	f, err := os.CreateTemp("", "probe")
	if err != nil {
		return "", err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return "", err
	}
	if err := f.Chmod(0o622); err != nil { // a script of any user may open /dev/stderr
		return "", err
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_APPEND); err != nil {
		return "", err
	}
	run(f)
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.NewSectionReader(f, max(0, size-maxOutput), maxOutput))
	if size > maxOutput {
		return fmt.Sprintf("(%d earlier bytes are not shown)\n%s", size-maxOutput, text), err
	}
	return string(text), err
}
