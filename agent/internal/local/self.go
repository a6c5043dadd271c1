package local

import (
	"cmp"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/identity"
	"quorate/agent/journal"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

// Self is this director.
type Self struct {
	Dir     string // the state directory
	Log     *slog.Logger
	Now     func() time.Time
	Started time.Time
	Trust   *identity.Trust
	Gens    *generations.Dir // what the other workers run
	Journal *journal.Journal

	id      atomic.Pointer[identity.Identity]
	clone   atomic.Bool
	missing atomic.Bool
	probing sync.Mutex // write probes share a file name

	mu         sync.Mutex
	conditions []node.Condition // at most one of each kind and subject

	vips vipList
}

// New returns the director with this identity. A nil log discards, and a nil now is time.Now.
func New(id *identity.Identity, log *slog.Logger, now func() time.Time) *Self {
	dir := id.Dir
	if now == nil {
		now = time.Now
	}
	s := &Self{Dir: dir, Log: cmp.Or(log, slog.New(slog.DiscardHandler)), Now: now, Started: now(),
		Trust: identity.NewTrust(id), Journal: journal.New(id.Name, now),
		Gens: &generations.Dir{Path: GenerationsDir(dir), Policy: statedir.Policy(dir), Cache: &generations.Recent{}}}
	s.id.Store(id)
	return s
}

// GenerationsDir is where a state directory keeps the saved generations.
func GenerationsDir(state string) string { return filepath.Join(state, "generations") }

// RaftDir is where a state directory keeps the store.
func RaftDir(state string) string { return filepath.Join(state, "raft") }

// ID returns the current identity, which must not be modified.
func (s *Self) ID() *identity.Identity { return s.id.Load() }

// SetID replaces the identity in memory.
func (s *Self) SetID(id *identity.Identity) { s.id.Store(id) }

// SwapID replaces the identity if it is still old.
func (s *Self) SwapID(old, id *identity.Identity) bool { return s.id.CompareAndSwap(old, id) }

// IsClone reports whether another host was found running with this director's key. See package locator.
func (s *Self) IsClone() bool { return s.clone.Load() }

// LacksAddress reports whether the host lacks its cluster address, so that no member can connect to it.
func (s *Self) LacksAddress() bool { return s.missing.Load() }

// SetLacksAddress records the answer of LacksAddress, and returns the previous one.
func (s *Self) SetLacksAddress(lacks bool) (was bool) { return s.missing.Swap(lacks) }

// SetClone records the answer of IsClone.
func (s *Self) SetClone(is bool) { s.clone.Store(is) }

// Name returns the director's name.
func (s *Self) Name() string { return s.ID().Name }

// Members returns all known members, including this director.
func (s *Self) Members() []cluster.Member { return s.Trust.Roster().Members }

// Member looks a member up by name.
func (s *Self) Member(name string) (cluster.Member, bool) {
	for _, m := range s.Members() {
		if m.Name == name {
			return m, true
		}
	}
	return cluster.Member{}, false
}

// HasMember reports whether a member has this name.
func (s *Self) HasMember(name string) bool {
	_, ok := s.Member(name)
	return ok
}

// ActiveConfig parses the active generation on disk for this director.
func (s *Self) ActiveConfig() (*config.Config, error) { return s.parse(s.Gens.Active()) }

// RunningConfig is like ActiveConfig, but prefers a local configuration.
func (s *Self) RunningConfig() (*config.Config, error) { return s.parse(s.Gens.Running()) }

func (s *Self) parse(g cluster.Generation, err error) (*config.Config, error) {
	var older *generations.FallbackError
	if err != nil && !errors.As(err, &older) {
		return nil, api.Errorf(api.CodeNotFound,
			"no configuration has been pushed yet").WithHint("clusterctl push keepalived.conf")
	}
	cfg, ds := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: s.Name()})
	if ds.HasErrors() {
		return nil, api.Errorf(api.CodeInvalid, "generation %d cannot be read: %s", g.Number,
			api.Findings(ds))
	}
	return cfg, nil
}

// CheckWritable tests whether the state directory can take size more bytes.
func (s *Self) CheckWritable(size int) error {
	s.probing.Lock()
	defer s.probing.Unlock()
	return identity.CheckWritable(s.Dir, size)
}

// Audit writes an audit entry to the journal and the log.
func (s *Self) Audit(e node.Entry) {
	s.Journal.Add(e)
	s.Log.Info("audit: "+e.To, "by", e.Instance, "from", e.Trigger, "result", e.Detail)
}

// SetCondition replaces the condition of c's kind and subject, or clears it if c.Text is empty. A change is
// written to the journal and the log, where what names the subject.
func (s *Self) SetCondition(c node.Condition, what string) {
	c.Since = s.Now()
	s.mu.Lock()
	if c.Kind == node.EventJournalDisk && slices.ContainsFunc(s.conditions,
		func(o node.Condition) bool { return o.Kind == node.EventStoreDisk }) {
		c.Text = "" // the disk condition covers it
	}
	var was node.Condition
	same := func(o node.Condition) bool { return o.Kind == c.Kind && o.Subject == c.Subject }
	if at := slices.IndexFunc(s.conditions, same); at >= 0 {
		was = s.conditions[at]
		s.conditions = slices.Delete(s.conditions, at, at+1)
	}
	if c.Text != "" {
		if was.Kind == c.Kind {
			c.Since = was.Since
		}
		s.conditions = append(s.conditions, c)
	}
	s.mu.Unlock()
	if c.Text == was.Text {
		return
	}
	e := node.Entry{Time: s.Now(), Node: s.Name(), Event: c.Kind, Instance: c.Subject, Detail: c.Text, Warn: true}
	if c.Text == "" {
		e.To, e.Warn, e.Detail = "over", false, "resolved: "+was.Text
		s.Log.Info(what+" is healthy again", "was", was.Text)
	} else {
		report := s.Log.Error
		if c.Remark { // it leaves the cluster HEALTHY
			report = s.Log.Warn
		}
		// Log parsers written for release c5548a8c read the remedy from "todo".
		report(what+" has a problem", "error", c.Text, "next", c.Todo, "todo", c.Todo)
	}
	s.Journal.Add(e)
}

// AddRemark adds a permanent condition without a journal entry.
func (s *Self) AddRemark(c node.Condition) {
	c.Remark, c.Since = true, s.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conditions = append(s.conditions, c)
}

// Conditions returns the current conditions.
func (s *Self) Conditions() []node.Condition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.conditions)
}
