package daemon

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/boost"
	"quorate/internal/base/buildinfo"
	"quorate/internal/base/manpage"
	"quorate/internal/base/memcap"
	"quorate/internal/base/sibling"
	"quorate/internal/program/dropin"
	"quorate/node/host"
	"quorate/node/host/conffile"
	"quorate/node/host/keepalived"
	"quorate/node/host/notify"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// Exit statuses are keepalived's, so that unit files and scripts keep their meaning.
const (
	exitFatal  = 1
	exitConfig = 2 // a missing parameter
	exitFaults = 5 // any other finding
	exitNoFile = 6
	// what runs as root may be changed by others (keepalived: "security violation"); as in
	// keepalived it hides other faults
	exitSecurity = 6
)

// settings is what the command line says.
type settings struct {
	memory memcap.Cap

	file      string // -f; empty: a cluster member
	node      string // -i: config-id
	stateDir  string
	runDir    string
	pidFile   string
	namespace string // -s: instead of net_namespace
	worker    string // hidden: which worker this process is
	scripts   string // the socket of serveScripts
	metrics   string // --metrics-address
	converted bool   // see followConversion
	test      bool
	upgrade   bool
	dontFork  bool
	vrrpOnly  bool
	checkOnly bool
	detail    bool
	dump      bool
	facility  string // of syslog; empty: standard error
	logFormat string
	logFile   string
	console   bool // -l
	cluster   Cluster
	started   func() // see startedPipe
	likeKeepalived

	// Under the name keepalived:
	note         dropin.Note
	ownsRunDir   bool   // no other daemon will use it, so it is deleted after a clean stop
	memberRunDir string // of this host's cluster member
}

// Cluster is the cluster worker. It runs until ctx ends.
type Cluster func(ctx context.Context, o ClusterOptions, log *slog.Logger) error

// ClusterOptions are the settings of the cluster worker.
type ClusterOptions struct {
	StateDir, RunDir, MetricsAddress string
	Name, File                       string // set only on a standalone director
}

// Main is the whole program. Only the one that runs the cluster worker has it.
func Main(cluster Cluster) {
	boost.Resume()
	if filepath.Base(os.Args[0]) == genhashName {
		fmt.Fprintln(os.Stderr, "genhash:", execGenhash())
		os.Exit(exitFatal)
	}
	cmd := command(cluster, memcap.Init())
	if err := cmd.Execute(); err != nil {
		var exit *exitError
		if errors.As(err, &exit) {
			if exit.err != nil {
				fmt.Fprintln(os.Stderr, "clusterd:", exit.err)
			}
			os.Exit(exit.code)
		}
		fmt.Fprintln(os.Stderr, "clusterd:", err)
		os.Exit(exitFatal)
	}
}

// exitError ends the process with a status; a nil err was printed before.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return fmt.Sprintf("exit status %d: %v", e.code, e.err) }
func (e *exitError) Unwrap() error { return e.err }

// Command is the command line of clusterd, for its manual page.
func Command() *cobra.Command { return command(nil, memcap.Cap{}) }

