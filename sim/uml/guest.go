package uml

import (
	"bytes"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

//go:embed run-jobs.sh
var runJobsScript string

//go:embed run-job.sh
var runJobScript string

const (
	guestLife  = 30 * 24 * time.Hour // a guest ends with its context, or by Close
	wireBuffer = 4 << 20             // octets of frames on their way
)

// Machine says how Boot makes a guest.
type Machine struct {
	// Interfaces is how many network devices every job has: vec0, vec1, and so on, down and without
	// addresses.
	Interfaces int
	// MemoryMB and Modules are those of a Job.
	MemoryMB int
	Modules  []string
}

// Guest is a booted guest that runs jobs one after another. Each job finds what the first one
// found, whatever the others did: it has network, mount, PID, IPC and UTS namespaces of its own,
// and with them go its processes, addresses, IPVS and packet filter tables, mounts and the files in
// TMPDIR, /run and /dev/shm. Three things stay: clocks, settings of the kernel that no namespace
// has, and loaded modules. After a job that changes a clock or such a setting, Close the guest.
type Guest struct {
	// Wires are the far ends of the interfaces, one frame for each read and write.
	Wires []*os.File
	// Line is the far end of the terminal /dev/tty2 of the guest.
	Line *os.File

	dir     string
	control *os.File
	out     *jobOutput
	jobs    int
	cancel  context.CancelFunc
	ended   chan struct{} // closed when the guest is gone, for
	why     error
}

// Boot starts a guest, which ends with ctx or by Close, and waits until it can run jobs.
func Boot(ctx context.Context, m Machine) (*Guest, error) {
	if err := Available(); err != nil {
		return nil, err
	}
	token := rand.Text()
	g := &Guest{out: newJobOutput(token), ended: make(chan struct{})}
	life := Job{
		Argv: []string{"run-jobs", token, strconv.Itoa(m.Interfaces)}, Dir: "/", Timeout: guestLife,
		MemoryMB: m.MemoryMB, Modules: m.Modules, Stdout: g.out,
	}
	err := g.connect(m.Interfaces, &life)
	if err == nil {
		err = g.boot(ctx, life)
	}
	for _, f := range life.ExtraFiles {
		_ = f.Close() // the guest has its own
	}
	if err != nil {
		g.disconnect()
		return nil, err
	}
	return g, nil
}

func (g *Guest) boot(ctx context.Context, life Job) error {
	if err := life.complete(); err != nil {
		return fmt.Errorf("uml: %w", err)
	}
	dir, lock, err := prepare(life)
	if err != nil {
		return fmt.Errorf("uml: %w", err)
	}
	g.dir = dir
	ctx, g.cancel = context.WithCancel(ctx)
	go func() {
		defer close(g.ended)
		code, err := boot(ctx, life, dir)
		if err == nil {
			err = fmt.Errorf("uml: the guest exited with status %d; last output: %s",
				code, g.out.tail.String())
		}
		g.why = errors.Join(err, os.RemoveAll(dir), lock.Close())
	}()
	select {
	case <-g.out.ends:
		return nil
	case <-g.ended:
		g.cancel()
		return g.why
	case <-time.After(bootAllowance):
		g.cancel()
		<-g.ended
		return fmt.Errorf("%w: the guest did not boot within %v", ErrTimeout, bootAllowance)
	}
}

// connect makes the guest's devices, whose other ends are files that it inherits.
func (g *Guest) connect(interfaces int, life *Job) (err error) {
	pair := func(kind int) *os.File {
		if err != nil {
			return nil
		}
		var here, there *os.File
		if here, there, err = socketPair(kind); err == nil {
			life.ExtraFiles = append(life.ExtraFiles, there)
		}
		return here
	}
	g.Line, g.control = pair(unix.SOCK_STREAM), pair(unix.SOCK_STREAM)
	life.KernelArgs = []string{"con2=fd:4,fd:4", "con3=fd:5,fd:5"} // the first of ExtraFiles is 4
	for i := range interfaces {
		g.Wires = append(g.Wires, pair(unix.SOCK_SEQPACKET))
		life.KernelArgs = append(life.KernelArgs, fmt.Sprintf("vec%d:transport=fd,fd=%d,depth=128", i, 6+i))
	}
	return err
}

func (g *Guest) disconnect() {
	for _, f := range append([]*os.File{g.Line, g.control}, g.Wires...) {
		_ = f.Close() // nil if connect failed
	}
}

func socketPair(kind int) (here, there *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("socketpair: %w", err)
	}
	for _, fd := range fds {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, wireBuffer); err != nil {
			// as much as an ordinary user may have
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, wireBuffer)
		}
	}
	if err := unix.SetNonblock(fds[0], true); err != nil {
		return nil, nil, errors.Join(err, unix.Close(fds[0]), unix.Close(fds[1]))
	}
	return os.NewFile(uintptr(fds[0]), "guest"), os.NewFile(uintptr(fds[1]), "guest"), nil
}

