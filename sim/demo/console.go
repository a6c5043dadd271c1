package demo

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"quorate/sim/netns"
	"quorate/sim/uml"
)

const (
	// guestConsole is the terminal of a shell in a guest. The kernel's name for it is con2.
	guestConsole = "/dev/tty2"
	// shellTimeout ends a guest whose shell was forgotten.
	shellTimeout = 24 * time.Hour
	// endOfInput is Ctrl-D twice: the first one may only complete an unfinished line.
	endOfInput = "\x04\x04"
)

// window describes a terminal.
type window struct {
	Size unix.Winsize
	Type string // TERM
}

// userTerminal returns nil if standard input is not a terminal.
func userTerminal() *window {
	size, err := unix.IoctlGetWinsize(0, unix.TIOCGWINSZ)
	if err != nil {
		return nil
	}
	return &window{*size, os.Getenv("TERM")}
}

// attachConsole connects standard input to a guest's console. Call detach after the guest has ended.
func attachConsole(job *uml.Job, terminal bool) (detach func(), err error) {
	guestIn, keyboard, inErr := os.Pipe()
	screen, guestOut, outErr := os.Pipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	job.Timeout, job.ExtraFiles = shellTimeout, []*os.File{guestIn, guestOut}
	job.KernelArgs = []string{"con2=fd:4,null"} // no echo
	if terminal {
		job.KernelArgs = []string{"con2=fd:4,fd:5"}
		// netns.Enter has started this process in a background group.
		signal.Ignore(syscall.SIGTTOU)
		_ = unix.IoctlSetPointerInt(0, unix.TIOCSPGRP, unix.Getpgrp()) // fails only without job control
	}
	go func() {
		_, _ = io.Copy(keyboard, os.Stdin)
		_, _ = keyboard.WriteString(endOfInput)
	}()
	shown := make(chan struct{})
	go func() {
		defer close(shown)
		showConsole(job.Stdout, bufio.NewReader(screen))
	}()
	return func() {
		_ = errors.Join(guestIn.Close(), keyboard.Close(), guestOut.Close())
		_ = screen.SetReadDeadline(time.Now().Add(time.Second))
		<-shown
		_ = screen.Close()
	}, nil
}

// showConsole copies a console's output. Raw mode starts with the first byte, so that Ctrl-C can
// still end a guest that is booting.
func showConsole(out io.Writer, screen *bufio.Reader) {
	if _, err := screen.Peek(1); err != nil {
		return
	}
	if old, err := term.MakeRaw(0); err == nil {
		defer func() { _ = term.Restore(0, old) }()
	}
	_, _ = io.Copy(out, screen)
}

// useConsole is the guest's side of attachConsole. The files stay open until the guest halts.
func useConsole(cmd *netns.Cmd, terminal *window) error {
	tty, err := os.OpenFile(guestConsole, os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return err
	}
	if terminal != nil {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
		cmd.Env = append(cmd.Env, "TERM="+terminal.Type)
		cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Setsid, cmd.SysProcAttr.Setctty = false, true, true
		return unix.IoctlSetWinsize(int(tty.Fd()), unix.TIOCSWINSZ, &terminal.Size)
	}
	script, feed, err := os.Pipe()
	if err != nil {
		return err
	}
	cmd.Stdin = script
	go func() {
		_, _ = io.Copy(feed, tty)
		_ = feed.Close()
	}()
	return nil
}