func command(cluster Cluster, memory memcap.Cap) *cobra.Command {
	s := settings{cluster: cluster, memory: memory}
	cmd := &cobra.Command{
		Use:   "clusterd",
		Short: "run VRRP, health checks and load balancing on this host",
		Long: `clusterd runs VRRP, health checks and load balancing (IPVS) on this host.

By default it runs as a cluster member and gets its configuration from
"clusterctl push". With -f it runs standalone from a local keepalived.conf.`,
		Args:          cobra.NoArgs,
		Version:       buildinfo.Version,
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE:          func(cmd *cobra.Command, _ []string) error { return run(cmd, &s) },
	}
	if startedAsKeepalived() {
		cmd.Version = ""
		cmd.Flags().BoolVarP(&s.version, "version", "v", false, "print the version")
	}
	cmd.SetUsageFunc(manpage.Usage)
	f := cmd.Flags()
	f.StringVarP(&s.file, "use-file", "f", "", "run standalone with the configuration in `FILE`")
	f.StringVarP(&s.namespace, "namespace", "s", "",
		"run in network namespace `NAME`; overrides net_namespace")
	f.StringVarP(&s.node, "config-id", "i", "",
		"apply the lines that start with @`ID` (default: the director's name, or the short host name)")
	f.BoolVarP(&s.dontFork, "dont-fork", "n", false, "stay in the foreground")
	f.BoolVarP(&s.test, "config-test", "t", false, "validate the configuration and exit")
	f.BoolVarP(&s.vrrpOnly, "vrrp", "P", false, "run only VRRP")
	f.BoolVarP(&s.checkOnly, "check", "C", false, "run only health checks and IPVS")
	f.BoolVarP(&s.detail, "log-detail", "D", false, "log debug messages")
	f.BoolVarP(&s.dump, "dump-conf", "d", false, "log the running configuration with all values")
	f.StringVarP(&s.facility, "log-facility", "S", "",
		"log to syslog with this `facility`: 0 to 7 (local0 to local7), user or daemon")
	f.BoolVarP(&s.console, "log-console", "l", false, "log to the terminal (always on in the foreground)")
	f.StringVar(&s.logFormat, "log-format", "text", "log `format`: text or json")
	f.StringVar(&s.logFile, "log-file", "",
		"log to `FILE` when running in the background (default: RUN-DIR/clusterd.log)")
	f.StringVarP(&s.pidFile, "pid", "p", "", "write the PID to `FILE` (default: RUN-DIR/clusterd.pid)")
	f.StringVar(&s.stateDir, "state-dir", statedir.Default,
		"`path` of the directory for the key, the store and saved generations")
	f.StringVar(&s.runDir, "run-dir", "/run/quorate",
		"`path` of the directory for the control socket and the PID file")
	f.StringVar(&s.metrics, "metrics-address", "",
		"serve /metrics on `[IP]:PORT`, over HTTP without authentication")
	f.BoolVar(&s.upgrade, "upgrade", false,
		"replace the running clusterd with this binary, keeping VIPs and services up")
	f.StringVar(&s.scripts, "serve-scripts", "",
		"listen on `SOCKET` and run scripts on behalf of a sandboxed clusterd; set "+notify.RunnerEnv+
			" to the same path for that clusterd")
	s.likeKeepalived.add(f)
	f.StringVar(&s.worker, "worker", "", "")
	_ = f.MarkHidden("worker")
	if startedAsKeepalived() {
		cmd.InitDefaultHelpFlag()
		args, output := fromGetopt(os.Args[1:], f)
		cmd.SetArgs(append([]string{}, args...)) // nil would mean os.Args
		s.testOutput = output
	}
	return cmd
}

func run(cmd *cobra.Command, s *settings) error {
	ctx := cmd.Context()
	if done, err := s.other(); done {
		return err
	}
	s.started = startedPipe()
	if startedAsKeepalived() {
		s.followKeepalived(cmd.Flags())
	}
	if cmd.Flags().Changed("no-syslog") {
		s.facility = ""
	}
	if s.vrrpOnly && s.checkOnly {
		return &exitError{exitFatal, errors.New("-P and -C are mutually exclusive")}
	}
	log, err := s.logger()
	if err != nil {
		return err
	}
	if s.worker != "" {
		return workerStatus(runWorker(ctx, s, log))
	}
	if s.scripts != "" {
		return s.serveScripts(ctx, log)
	}
	if s.upgrade {
		return s.replaceRunning(ctx)
	}
	if s.test {
		s.file = cmp.Or(s.file, defaultFile)
		if s.testOutput != "" {
			out, err := os.OpenFile(s.testOutput, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|syscall.O_NOFOLLOW, 0o600)
			if err != nil {
				return &exitError{exitFatal, err}
			}
			os.Stderr = out
		}
		switch status, done, err := s.memory.Delegate(ctx); {
		case !done:
			return test(s)
		case err != nil:
			return fmt.Errorf("%w; %s", err, memcap.Remedy)
		default:
			return &exitError{status, nil}
		}
	}
	if err := s.checkMetricsAddress(); err != nil {
		return err
	}
	s.followConversion(log)
	upgraded, placeholder := supervisor.Upgraded(), s.servedByMember()
	if watches := s.dontFork && !placeholder; upgraded && !watches { // otherwise supervisor.Watch ends it
		boost.End()
	}
	if s.file != "" && !upgraded && !placeholder {
		if err := s.readable(); err != nil {
			return err
		}
	}
	if !s.dontFork {
		return s.fork()
	}
	// SIGHUP can arrive as soon as the PID file exists. It is safe to drop: no worker has started yet.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	host.NameProcess(filepath.Base(os.Args[0])) // after fork, the kernel calls it "exe"
	s.warn(cmd.Flags(), log)
	restarted := dropin.Running(s.pidPath()) == os.Getpid() // only an exec keeps the PID
	release, err := s.claimRunDir()
	switch {
	case err == nil:
		defer release()
	case upgraded: // the workers before were killed with their addresses in place: to end now would leave those behind
		log.Error("Cannot lock the run directory after the upgrade; the workers start anyway, and "+
			"clusterd keeps trying to get the lock", "error", err)
		_ = s.writePID() // --upgrade waits for it
		defer func() { _ = os.Remove(s.pidPath()) }()
		go s.lockWhenFree()
	default:
		return &exitError{exitFatal, err}
	}
	if placeholder {
		return s.holdPlace(ctx, restarted, log)
	}
	if s.file == "" && !upgraded {
		if member, err := s.awaitMembership(ctx, log); !member {
			return err
		}
	}
	return watch(ctx, s, upgraded, log)
}

