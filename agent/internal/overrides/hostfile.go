package overrides

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/config"
	"quorate/internal/program/hostconf"
	"quorate/node"
	"quorate/node/host/statedir"
)

// hostFile is the state of this director's own keepalived.conf.
type hostFile struct {
	record *hostconf.Record // nil without one
	// The rest of the state is valid while these stay the same.
	written  time.Time
	progress progress
	local    bool

	staged          *node.Condition // for a staged edit that is not in force
	differs         *node.Condition // for a file that pushes have left behind
	reloadedLocally bool            // a reload has made the local configuration
}

// The cases of node.EventConfigEdited in which a reload alone does not help.
const caseFailed, caseWaiting = "failed", "waiting"

// watchHostFile updates the condition that this director's keepalived.conf is not what runs.
// With ifReloaded, it does so only if a reload has ended since the last time.
func (s *Service) watchHostFile(ifReloaded bool) {
	s.watchingFile.Lock()
	defer s.watchingFile.Unlock()
	f := &s.file
	var written time.Time
	if st, err := os.Stat(filepath.Join(s.Self.Dir, hostconf.RecordName)); err == nil {
		written = st.ModTime()
	}
	if ifReloaded && written.Equal(f.written) {
		return
	}
	next := hostFile{written: written, progress: s.progress(), local: s.Local().Config != nil}
	if !written.Equal(f.written) || next.progress != f.progress || next.local != f.local {
		unlock, err := hostconf.Lock(s.Self.Dir)
		if err != nil {
			return // a reload is running
		}
		defer unlock()
		if next.record, err = hostconf.Read(s.Self.Dir); err != nil {
			next.written = time.Time{} // its owner may be about to change
		} else if next.record != nil && next.record.Staged != "" {
			next.staged = s.settleStaged(next.record, next.progress.final)
			local, _ := s.Self.Gens.LocalConfig()
			next.reloadedLocally = local != nil && local.Path == hostconf.SourcePath
		}
		if next.record != nil && next.record.Staged == "" && !next.local { // a local change has its own condition
			next.differs = s.compareFile(next.record)
		}
		*f = next
	}
	c := f.staged
	if f.differs != nil && !isDeleted(f.record.Path) {
		c = f.differs
	}
	if f.record != nil {
		if path := f.record.Stamp.Changed(f.record.Path); path != "" {
			if path == f.record.Path {
				path = "the file"
			}
			c = &node.Condition{Kind: node.EventConfigEdited, Subject: f.record.Path,
				Text: path + " was modified after its last reload, so the edit is not in force", Todo: hostconf.ReloadCommand(f.record.Path)}
			if f.record.Failure != "" {
				c.Text += ". A reload has failed: " + f.record.Failure
				c.Case, c.Todo = caseFailed, "for the reason and its remedy, run "+c.Todo
			}
		}
	}
	if statedir.Unfinished(s.Self.Dir).Leaves { // the file is keepalived's now
		c = &node.Condition{Kind: node.EventVRRPOtherDaemon, Case: "left", Text: "this host has returned to keepalived, but is still a " +
			"member that votes", Todo: "clusterctl leave"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.edited, s.converted = c, f.record != nil
}

func isDeleted(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// compareFile returns the condition that the file, as last reloaded, is not this director's part of the active
// generation. That is a remark, because it follows from any push.
func (s *Service) compareFile(r *hostconf.Record) *node.Condition {
	active, _ := s.Self.Gens.Active()
	changes := hostconf.Differences(active, s.Self.Name(), r.Applied)
	if len(changes) == 0 {
		return nil
	}
	return &node.Condition{Kind: node.EventConfigDiffers, Subject: r.Path, Remark: true,
		Text: fmt.Sprintf("the file differs from generation %d in %s", active.Number, hostconf.Summary(changes)),
		Todo: hostconf.Remedy(r.Path)}
}

// describeHostFile adds the file's condition to a status. While the first director from keepalived is alone, the other
// routers of its instances count as peers: a backup sends nothing, so --convert could not name it.
func (s *Service) describeHostFile(st *api.NodeStatus) {
	s.watchHostFile(true)
	alone := len(s.Self.Members()) == 1
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.edited != nil {
		st.Conditions = append(st.Conditions, *s.edited)
	}
	if s.converted && alone {
		st.Instances = slices.Clone(st.Instances)
		for k, i := range st.Instances {
			st.Instances[k].Peer = i.State == "FAULT" || i.State != "MASTER" && i.Master.IsValid()
		}
	}
}

// reloadRemedy returns the command that shares a local configuration, if a reload has made it. Unlike an adoption,
// that merges it with later pushes.
func (s *Service) reloadRemedy() string {
	s.watchingFile.Lock()
	defer s.watchingFile.Unlock()
	if !s.file.reloadedLocally {
		return ""
	}
	return hostconf.ReloadCommand(s.file.record.Path)
}

// settleStaged records that the cluster has a staged edit, so that a later push of the same lines is no conflict
// with it. Otherwise it returns the edit's condition, if the edit is not in force.
func (s *Service) settleStaged(r *hostconf.Record, final bool) *node.Condition {
	active, _ := s.Self.Gens.Active()
	edit := r.StagedEdit(s.Self.Name())
	if hostconf.Contains(active, edit) {
		if final {
			r.Applied, r.Staged = r.Staged, ""
			if err := r.Write(s.Self.Dir); err != nil {
				s.Self.Log.Warn("cannot record that the edit of "+r.Path+" is in force", "error", err)
			}
		}
		return nil
	}
	if local, _ := s.Self.Gens.LocalConfig(); local != nil && hostconf.Contains(local.Content, edit) {
		return nil // it is reported as a local change
	}
	var directors []string
	for _, m := range s.Self.Members() {
		if !m.Witness {
			directors = append(directors, m.Name)
		}
	}
	c := &node.Condition{Kind: node.EventConfigEdited, Subject: r.Path, Todo: hostconf.ReloadCommand(r.Path),
		Text: "an edit of the file or its includes is not in force"}
	waiting := hostconf.Waiting(active, directors)
	lacking := strings.Join(hostconf.Lacking(directors, waiting), ", ")
	switch {
	case !slices.ContainsFunc(waiting, func(e config.FileEdit) bool { return e.Director == edit.Director }):
	case lacking == "":
		c.Text += ", because the edits of the directors do not agree"
		c.Case, c.Todo = caseFailed, "correct the file that is wrong, and reload on its director"
	default:
		c.Text += ", because it is valid only once all directors have it"
		c.Case, c.Todo = caseWaiting, fmt.Sprintf("make the same edit on %s and reload there (with --force if that "+
			"file has it already), or undo the edit and reload", lacking)
	}
	return c
}
