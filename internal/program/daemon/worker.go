package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"quorate/config"
	"quorate/internal/base/procs"
	"quorate/internal/program/dropin"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host"
	"quorate/node/host/conffile"
	"quorate/node/host/generations"
	"quorate/node/host/judge"
	"quorate/node/host/netns"
	"quorate/node/host/notify"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// workerStatus is how a worker ends: the parent must be able to tell what it chose from a crash.
func workerStatus(err error) error {
	var exit *exitError
	switch {
	case err == nil:
		return nil
	case !errors.As(err, &exit):
		return &exitError{supervisor.PermanentExit(exitFatal), err}
	}
	return &exitError{supervisor.PermanentExit(exit.code), exit.err}
}

// runWorker is the whole life of a worker process.
func runWorker(ctx context.Context, s *settings, log *slog.Logger) error {
	ctx, reload := signals(ctx)
	log = log.With("process", s.worker)
	if s.worker == "cluster" && s.cluster != nil {
		return s.runCluster(ctx, log)
	}
	processors := min(2, runtime.GOMAXPROCS(0)) // one goroutine decides; more would only pass work around
	runtime.GOMAXPROCS(processors)
	// Until a configuration runs, a collection delays it. The checker keeps most of what it parses, so
	// there is also little to collect.
	if s.worker == "checker" {
		debug.SetGCPercent(400)
	} else {
		debug.SetGCPercent(200)
	}
	name, err := s.nodeName()
	once := s.worker == startupScript || s.worker == shutdownScript || s.worker == release
	if err != nil && once {
		return nil // the others will say so
	}
	if err != nil {
		return err
	}
	var gens *generations.Dir
	var policy *scriptpolicy.Policy        // what root of this host has written itself may do everything
	quiet := slog.New(slog.DiscardHandler) // for what another worker says as well
	said, findings := log, log
	if once {
		said = quiet
	}
	if once || s.worker == standIn || s.worker == "checker" && !s.checkOnly {
		findings = quiet
	}
	kept := conffile.Kept{Path: conffile.KeptPath(s.runDir, s.worker), First: supervisor.Inherits()}
	if once {
		kept = conffile.Kept{}
	}
	if s.worker == shutdownScript || s.worker == release { // as what ran until now says
		kept = conffile.Kept{Path: conffile.KeptPath(s.runDir, "vrrp"), First: supervisor.InheritAll}
	}
	opt := config.Options{ConfigID: name, NoServices: s.worker != "checker", ShareChecks: true}
	load := conffile.Load(s.file, opt, kept, said, findings)
	if s.file == "" {
		self, err := statedir.Member(s.stateDir)
		if err != nil {
			return &exitError{exitNoFile, err}
		}
		gens = &generations.Dir{Path: s.generations(), Self: self, Policy: statedir.Policy(s.stateDir)}
		policy = gens.Policy
		load = generations.LoadActive(gens, opt)
	}
	plain := load
	load = func() (*config.Config, int64, error) {
		cfg, gen, err := plain()
		s.withFlags(cfg)
		return cfg, gen, err
	}
	var global config.Global
	first, gen, firstErr := load() // says where to run
	if first != nil {
		global = first.Global
	}
	again, used := load, false
	load = func() (*config.Config, int64, error) {
		if used {
			if s.worker == "checker" {
				defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
			}
			return again()
		}
		cfg := first
		first, used = nil, true // so that a reload frees it
		return cfg, gen, firstErr
	}
	namespace := cmp.Or(s.namespace, global.NetNamespace.V)
	if err := netns.Enter(namespace); err != nil {
		return &exitError{exitConfig, err}
	}
	conn, err := supervisor.InheritedConn("cluster")
	if err != nil {
		return err
	}
	speaker, err := supervisor.InheritedConn("bgp")
	if err != nil {
		return err
	}
	table := netns.OfIPVS(namespace, global.NetNamespaceIPVS)
	defer s.notePID(s.worker, log)()
	switch s.worker {
	case startupScript:
		notify.RunStartupScript(ctx, load, policy, log)
	case shutdownScript:
		notify.RunShutdownScript(ctx, load, policy, log)
	case release:
		return host.RunRelease(s.runDir, log)
	case standIn:
		err = host.RunStandIn(ctx, s.runDir, log)
	case "vrrp":
		err = host.RunVRRP(ctx, host.VRRPConfig{Node: name, Load: load, Conn: conn, Generations: gens,
			RunDir: s.runDir, Logger: log, Reload: reload, Dump: dumps(ctx), Show: s.dump,
			Forced: s.namespace != "", Keep: s.keepVRRP, Suspended: s.suspended(), Alone: s.file != "",
			OpenIPVS: netns.OpenIPVS(table), GCPercent: 100, Procs: procs.New()})
	case "checker":
		runtime.GOMAXPROCS(1) // to pass checks from processor to processor costs a fifth of them
		err = host.RunChecker(ctx, host.CheckerConfig{Node: name, RunDir: s.runDir, Load: load, Conn: conn,
			Generations: gens, Logger: log, Reload: reload,
			BFD: s.checkOnly, Alone: s.file != "", Forced: s.namespace != "", Keep: s.keepIPVS, OpenIPVS: netns.OpenIPVS(table),
			IPVSNamespace: table, Speaker: speaker, Suspended: s.suspended(),
			GCPercent: 25}) // most of its memory is the configuration, which stays
	default:
		return &exitError{exitFatal, fmt.Errorf("no such worker %q", s.worker)}
	}
	if err != nil && s.file != "" {
		return &exitError{exitConfig, err} // the parent stops too: nothing will repair the file
	}
	return err
}

