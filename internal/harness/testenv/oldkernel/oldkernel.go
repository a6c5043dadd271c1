package oldkernel

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
)

// Kernel is a kernel to simulate.
type Kernel string

const (
	// Linux418 is Linux 4.18 as released. It also lacks NETLINK_CAP_ACK, like kernels before 4.3.
	Linux418 Kernel = "4.18"
	// Backported is Linux418 with lookups in dynamic nftables sets, which later 4.19 kernels have.
	Backported Kernel = "4.18-backported"
	// NoFib is Linux418 without the module nft_fib_inet.
	NoFib Kernel = "4.18-without-fib"
	// NoNFTables is Linux418 without the module nf_tables.
	NoNFTables Kernel = "4.18-without-nftables"
)

// FibEnv names a file. As soon as it exists, NoFib has its module.
const FibEnv = "QUORATE_TEST_FIB_INSTALLED"

const (
	marker       = "--simulate-linux="
	simulatedEnv = "QUORATE_TEST_SIMULATED_LINUX"
)

// Argv returns the command line that runs a program and its descendants on the simulated kernel. The
// program is given by its path.
func (k Kernel) Argv(program string, args ...string) []string {
	return append(append(k.Wrapper(), program), args...)
}

// Wrapper is the part of Argv before the program.
func (k Kernel) Wrapper() []string { return []string{"/proc/self/exe", marker + string(k)} }

func init() {
	if len(os.Args) < 3 || !strings.HasPrefix(os.Args[1], marker) {
		return
	}
	status, err := supervise(Kernel(strings.TrimPrefix(os.Args[1], marker)), os.Args[2:])
	if err != nil {
		fatal(err)
	}
	os.Exit(status)
}

func fatal(err error) {
	fmt.Fprintln(os.Stderr, "oldkernel:", err)
	os.Exit(125)
}

// supervise runs a program and returns its exit status. Only the calling thread gets the filter, which
// the program inherits; the other threads answer its notifications.
func supervise(k Kernel, argv []string) (status int, err error) {
	runtime.LockOSThread()
	listener, err := installFilter()
	if err != nil {
		return 0, err
	}
	go func() { fatal(serve(listener, k)) }()
	env := append(os.Environ(), simulatedEnv+"="+string(k))
	pid, err := syscall.ForkExec(argv[0], argv, &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2},
		Sys: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}})
	if err != nil {
		return 0, fmt.Errorf("start %s: %w", argv[0], err)
	}
	var ended syscall.WaitStatus
	for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
		_, err = syscall.Wait4(pid, &ended, 0, nil)
	}
	if ended.Signaled() {
		return 128 + int(ended.Signal()), err
	}
	return ended.ExitStatus(), err
}
