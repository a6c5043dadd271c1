package notify

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// Spawner starts the processes of scripts, from one OS thread that lives as long as this
// process does: a script's parent-death signal comes when the thread that started it ends.
type Spawner struct {
	tasks  chan func()
	done   chan struct{}
	Tid    int     // of that thread
	Policy *Policy // of what is run
	masks  bool    // it has a umask of its own
	runner *runner // starts scripts instead; nil: nobody does
	drain  drain

	mu     sync.Mutex
	ending map[*process]bool // have got SIGTERM
}

// NewSpawner starts the thread that all scripts are children of.
func NewSpawner() *Spawner {
	supervisor.SealInherited()
	s := &Spawner{tasks: make(chan func()), done: make(chan struct{}), ending: map[*process]bool{},
		runner: runnerOf(os.Getenv(RunnerEnv))}
	started := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		s.Tid = unix.Gettid()
		if unix.Unshare(unix.CLONE_FS) == nil { // a umask of its own; without the permission scripts have clusterd's
			s.masks = true
			own := unix.Umask(0)
			unix.Umask(own)
			defer unix.Umask(own)
		}
		close(started)
		defer runtime.UnlockOSThread() // or the thread ends here, and with it every script
		defer s.drain.close()
		for {
			select {
			case f := <-s.tasks:
				f()
			case <-s.done:
				return
			}
		}
	}()
	<-started
	return s
}

var errClosed = errors.New("shutting down; no more scripts are started")

// start starts cmd on the thread of the Spawner. If no drain process can be started, the output is
// nil and the script writes to /dev/null, as under keepalived.
func (s *Spawner) start(cmd *exec.Cmd, id identity) (out *output, err error) {
	errs := make(chan error, 1)
	task := func() {
		if s.masks {
			unix.Umask(id.umask)
		}
		if out, _ = newOutput(&s.drain); out != nil {
			cmd.Stdout, cmd.Stderr = out.write, out.write
			defer out.write.Close()
		}
		back, err := enter(id.network)
		if err == nil {
			err = errors.Join(cmd.Start(), back())
		}
		errs <- err
	}
	select {
	case s.tasks <- task:
	case <-s.done:
		return nil, errClosed
	}
	if err := <-errs; err != nil {
		out.finish()
		return nil, err
	}
	return out, nil
}

// Close starts nothing any more, and ends at once what goes on after a SIGTERM: nobody will be
// there to do so later.
func (s *Spawner) Close() {
	close(s.done)
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.ending {
		p.signal(syscall.SIGKILL)
	}
}

// end ends the process group of a script.
func (s *Spawner) end(p *process) {
	s.mu.Lock()
	s.ending[p] = true
	s.mu.Unlock()
	p.signal(syscall.SIGTERM)
	t := time.NewTimer(termGrace)
	defer t.Stop()
	select {
	case <-p.done:
	case <-t.C:
	}
	s.mu.Lock()
	delete(s.ending, p)
	s.mu.Unlock()
	p.signal(syscall.SIGKILL) // also those of the group that outlived its leader
	<-p.done
}

// identity is whom scripts run as when they do not say.
type identity struct {
	User, group string
	Secure      bool // enable_script_security
	umask       int
	network     *os.File // namespace; nil: ours
}

// scriptUmask is keepalived's: what a script writes only its user reads.
const scriptUmask = 0o177

// IdentityOf is script_user, else the user keepalived_script if there is one, else whoever we are.
func IdentityOf(g config.Global) identity {
	id := identity{User: g.ScriptUser.V, group: g.ScriptGroup.V, Secure: g.EnableScriptSecurity.V,
		umask: scriptUmask}
	if g.Umask.Set {
		id.umask = g.Umask.V
	}
	if id.User == "" {
		if _, err := user.Lookup("keepalived_script"); err == nil {
			id.User = "keepalived_script"
		}
	}
	return id
}