// defaultFile is where keepalived looks, and -t without -f. Under its own name, clusterd never runs it without
// being asked to: keepalived may be running it.
const defaultFile = dropin.ConfigFile

func (s *settings) readable() error {
	f, err := conffile.Open(s.file)
	if err != nil {
		return &exitError{exitNoFile, fmt.Errorf(
			"%w\n  remedy: specify the configuration file with -f FILE", err)}
	}
	return f.Close()
}

func (s *settings) logger() (*slog.Logger, error) {
	level := slog.LevelInfo
	if s.detail {
		level = slog.LevelDebug
	}
	opt := &slog.HandlerOptions{Level: level}
	if s.facility != "" {
		facility, err := facilityOf(s.facility)
		if err != nil {
			return nil, err
		}
		h, err := openSyslog(facility, keepalivedTag(s.worker), level)
		switch asKeepalived := dropin.Current().AsKeepalived(); {
		case err == nil && asKeepalived && s.console:
			return slog.New(slog.NewMultiHandler(h, newTextLog(os.Stderr, opt))), nil
		case err == nil:
			return slog.New(h), nil
		case !asKeepalived: // a container has no syslog
			fmt.Fprintf(os.Stderr, "clusterd: -S %s: %v; logging to standard error\n", s.facility, err)
		}
	}
	switch s.logFormat {
	case "text":
		asText := func(w io.Writer) slog.Handler { return newTextLog(w, opt) }
		return slog.New(toStderr(s.memberTag, asText)), nil
	case "json":
		asJSON := func(w io.Writer) slog.Handler { return slog.NewJSONHandler(w, opt) }
		return slog.New(toStderr(s.memberTag, asJSON)), nil
	}
	return nil, &exitError{exitFatal, fmt.Errorf("--log-format %q: must be text or json", s.logFormat)}
}

