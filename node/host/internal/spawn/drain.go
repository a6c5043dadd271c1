package spawn

import (
	"net"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// In releases up to 0.12.0, the process quorate-drain reads the output of the programs that scripts have left in the
// background. After an upgrade, it starts the new program under its own name and sends it those pipes. Without this
// hook, that would start a second daemon.
func init() {
	if len(os.Args) == 1 && os.Args[0] == "quorate-drain" {
		adoptPipes()
		os.Exit(0)
	}
}

// adoptPipes starts a cat for each pipe that arrives on standard input, so that its writers get no SIGPIPE. The sender
// keeps its pipes if this process exits early.
func adoptPipes() {
	const cat = "/bin/cat"
	_, missing := exec.LookPath(cat)
	conn, err := net.FileConn(os.Stdin)
	sender, isUnix := conn.(*net.UnixConn)
	if missing != nil || err != nil || !isUnix {
		return
	}
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	for {
		_, files, err := receive(sender, make([]byte, 1))
		if err != nil || len(files) == 0 {
			return
		}
		_ = unix.SetNonblock(int(files[0].Fd()), false)
		_ = (&exec.Cmd{Path: cat, Stdin: files[0]}).Start()
		closeAll(files)
	}
}