// suspended returns a function that says why a member may own no VIPs, see holdPlace.
func (s *settings) suspended() func() string {
	if s.file != "" {
		return nil
	}
	noticed := noticedPath(s.runDir, s.worker)
	_ = os.Remove(noticed)
	was := false
	return func() string {
		pidFile := dropin.Follows(s.stateDir)
		stopped := pidFile != "" && dropin.Running(pidFile) == 0
		switch {
		case stopped && !was:
			_ = os.WriteFile(noticed, nil, 0o644) // without it, the stop of keepalived only takes longer
		case was && !stopped:
			_ = os.Remove(noticed)
		}
		if was = stopped; stopped {
			return "keepalived is stopped on this host"
		}
		return ""
	}
}

func (s *settings) generations() string { return filepath.Join(s.stateDir, "generations") }

// nodeName is what @ID lines compare with: -i, the name given to init or join, or the host's.
func (s *settings) nodeName() (string, error) {
	if s.node != "" {
		return s.node, nil
	}
	if s.file == "" {
		self, err := statedir.Member(s.stateDir)
		if err != nil {
			return "", &exitError{exitNoFile, err}
		}
		return self.Name, nil
	}
	h, err := os.Hostname()
	if err != nil {
		return "", &exitError{exitFatal, err}
	}
	name, _, _ := strings.Cut(h, ".")
	return name, nil
}

// test is -t: every finding on stderr, silence when there is none. The statuses are keepalived's: a
// file that cannot be read is 6, and so are scripts that run without enable_script_security; what
// keepalived would report as well is 5.
func test(s *settings) error {
	if err := s.readable(); err != nil {
		return err
	}
	name, err := s.nodeName()
	if err != nil {
		return err
	}
	cfg, found, _ := config.LintTree(s.file, conffile.Source{}, config.Options{ConfigID: name})
	have, err := netns.Networks(cmp.Or(s.namespace, cfg.Global.NetNamespace.V))
	switch ns := cfg.Global.NetNamespace; {
	case err != nil && ns.Set && s.namespace == "":
		found = append(found, config.Diagnostic{Severity: config.Error, Code: "no-such-namespace",
			Pos: ns.Pos, Keyword: "net_namespace",
			Message: err.Error(), Hint: "interfaces cannot be checked until the namespace exists"})
		found = append(found, judge.Parts(cfg, name)...)
	case err != nil:
		return &exitError{exitFatal, fmt.Errorf("cannot list the interfaces of this host: %w", err)}
	default:
		found = append(found, judge.All(cfg, have, name)...)
	}
	found.Sort()
	found.ErrorsLast()
	fmt.Fprint(os.Stderr, found.Text(conffile.Source{}))
	status := 0
	for _, d := range found {
		switch {
		case d.Code == judge.CodeNoSecurity && d.Severity == config.Info:
			status = exitSecurity
		case d.Code == judge.CodeNoSecurity: // keepalived does not count a script that is missing
		case slices.Contains([]string{judge.CodeNoProgram, judge.CodeNotRunnable, judge.CodeUnsafeProgram},
			d.Code) && d.Keyword != "vrrp_script":
			// keepalived looks at them when it runs them
		case d.Code == judge.CodeNoSSLFile: // keepalived -t does not read them
		case !d.Advice():
			status = max(status, exitFaults)
		}
	}
	if status == 0 {
		return nil
	}
	return &exitError{status, errors.New("the configuration has problems")}
}