// watch runs the parent.
func watch(ctx context.Context, s *settings, upgraded bool, log *slog.Logger) error {
	runtime.GOMAXPROCS(1) // a second processor would only be woken to find no work
	args := os.Args[1:]
	if s.converted {
		args = append(slices.Clone(args), "--use-file=", "--config-id=")
	}
	cfg := supervisor.WatchConfig{Standalone: s.file != "", Upgraded: upgraded, DontRespawn: s.dontRespawn,
		Logger: log, Started: s.started}
	cfg.Binary, _ = os.Executable() // unknown: an upgrade is refused
	add := func(name string) { cfg.Workers = append(cfg.Workers, supervisor.Worker{Name: name, Args: args}) }
	witness := s.isWitness() || s.file == "" && s.isLeaving()
	handedBack := filepath.Join(s.runDir, dropin.HandedBackName)
	_ = os.Remove(handedBack)
	if dropin.SetPredecessor(0, ""); s.note.ID != "" && s.isLeaving() {
		member, _, _ := host.ReadNote(s.memberRunDir)
		dropin.SetPredecessor(member, s.memberRunDir)
	}
	if !s.checkOnly && !witness {
		add("vrrp")
		cfg.Workers[0].StandIn = standIn
	}
	if !s.vrrpOnly && !witness {
		add("checker")
	} else if err := host.ForgetReached(s.runDir); err != nil {
		log.Warn("Cannot delete the health check results of an earlier run; track_service may act on "+
			"outdated results",
			"error", err)
	}
	if !upgraded {
		if err := host.ForgetVerdicts(s.runDir); err != nil {
			log.Warn("Cannot delete the script results of an earlier run; BGP may act on outdated results",
				"error", err)
		}
	}
	if s.file == "" {
		add("cluster")
		compareBuilds := func() {
			if err := otherBuild(ctx); err != nil {
				log.Error("clusterctl does not start, or its version differs from clusterd's. Pushes and "+
					"status requests may fail on this host, but VRRP and health checks continue", "error", err)
			}
		}
		if upgraded { // the vrrp worker needs the CPU first
			cfg.Started = func() { s.started(); go compareBuilds() }
		} else {
			go compareBuilds()
		}
		c := clusterWorker{stateDir: s.stateDir, runDir: s.runDir, program: clusterProgram(),
			policy: statedir.Policy(s.stateDir), log: log}
		own := &cfg.Workers[len(cfg.Workers)-1]
		own.Program, own.Grant = c.program, c.grant
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go c.keep(ctx)
	} else if w, err := s.standaloneAPI(args); err != nil {
		log.Warn("Cannot open the control socket, so clusterctl is unavailable", "error", err)
	} else {
		cfg.Workers = append(cfg.Workers, w)
	}
	if cfg.Workers[len(cfg.Workers)-1].Name == "cluster" {
		defer func() { _ = os.Remove(filepath.Join(s.runDir, "ctl.sock")) }()
		for _, w := range cfg.Workers[:len(cfg.Workers)-1] {
			cfg.Pairs = append(cfg.Pairs, [2]string{w.Name, "cluster"})
		}
	}
	if !s.vrrpOnly && !witness {
		cfg.Workers, cfg.Pairs = append(cfg.Workers, bgpWorker()), append(cfg.Pairs, [2]string{"checker", "bgp"})
	}
	if !upgraded && !witness && !dropin.HasPredecessor() && s.mayHave("startup_script") {
		s.started() // the script may take long
		once(startupScript, args, log)
	}
	err := supervisor.Watch(ctx, cfg)
	var exit *supervisor.ExitError
	failed := errors.As(err, &exit)
	if failed && !witness {
		once(release, args, log)
	}
	if os.Remove(handedBack) != nil && !witness {
		once(shutdownScript, args, log)
	}
	if failed {
		return &exitError{exit.Code, err}
	}
	return err
}

// bgpWorker returns the worker that speaks BGP. It needs no privileges and no files.
func bgpWorker() supervisor.Worker {
	program := pinProgram(sibling.Clusterbgp)
	return supervisor.Worker{Name: "bgp", Program: program, Serves: "checker",
		Grant: func() (g supervisor.Grant, _ error) {
			g.User, _ = statedir.Owner("/", program)
			return g, nil
		}}
}

func clusterProgram() string { return pinProgram(sibling.Clusterctl) }

// pinProgram returns a path to a program that is installed with this one now. The path keeps leading to
// that file when an upgrade replaces it.
func pinProgram(p sibling.Program) string {
	path, err := sibling.Find("", p)
	if missing := (*sibling.NotFoundError)(nil); errors.As(err, &missing) {
		return missing.Paths[0] // starting it reports what is missing, and succeeds once it is there
	} else if err != nil {
		return string(p)
	}
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return path // whose error says what is missing
	}
	defer func() { _ = unix.Close(fd) }()
	// A child that is not root finds it under the same number, see supervisor.Grant: one above all
	// that it is given.
	there, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, childFiles)
	if err != nil {
		return path
	}
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), there)
}

// childFiles is more than the number of files that any child inherits.
const childFiles = 100

