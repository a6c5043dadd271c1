package daemon

import (
	"os"
	"syscall"

	"quorate/internal/base/sibling"
)

// genhashName is a link to the program keepalived in the distributions' packages.
const genhashName = "genhash"

// execGenhash replaces this process with "clusterctl genhash", which has the same options. It returns only on failure.
func execGenhash() error {
	program, err := sibling.Find("", sibling.Clusterctl)
	if err != nil {
		return err
	}
	return syscall.Exec(program, append([]string{program, genhashName}, os.Args[1:]...), os.Environ())
}
