package monitor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/internal/base/durable"
	"quorate/internal/base/fdlimit"
	"quorate/internal/base/pulse"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

// Monitor watches one director.
type Monitor struct {
	Self  *local.Self
	Store *localstore.Manager

	unclean atomic.Pointer[node.Entry] // the last unclean stop
}

const (
	// DiskInterval is how often the state directory is checked.
	DiskInterval = 10 * time.Second
	diskTimeout  = 5 * time.Second
	diskProbe    = 4 << 10 // bytes
)

// RepairStateDir restores damaged files from their spare copies, and returns a message for each.
func RepairStateDir(dir string) []string {
	reports := (&generations.Dir{Path: local.GenerationsDir(dir)}).Repair()
	if report := statedir.NodeFile(dir).Repair(durable.ReplaceFile); report != "" {
		reports = append(reports, report)
	}
	return reports
}

// ReportRepairs writes the messages of RepairStateDir to the log and the journal.
func (m *Monitor) ReportRepairs(reports []string) {
	for _, text := range reports {
		m.Self.Log.Warn(text)
		m.Self.Journal.Add(node.Entry{Time: m.Self.Now(), Node: m.Self.Name(), Event: node.EventStoreDisk,
			Detail: text, Warn: true})
	}
}

// ReportPrivileges warns if more is allowed on this host than necessary. asRoot is why this process
// runs as root and what to do about it, in two lines, or "".
func (m *Monitor) ReportPrivileges(asRoot string) {
	if why, todo, _ := strings.Cut(asRoot, "\n"); why != "" {
		c := node.Condition{Kind: node.EventWorkerRoot, Todo: todo,
			Text: "the cluster worker runs as root because " + why + ". If that process is compromised, " +
				"the attacker gets root"}
		m.Self.Log.Warn(c.Text, "next", c.Todo)
		m.Self.AddRemark(c)
	}
	if _, err := os.Stat(m.Self.Gens.Policy.String()); errors.Is(err, fs.ErrNotExist) {
		m.Self.Log.Info("pushed configurations may run any program on this host as root", "next",
			"clusterctl policy --help")
	}
}

// ReportJournal reports the result of saving the journal, which can fail before WatchDisk notices a
// problem.
func (m *Monitor) ReportJournal(err error) {
	c := node.Condition{Kind: node.EventJournalDisk}
	if err != nil {
		c.Text, c.Todo = fmt.Sprintf("the event journal is kept in memory only: %v", err),
			identity.Remedy(err, m.Self.Dir)
	}
	m.Self.SetCondition(c, "the event journal")
}

// WatchSupervisor reports a stopped or hung supervisor until ctx ends.
func (m *Monitor) WatchSupervisor(ctx context.Context, silent func() bool) {
	for pulse.Sleep(ctx, pulse.Next(time.Second)) {
		c := node.Condition{Kind: node.EventWatchdogSilent}
		if pid := os.Getppid(); silent() {
			c.Text = fmt.Sprintf("the clusterd supervisor (PID %d) is stopped or hung: a worker that dies "+
				"now will not be restarted", pid)
			c.Todo = fmt.Sprintf("kill -CONT %d; if that does not help: systemctl restart clusterd", pid)
		}
		m.Self.SetCondition(c, "the supervisor")
	}
}

// WatchDisk checks, until ctx ends, that the state directory would survive a restart. A process can
// run for a long time on deleted files, and a full or read-only disk would otherwise go unnoticed
// until the next push.
func (m *Monitor) WatchDisk(ctx context.Context) {
	for {
		found := make(chan node.Condition, 1)
		go func() { found <- m.checkDisk() }()
		var c node.Condition
		select {
		case c = <-found:
		case <-time.After(diskTimeout):
			m.reportDisk(node.Condition{Text: fmt.Sprintf("the disk of %s has not responded for %v",
				m.Self.Dir, diskTimeout), Todo: "check the output of dmesg for a broken disk or a " +
				"lost mount"})
			select {
			case c = <-found:
			case <-ctx.Done():
				return
			}
		case <-ctx.Done():
			return
		}
		m.reportDisk(c)
		if !pulse.Sleep(ctx, pulse.Next(DiskInterval)) {
			return
		}
	}
}

// checkDisk returns a problem of the state directory. Its Text is empty if there is none.
func (m *Monitor) checkDisk() node.Condition {
	dir := m.Self.Dir
	lost := "as a precaution, first save the configuration: clusterctl get --show-secrets > " +
		"keepalived.conf; then " + identity.Anew(m.Self.ID(), dir, len(m.Self.Members()))
	if _, err := statedir.Member(dir); err == nil {
		f := statedir.NodeFile(dir)
		b, err := statedir.ReadFile(dir, f.Name)
		if fdlimit.Reached(err) {
			return unopened(err)
		}
		if err != nil || f.Check(b) != nil {
			return node.Condition{Text: filepath.Join(dir, f.Name) + " is missing or damaged",
				Todo: "run systemctl restart clusterd, which restores the file from a second copy in the " +
					"state directory"}
		}
	}
	for _, path := range []string{filepath.Join(dir, "node.json"), local.RaftDir(dir)} {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return node.Condition{Text: path + " was deleted", Todo: lost}
		}
	}
	var damaged *identity.DamagedError
	if id, err := identity.LoadIdentity(dir); errors.As(err, &damaged) {
		return node.Condition{Text: damaged.Problem, Todo: lost}
	} else if fdlimit.Reached(err) {
		return unopened(err)
	} else if err != nil {
		return node.Condition{Text: err.Error(), Todo: lost}
	} else if id.ID != m.Self.ID().ID {
		return node.Condition{Text: fmt.Sprintf("the state directory %s was replaced with that of another "+
			"member (%s)", dir,
			id.Name), Todo: "if you replaced the directory on purpose, run: systemctl restart clusterd"}
	}
	if st := m.Store.Current(); st != nil && st.Status().Full != "" { // the small probe file might still fit
		return node.Condition{Text: "the store rejects writes (" + st.Status().Full + "), so this " +
			"director cannot receive pushes",
			Todo: identity.Remedy(unix.ENOSPC, dir)}
	}
	if err := m.Self.CheckWritable(diskProbe); err != nil {
		return node.Condition{Text: fmt.Sprintf("this director cannot receive pushes, because it cannot "+
			"write to its state directory: %v", err), Todo: identity.Remedy(err, dir)}
	}
	return node.Condition{}
}

// unopened is the condition that there is no file descriptor for the state directory, which may be intact.
func unopened(err error) node.Condition {
	return node.Condition{Text: "this director cannot receive pushes: " + err.Error(),
		Todo: fdlimit.Remedy(err, "")}
}

func (m *Monitor) reportDisk(c node.Condition) {
	c.Kind = node.EventStoreDisk
	m.Self.SetCondition(c, "the state directory")
}