// otherBuild says that clusterctl, which runs the cluster worker, was not installed with this
// program. One from before it did so cannot run it at all.
func otherBuild(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, clusterProgram(), "--version")
	cmd.Args[0] = "clusterctl"
	out, err := cmd.CombinedOutput()
	words := strings.Fields(string(out))
	const remedy = "install clusterctl and then clusterd, both from the same build"
	switch {
	case err != nil || len(words) == 0:
		return fmt.Errorf("clusterd needs clusterctl, which does not start: %v %.200s\n  remedy: %s", err, out, remedy)
	case words[len(words)-1] != buildinfo.Version:
		return fmt.Errorf("clusterctl's version is %s, but clusterd's is %s\n  remedy: %s",
			words[len(words)-1], buildinfo.Version, remedy)
	}
	return nil
}

// mayHave is false if a configuration certainly has no such keyword, so that no process need read
// all of it to find out.
func (s *settings) mayHave(keyword string) bool {
	f, err := conffile.Open(s.file)
	if err != nil {
		return true
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() || st.Size() > config.MaxBytes {
		return true // it may never end; the parser has a limit
	}
	buf, kept := make([]byte, 32<<10), 0
	for { // a piece at a time: the workers wait for this
		n, err := f.Read(buf[kept:])
		text := buf[:kept+n]
		if bytes.Contains(text, []byte(keyword)) || bytes.ContainsAny(text, "$\\\x00") || // NUL: UTF-16
			bytes.Contains(text, []byte("include")) {
			return true
		}
		if err != nil {
			return !errors.Is(err, io.EOF)
		}
		kept = copy(buf, text[max(0, len(text)-len(keyword)):]) // which may be cut in two
	}
}

// What runs before the first worker and after the last one, see once.
const (
	startupScript  = "startup-script"
	shutdownScript = "shutdown-script"
	standIn        = "stand-in" // while the vrrp worker waits after a row of crashes
	release        = "release"  // when none can start
)

// once runs a process that ends by itself. The parent reads no configuration, so that none can make
// it fail.
func once(name string, args []string, log *slog.Logger) {
	runtime.LockOSThread() // its parent-death signal comes when the thread that started it ends
	defer runtime.UnlockOSThread()
	cmd := exec.Command("/proc/self/exe", append([]string{"--worker=" + name}, args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if err := cmd.Run(); err != nil {
		msg := "The script runner failed"
		if name == release {
			msg = "Cannot remove the VIPs that the vrrp worker left behind"
		}
		log.Warn(msg, "process", name, "error", err)
	}
}

// dumps passes on the signals that ask for keepalived's files.
func dumps(ctx context.Context) <-chan keepalived.Dump {
	sigs, out := make(chan os.Signal, 3), make(chan keepalived.Dump)
	signal.Notify(sigs, syscall.SIGUSR1, syscall.SIGUSR2, supervisor.SignalJSON, supervisor.SignalStatsClear)
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case s := <-sigs:
				k := map[os.Signal]keepalived.Dump{syscall.SIGUSR1: keepalived.Data,
					syscall.SIGUSR2:             keepalived.Stats,
					supervisor.SignalStatsClear: keepalived.StatsClear,
					supervisor.SignalJSON:       keepalived.JSON}[s]
				select {
				case out <- k:
				case <-ctx.Done():
				}
			}
		}
	}()
	return out
}

// signals ends ctx at TERM or INT and passes HUP on. A second TERM must not end the process:
// systemd sends one to every process of the unit, and so does the parent, while the worker is still
// releasing its addresses. So the handlers stay for as long as the process lives.
func signals(ctx context.Context) (context.Context, <-chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	term := make(chan os.Signal, 4)
	signal.Notify(term, syscall.SIGTERM, syscall.SIGINT)
	parent := os.Getppid()
	go func() {
		<-term
		if parentKilled(parent) {
			time.Sleep(orphanDelay)
		} else if dropin.Current().AsKeepalived() && os.Getenv("INVOCATION_ID") != "" {
			// keepalived.service has each of its processes signalled, until no new one appears. A notify_stop
			// script that starts during that sweep is killed.
			time.Sleep(50 * time.Millisecond)
		}
		cancel()
	}()
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	reload := make(chan struct{}, 1)
	go func() {
		for {
			select {
			case <-hup:
				select {
				case reload <- struct{}{}:
				default: // one is waiting already
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, reload
}
