package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/internal/pulse"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

// How often the state directory is looked at, and how long that may take.
const (
	diskEvery    = 10 * time.Second
	diskPatience = 5 * time.Second
	diskProbe    = 4 << 10 // bytes
)

// mendStateDir restores damaged files from their spare copies, and returns a sentence for each.
func mendStateDir(dir string) []string {
	reports := (&generations.Dir{Path: local.GenerationsDir(dir)}).Repair()
	if report := statedir.NodeFile(dir).Repair(identity.ReplaceFile); report != "" {
		reports = append(reports, report)
	}
	return reports
}

// reportDamage writes what mendStateDir found to the log and the journal.
func (s *Server) reportDamage(reports []string) {
	for _, text := range reports {
		s.self.Log.Warn(text)
		s.self.Journal.Add(node.Entry{Time: s.self.Now(), Node: s.self.Name(), Event: node.EventStoreDisk,
			Detail: text, Warn: true})
	}
}

// journalIs says whether the journal can be saved. A disk may refuse that before watchDisk's next
// look.
func (s *Server) journalIs(err error) {
	c := node.Condition{Kind: node.EventJournalDisk}
	if err != nil {
		c.Text, c.Todo = fmt.Sprintf("the journal is kept in memory only: %v", err),
			identity.Remedy(err, s.self.Dir)
	}
	s.self.SetCondition(c, "the journal")
}

// watchWatchdog looks until ctx ends whether clusterd's parent process lives.
func (s *Server) watchWatchdog(ctx context.Context) {
	for pulse.Sleep(ctx, pulse.Next(time.Second)) {
		c := node.Condition{Kind: node.EventWatchdogSilent}
		if pid := os.Getppid(); s.cfg.Watchdog.Silent() {
			c.Text = fmt.Sprintf("the clusterd supervisor (PID %d) is stopped or hung: a worker that dies "+
				"now will not be restarted", pid)
			c.Todo = fmt.Sprintf("kill -CONT %d; if that does not help: systemctl restart clusterd", pid)
		}
		s.self.SetCondition(c, "the supervisor")
	}
}

// watchDisk looks until ctx ends whether this director would find itself again after a restart. A
// process goes on for long with files that were deleted, and a full or read-only disk is noticed by
// others only when something is pushed.
func (s *Server) watchDisk(ctx context.Context) {
	for {
		found := make(chan node.Condition, 1)
		go func() { found <- s.lookAtDisk() }()
		var c node.Condition
		select {
		case c = <-found:
		case <-time.After(diskPatience):
			s.diskIs(node.Condition{Text: fmt.Sprintf("the disk of %s has not responded for %v",
				s.self.Dir, diskPatience), Todo: "check the output of dmesg for a broken disk or a " +
				"lost mount"})
			select {
			case c = <-found:
			case <-ctx.Done():
				return
			}
		case <-ctx.Done():
			return
		}
		s.diskIs(c)
		if !pulse.Sleep(ctx, pulse.Next(diskEvery)) {
			return
		}
	}
}

// lookAtDisk returns what is wrong with the state directory; without a Text nothing.
func (s *Server) lookAtDisk() node.Condition {
	dir := s.self.Dir
	lost := "before restarting clusterd, save the configuration: clusterctl get --show-secrets > " +
		"keepalived.conf; then " +
		identity.Anew(s.self.ID(), dir, len(s.self.Members()))
	if _, err := statedir.Member(dir); err == nil {
		f := statedir.NodeFile(dir)
		if b, err := statedir.ReadFile(dir, f.Name); err != nil || f.Check(b) != nil {
			return node.Condition{Text: filepath.Join(dir, f.Name) + " is missing or damaged",
				Todo: "run systemctl restart clusterd to restore the file from its spare copy"}
		}
	}
	for _, path := range []string{filepath.Join(dir, "node.json"), local.RaftDir(dir)} {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return node.Condition{Text: path + " was deleted", Todo: lost}
		}
	}
	if id, err := identity.LoadIdentity(dir); err != nil {
		return node.Condition{Text: "the state directory is damaged: " + err.Error(), Todo: lost}
	} else if id.ID != s.self.ID().ID {
		return node.Condition{Text: fmt.Sprintf("%s is now another member's state directory (%s)", dir,
			id.Name), Todo: "if you replaced the directory on purpose, run: systemctl restart clusterd"}
	}
	if st := s.store.Current(); st != nil && st.Status().Full != "" { // a little file may still fit
		return node.Condition{Text: "the store rejects writes: " + st.Status().Full +
			"; no push will reach this director",
			Todo: identity.Remedy(unix.ENOSPC, dir)}
	}
	if err := s.self.CheckWritable(diskProbe); err != nil {
		return node.Condition{Text: fmt.Sprintf("cannot write to the state directory: %v; no push will reach this director", err), Todo: identity.Remedy(err, dir)}
	}
	return node.Condition{}
}

func (s *Server) diskIs(c node.Condition) {
	c.Kind = node.EventStoreDisk
	s.self.SetCondition(c, "the state directory")
}