// Run runs a job as the function Run does, in this guest. Only one runs at a time. The guest is
// gone when the job's time is up or ctx has ended before the job. Fields of the job that are those
// of a Machine must be empty.
func (g *Guest) Run(ctx context.Context, job Job) (exitCode int, err error) {
	if job.MemoryMB != 0 || job.Modules != nil || job.Console != nil || job.KernelArgs != nil ||
		job.ExtraFiles != nil {
		return -1, errors.New("uml: MemoryMB, Modules, Console, " +
			"KernelArgs and ExtraFiles must be set on the guest, not on a job")
	}
	if err := job.complete(); err != nil {
		return -1, fmt.Errorf("uml: %w", err)
	}
	select {
	case <-g.ended:
		return -1, g.why
	default:
	}
	g.drain()
	g.jobs++
	script := filepath.Join(g.dir, fmt.Sprintf("job%d.sh", g.jobs))
	if err := os.WriteFile(script, []byte(jobScript(job, g.dir)), 0o755); err != nil {
		return -1, fmt.Errorf("uml: %w", err)
	}
	defer func() { _ = os.Remove(script) }() // goes with the guest at the latest
	_ = g.out.begin(job.Stdout)              // an error of the job before was that one's
	start := time.Now()
	if _, err := fmt.Fprintf(g.control, "%d %d\n", g.jobs, seconds(job.Timeout)); err != nil {
		g.Close()
		return -1, fmt.Errorf("%w: %w", err, g.why)
	}
	select {
	case code := <-g.out.ends:
		if err := g.out.begin(nil); err != nil {
			return code, fmt.Errorf("uml: writing the job's output: %w", err)
		}
		return code, late(code, job.Timeout, start)
	case <-g.ended:
		return -1, g.why
	case <-ctx.Done():
		g.Close()
		return -1, fmt.Errorf("uml: %w", ctx.Err())
	case <-time.After(job.Timeout + bootAllowance):
		g.Close()
		return -1, fmt.Errorf("%w: the guest hung and was killed after %s", ErrTimeout,
			time.Since(start).Round(time.Second))
	}
}

// drain drops the frames that the last job has sent and nobody has read.
func (g *Guest) drain() {
	buf := make([]byte, 1<<16)
	for _, w := range g.Wires {
		_ = w.SetReadDeadline(time.Time{}) // a reader may have been stopped by one
		if rc, err := w.SyscallConn(); err == nil {
			_ = rc.Read(func(fd uintptr) bool {
				for {
					if n, err := unix.Read(int(fd), buf); n <= 0 || err != nil &&
						!errors.Is(err, syscall.EINTR) {
						return true
					}
				}
			})
		}
	}
}

// Close ends the guest and waits until nothing of it is left. It may be called twice.
func (g *Guest) Close() {
	g.cancel()
	<-g.ended
	g.disconnect()
}

// jobOutput passes on what jobs print. Where one ends the guest prints its token, a space, the exit
// status and a line feed.
type jobOutput struct {
	token []byte
	ends  chan int
	tail  tail // for what is wrong with the guest

	mu   sync.Mutex
	to   io.Writer
	err  error // of to
	held []byte
}

func newJobOutput(token string) *jobOutput {
	return &jobOutput{token: []byte(token + " "), ends: make(chan int, 1)}
}

// begin has the output go to a writer from now on and returns what was wrong with the last one.
func (o *jobOutput) begin(to io.Writer) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	err := o.err
	o.to, o.err = to, nil
	return err
}

func (o *jobOutput) pass(b []byte) {
	if len(b) == 0 || o.err != nil {
		return
	}
	if o.to == nil {
		_, o.err = o.tail.Write(b)
		return
	}
	_, o.err = o.to.Write(b)
}

// Write never fails: the guest must not hang because somebody does not take its output.
func (o *jobOutput) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.held = append(o.held, b...)
	for {
		text, rest, found := bytes.Cut(o.held, o.token)
		if !found {
			// What may be the beginning of a token waits for the rest.
			n := min(len(text), len(o.token)-1)
			for !bytes.HasSuffix(text, o.token[:n]) {
				n--
			}
			o.pass(text[:len(text)-n])
			o.held = append([]byte(nil), text[len(text)-n:]...)
			return len(b), nil
		}
		o.pass(text)
		status, rest, whole := bytes.Cut(rest, []byte("\n"))
		if !whole {
			o.held = append([]byte(nil), o.held[len(text):]...)
			return len(b), nil
		}
		code, err := strconv.Atoi(string(status))
		if err != nil {
			code = -1
		}
		o.held = rest
		o.ends <- code
	}
}