// Trusted refuses a script that someone other than root could have written, by itself or through a
// directory on the way to it (enable_script_security; asked only for what root runs).
func Trusted(path string) error {
	if InUserNamespace() {
		return nil // root here is an ordinary user outside, and the host's root shows as nobody
	}
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	for p := real; ; p = filepath.Dir(p) {
		st, err := os.Lstat(p)
		if err != nil {
			return err
		}
		sys, ok := st.Sys().(*syscall.Stat_t)
		writable := st.Mode().Perm()&0o002 != 0 || st.Mode().Perm()&0o020 != 0 && ok && sys.Gid != 0
		// In a sticky directory others can add files, but not replace ours.
		if writable && st.IsDir() && st.Mode()&os.ModeSticky != 0 {
			writable = false
		}
		if !ok || sys.Uid != 0 || writable {
			return fmt.Errorf("%s is not owned by root, or is writable by others", p)
		}
		if p == "/" || p == "." {
			return nil
		}
	}
}

// InUserNamespace says whether root here is not the host's root: its ids are not mapped one to one.
func InUserNamespace() bool {
	b, err := os.ReadFile("/proc/self/uid_map")
	return err == nil && !slices.Equal(strings.Fields(string(b)), []string{"0", "0", "4294967295"})
}

// Credential resolves names; nil means to stay who we are.
func Credential(c config.Command, id identity) (*syscall.Credential, error) {
	if c.User != "" {
		id.User, id.group = c.User, c.Group
	}
	if id.User == "" || os.Geteuid() != 0 {
		return nil, nil // only root can become someone else
	}
	u, err := user.Lookup(id.User)
	if err != nil {
		if u, err = user.LookupId(id.User); err != nil {
			return nil, fmt.Errorf("user %q does not exist on this host", id.User)
		}
	}
	gid := u.Gid
	if id.group != "" {
		g, err := user.LookupGroup(id.group)
		if err != nil {
			if g, err = user.LookupGroupId(id.group); err != nil {
				return nil, fmt.Errorf("group %q does not exist on this host", id.group)
			}
		}
		gid = g.Gid
	}
	uidN, err1 := strconv.ParseUint(u.Uid, 10, 32)
	gidN, err2 := strconv.ParseUint(gid, 10, 32)
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("user %q: %w", id.User, err)
	}
	if uidN == 0 && gidN == 0 {
		return nil, nil
	}
	return &syscall.Credential{Uid: uint32(uidN), Gid: uint32(gidN)}, nil
}

// process is a running script.
type process struct {
	by   *Spawner
	pid  int           // of the leader of its group
	done chan struct{} // closed when it has ended
	// valid after done, see outcome
	code int
	text string
}

// Lacking adds to what a policy refuses the line that would allow it, for node.PolicyLine.
func Lacking(err error) error {
	if f := (*Forbidden)(nil); errors.As(err, &f) && f.Line != "" {
		return fmt.Errorf("%w%s%s", err, node.PolicyLacks, f.Line)
	}
	return err
}

// start runs a command in a process group of its own.
func (s *Spawner) run(c config.Command, extra []string, id identity) (*process, error) {
	if len(c.Argv) == 0 {
		return nil, errors.New("empty command")
	}
	if p, err := s.runner.run(s, c, extra, id); !errors.Is(err, errNoRunner) {
		return p, err
	}
	cred, err := Credential(c, id)
	if err != nil {
		return nil, err
	}
	argv, err := s.Policy.Admit(c.Argv, extra, cred)
	if err != nil {
		return nil, Lacking(err)
	}
	argv = readable(argv)
	if id.Secure && os.Geteuid() == 0 && (cred == nil || cred.Uid == 0) {
		// "killall" is looked for in PATH. What cannot be started says why below.
		if path, err := exec.LookPath(argv[0]); err == nil {
			if err := Trusted(path); err != nil {
				return nil, fmt.Errorf("enable_script_security forbids running this script as root: %w", err)
			}
		}
	}
	p, err := s.exec(argv, cred, id)
	if errors.Is(err, syscall.ENOEXEC) { // a script without #! line: the shell's, as with system(3)
		p, err = s.exec(append([]string{"/bin/sh"}, argv...), cred, id)
	}
	return p, err
}

