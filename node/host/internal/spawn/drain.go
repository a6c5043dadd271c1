package spawn

import (
	"errors"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// drainName is the name of the drain process. It does not contain "clusterd", so commands that kill
// clusterd by name leave the process alone.
const drainName = "quorate-drain"

const ownProgram = "/proc/self/exe"

// Every program that links this package can start scripts, so every such program must be able to
// act as the drain process.
func init() {
	if len(os.Args) == 1 && os.Args[0] == drainName {
		runDrain()
		os.Exit(0)
	}
}

// drain is the handle of a process that keeps the output pipes of scripts open and discards what is
// written to them after the script has ended. A background program inherits its script's pipe and
// would get SIGPIPE without a reader. The drain process outlives clusterd and exits when the last
// of these programs has closed its output.
//
// Only the thread of the Spawner uses it.
type drain struct {
	socket *os.File // nil until the first script starts
	pid    int
}

// hold passes the read end of a pipe to the drain process, which starts reading when release is
// closed or this process dies. It never blocks.
func (d *drain) hold(pipe int) (release *os.File, err error) {
	var gate [2]int
	if err := unix.Pipe2(gate[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(gate[0]) }()
	if err = d.send(pipe, gate[0]); err != nil { // not started yet, killed or stopped
		if err = d.restart(ownProgram); err == nil {
			err = d.send(pipe, gate[0])
		}
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(gate[1]))
	}
	return os.NewFile(uintptr(gate[1]), "gate"), nil
}

func (d *drain) send(fds ...int) error {
	if d.socket == nil {
		return os.ErrClosed
	}
	return unix.Sendmsg(int(d.socket.Fd()), []byte{0}, unix.UnixRights(fds...), nil,
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

func (d *drain) restart(program string) error {
	d.close()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "drain"), os.NewFile(uintptr(pair[1]), "drain")
	defer theirs.Close()
	cmd := &exec.Cmd{Path: program, Args: []string{drainName}, Env: []string{"GOMAXPROCS=1"},
		Dir: "/", Stdin: theirs, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := cmd.Start(); err != nil {
		return errors.Join(err, ours.Close())
	}
	go func() { _ = cmd.Wait() }()
	d.socket, d.pid = ours, cmd.Process.Pid
	return nil
}

// close lets the drain process exit once its pipes have no writers.
func (d *drain) close() {
	if d.socket != nil {
		_ = d.socket.Close()
		d.socket = nil
	}
}