// readable is the command for "</path": whether its user can open the file. keepalived gives the
// word to sh, which makes "</dev/tcp/HOST/PORT" a test of a port where sh is bash (measured: with
// Debian's it always fails); here it is one everywhere.
func readable(argv []string) []string {
	path, ok := strings.CutPrefix(argv[0], "<")
	if !ok {
		return argv
	}
	shell := "/bin/sh"
	if strings.HasPrefix(path, "/dev/tcp/") || strings.HasPrefix(path, "/dev/udp/") {
		shell = "/bin/bash"
	}
	return []string{shell, "-c", `: <"$1"`, shell, path}
}

func (s *Spawner) exec(argv []string, cred *syscall.Credential, id identity) (*process, error) {
	p := &process{by: s, done: make(chan struct{})}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = "/"
	cmd.Env = scriptEnv(cred)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM, Credential: cred}
	out, err := s.start(cmd, id)
	if err != nil {
		return nil, err
	}
	p.pid = cmd.Process.Pid
	go func() {
		err := cmd.Wait()
		p.code, p.text = outcome(cmd.ProcessState, err, out.finish())
		close(p.done)
	}()
	return p, nil
}

// scriptEnv is the whole environment of a script: where programs are found, the language and the
// time zone of clusterd, and the script's user. What else clusterd was given (sockets and
// credentials of systemd, secrets of the shell it was started from) is not the scripts', which may
// run as another user.
func scriptEnv(cred *syscall.Credential) []string {
	env := []string{"PATH=" + cmp.Or(os.Getenv("PATH"),
		"/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"), "SHELL=/bin/sh"}
	for _, v := range os.Environ() {
		if strings.HasPrefix(v, "LANG=") || strings.HasPrefix(v, "LC_") || strings.HasPrefix(v, "TZ=") {
			env = append(env, v)
		}
	}
	uid := os.Geteuid()
	if cred != nil {
		uid = int(cred.Uid)
	}
	u, err := user.LookupId(strconv.Itoa(uid))
	if err != nil {
		return append(env, "HOME=/") // a number without an account
	}
	return append(env, "HOME="+u.HomeDir, "USER="+u.Username, "LOGNAME="+u.Username)
}

func (p *process) signal(s syscall.Signal) { _ = syscall.Kill(-p.pid, s) }

// abandon does what the parent-death signal does: it sends SIGTERM to the script itself and leaves
// the programs that it started running.
func (p *process) abandon() {
	if !p.ended() {
		_ = syscall.Kill(p.pid, syscall.SIGTERM)
	}
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// termGrace is how long a script may take to end after SIGTERM, before SIGKILL (keepalived's 2 s).
const termGrace = 2 * time.Second

// wait waits for the end, at most limit; then it ends the script's process group. stop ends it
// early. It reports whether the script ended by itself.
func (p *process) wait(limit time.Duration, stop <-chan struct{}) bool {
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-p.done:
		return true
	case <-stop:
	case <-t.C:
	}
	if p.ended() {
		return true
	}
	p.by.end(p)
	return false
}

// outcome is the exit code and words for it; -1 when there is none.
func (p *process) outcome() (int, string) { return p.code, p.text }

func outcome(st *os.ProcessState, err error, last string) (code int, text string) {
	if st != nil && !st.Exited() {
		code, text = -1, supervisor.SignalName(st)
	} else if st != nil {
		code = st.ExitCode()
		text = fmt.Sprintf("exit %d", code)
	}
	if err != nil && code == 0 { // waiting for the script failed
		text += ", " + err.Error()
	}
	if last != "" {
		text += ": " + last
	}
	return code, text
}

// Interpreter returns the program that the first line of a script names, when it is not there.
func Interpreter(path string) (program string, lacks bool) {
	line, _ := hashBang(path)
	if len(line) == 0 {
		return "", false
	}
	if !filepath.IsAbs(line[0]) {
		return line[0], true
	}
	_, err := os.Stat(line[0])
	return line[0], err != nil
}

// hashBang returns the words of a file's #! line; none if it has no such line.
func hashBang(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	head := make([]byte, 256) // BINPRM_BUF_SIZE
	n, _ := io.ReadFull(f, head)
	line, _, _ := strings.Cut(string(head[:n]), "\n")
	rest, is := strings.CutPrefix(line, "#!")
	if !is {
		return nil, nil
	}
	return strings.FieldsFunc(rest, func(r rune) bool { return r == ' ' || r == '\t' }), nil
}
