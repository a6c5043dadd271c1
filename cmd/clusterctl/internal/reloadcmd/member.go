package reloadcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/program/hostconf"
	"quorate/node/host/conffile"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

// member is one reload on a cluster member.
type member struct {
	c        *cli.Session
	client   *api.Client
	stateDir string
	options

	name   string
	gens   *generations.Dir
	record *hostconf.Record
	file   hostconf.File
	// base is what a forced reload has taken for the previous file.
	base string
	// overrules says that --force has replaced this director's whole part.
	overrules bool
}

const keepsRunning = "the previous configuration keeps running"

// awaitQuorum is how long a reload waits for an election before its edit becomes a local change.
const awaitQuorum = 5 * time.Second

func (m *member) reload(ctx context.Context, path string) (res result, err error) {
	self, err := statedir.Member(m.stateDir)
	if err != nil {
		return res, err
	}
	m.name, m.gens = self.Name, &generations.Dir{Path: filepath.Join(m.stateDir, "generations")}
	unlock, err := Lock(ctx, m.stateDir)
	if err != nil {
		return res, err
	}
	defer unlock()
	if m.record, err = hostconf.Read(m.stateDir); err != nil {
		return res, api.Errorf(api.CodeStore, "%v", err).WithHint("delete that file, and reload again")
	}
	if m.record == nil {
		m.record = &hostconf.Record{ConfigID: lint.ShortHost()}
	}
	if m.fromCluster {
		return m.rewriteFile(ctx, path)
	}
	before, _ := m.gens.Running()
	if res, err = m.apply(ctx, path); err != nil && m.record.Applied == "" {
		return res, err
	}
	if m.record.Failure = ""; err != nil {
		m.record.Failure = failure(err)
	}
	if err = errors.Join(err, m.record.Write(m.stateDir)); err != nil {
		return res, err
	}
	return m.reportDifferences(res, before)
}

// Lock waits for hostconf.Lock.
func Lock(ctx context.Context, stateDir string) (unlock func(), err error) {
	for unlock, err = hostconf.Lock(stateDir); err != nil && pulse.Sleep(ctx, 50*time.Millisecond); {
		unlock, err = hostconf.Lock(stateDir)
	}
	return unlock, err
}

// failure is what status says of a failed reload. Every viewer sees it, so it has no text of the file.
func failure(err error) string {
	switch api.AsError(err).Code {
	case api.CodeInvalid:
		return "the configuration is refused"
	case api.CodeConflict:
		return "the edit conflicts with another change"
	case api.CodeNoQuorum:
		return "the edit needs cluster quorum"
	}
	return "the edit could not be pushed"
}

func (m *member) apply(ctx context.Context, path string) (res result, err error) {
	hint := keepsRunning + ". Correct " + path + ", and reload again. To restore the file instead: " +
		hostconf.ReloadCommand(path, "--from-cluster")
	if m.file, err = Load(m.c, conffile.Source{}, "", path, m.record.ConfigID, hint); err != nil {
		return res, err
	}
	if m.record.Applied == "" && !m.force {
		if err := m.findBase(); err != nil {
			return res, err
		}
	}
	if err := m.refuseLost(); err != nil {
		return res, err
	}
	st, err := m.status(ctx)
	if err != nil {
		return res, err
	}
	if m.file.Text == m.record.Applied && m.record.Staged == "" && (!m.force || len(m.differences()) == 0) {
		m.settle(false)
		return result{Result: "unchanged", Generation: st.Generation, text: path + " has no new edit", noEdit: true}, nil
	}
	if err := AllowScripts(m.c, m.file, "", m.stateDir, m.name, keepsRunning); err != nil {
		return res, err
	}
	local, _ := m.gens.LocalConfig() // a damaged one does not run
	if st.Quorum && (local == nil || local.Path == hostconf.SourcePath) {
		res, err = m.applyToCluster(ctx, local != nil)
		if err == nil || api.AsError(err).Code != api.CodeNoQuorum {
			return res, err
		}
	}
	return m.applyLocally(ctx, directorsOf(st), local)
}

// Load reads a host's configuration, and refuses one that has errors or no statement. hint says what to do then.
func Load(c *cli.Session, env config.Environment, root, path, configID, hint string) (hostconf.File, error) {
	f, found := hostconf.LoadWith(env, root, path, configID)
	if found.HasErrors() && root == "" {
		if err := blameBrace(c, f, hint); err != nil {
			return f, err
		}
	}
	if found.HasErrors() {
		found, files := f.Locate(found, config.Files{hostconf.Main: f.Text})
		return f, input.Invalid(c, found, files, hint)
	}
	if strings.TrimSpace(f.Text) == "" {
		return f, api.Errorf(api.CodeInvalid, "%s is empty", path).WithHint("%s", hint)
	}
	show(c, f, slices.DeleteFunc(found, func(d config.Diagnostic) bool {
		return d.Code != config.LeftOut && d.Code != config.TimeCorrected
	}), config.Files{hostconf.Main: f.Text})
	return f, nil
}

// status returns the cluster's status once it has quorum, or after awaitQuorum.
func (m *member) status(ctx context.Context) (st *health.Status, err error) {
	for began := time.Now(); ; {
		st, err = health.Of(ctx, m.client)
		if err == nil && st.Quorum || time.Since(began) > awaitQuorum || !pulse.Sleep(ctx, 200*time.Millisecond) {
			return st, err
		}
	}
}

// findBase stands in for the record on a member that has none. The file must equal a generation.
func (m *member) findBase() error {
	numbers, _ := m.gens.List()
	for _, n := range slices.Backward(numbers) {
		if g, err := m.gens.Load(n); err == nil && SameMeaning(g, m.name, m.file) {
			m.record.Applied = m.file.Text
			return nil
		}
	}
	return api.Errorf(api.CodeConflict, "cannot tell what was edited in %s: it has never been reloaded on this member, "+
		"and matches none of the saved generations", m.file.Path).
		WithHint("nothing was changed; %s", hostconf.Remedy(m.file.Path))
}

// SameMeaning reports whether a director's part of a generation is a file, apart from the cluster block.
func SameMeaning(g cluster.Generation, director string, f hostconf.File) bool {
	_, found := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: director})
	return !found.HasErrors() && len(hostconf.Differences(g, director, f.Text)) == 0
}

// edit returns the change from the last version of the file that a configuration has. Where --force overrules the
// cluster, it is the change from this director's whole part.
func (m *member) edit(g cluster.Generation) config.FileEdit {
	e := config.FileEdit{Director: m.name, From: m.record.Applied, To: m.file.Text}
	if m.record.Staged != "" && hostconf.Contains(g, m.record.StagedEdit(m.name)) {
		e.From = m.record.Staged
	}
	if m.force && m.isRefused(g, e) && len(hostconf.Differences(g, m.name, e.From)) > 0 {
		e.From, m.overrules = hostconf.Part(g, m.name, e.From), true
	}
	return e
}

// isRefused reports whether pushes keep a reload without --force from applying the file. An edit that fits them is
// applied alone, so forcing it past another guard undoes no push.
func (m *member) isRefused(g cluster.Generation, e config.FileEdit) bool {
	if e.From == "" || e.From == e.To {
		return true
	}
	text, found := config.MergeEdits(hostconf.Main, []string{m.name}, g.Main, g.Files, e)
	return text == "" && found.HasErrors()
}

// settle records the file as applied, or as staged.
func (m *member) settle(staged bool) {
	r := m.record
	r.Applied = cmp.Or(m.base, r.Applied)
	if r.Path, r.Stamp, r.Staged = m.file.Path, m.file.Stamp, m.file.Text; !staged || r.Staged == r.Applied {
		r.Applied, r.Staged = m.file.Text, ""
	}
}

// conflict explains the diagnostics of an edit that pushes have overtaken.
func (m *member) conflict(found config.Diagnostics) error {
	var lines []string
	for _, d := range found[:min(len(found), 5)] {
		lines = append(lines, d.Message)
	}
	return api.Errorf(api.CodeConflict, "the edit of %s conflicts with a later push: %s", m.file.Path,
		strings.Join(lines, "; ")).
		WithHint("nothing was changed. To keep the cluster's setting, write it into the file and reload again; or, %s",
			hostconf.Remedy(m.file.Path))
}

// plan is what a reload does to the active generation.
type plan struct {
	next     cluster.Generation // without files if nothing is pushed
	waits    bool
	waitsFor []string
	mismatch config.Diagnostics // why the edit waits
	holdsUp  string             // a part of the waiting edit that the user expects to take effect at once
	joint    bool               // it has the waiting edits of other directors
}

// plan applies the edit together with those that wait, or else alone, or else lets it wait too.
func (m *member) plan(now Cluster) (p plan, err error) {
	mine := m.edit(now.Active)
	if m.force { // the record must stay as it is if the reload fails
		m.base = mine.From
	} else { // the cluster may have got a staged edit since clusterd last updated the record
		m.record.Applied = mine.From
	}
	others := slices.DeleteFunc(hostconf.Waiting(now.Active, now.Directors),
		func(e config.FileEdit) bool { return e.Director == m.name })
	all := append(slices.Clone(others), mine)
	withWaiting := func(g cluster.Generation, edits []config.FileEdit) cluster.Generation {
		files := hostconf.WithWaiting(g.Files, now.Directors, edits)
		if maps.Equal(files, config.Files(now.Active.Files)) {
			return cluster.Generation{}
		}
		return cluster.Generation{Main: g.Main, Files: files}
	}
	alone, found := now.Merged(mine)
	if alone.Files == nil && found.HasErrors() {
		return p, m.conflict(found)
	}
	if len(others) > 0 {
		together, mismatch := now.Merged(all...)
		if together.Files != nil && !mismatch.HasErrors() {
			return plan{next: withWaiting(together, nil), joint: true}, nil
		}
		p.mismatch = mismatch
	}
	switch {
	case alone.Files == nil:
		return plan{next: withWaiting(now.Active, others)}, nil
	case !found.HasErrors():
		return plan{next: withWaiting(alone, others)}, nil
	case p.mismatch == nil:
		p.mismatch = found
	}
	if m.file.IgnoresMoreThan(m.record.Applied) && !m.force { // the other directors must not be told to copy a typo
		return p, api.Errorf(api.CodeInvalid, "the edit of %s has a line that keepalived ignores, and without it the "+
			"directors would differ: %s", m.file.Path, firstError(p.mismatch))
	}
	p.next, p.waits, p.waitsFor = withWaiting(now.Active, all), true, hostconf.Lacking(now.Directors, all)
	p.holdsUp = m.heldUp(now, mine)
	return p, nil
}

// heldUp names a part of a waiting edit that needs no other director: a new priority, or all that was edited since
// an earlier reload began to wait. It returns "" if there is none.
func (m *member) heldUp(now Cluster, e config.FileEdit) string {
	edited := cluster.Generation{Main: hostconf.Main, Files: config.Files{hostconf.Main: e.To}}
	for _, c := range hostconf.Differences(edited, m.name, e.From) {
		if c.Field == "priority" {
			return "the new priority of " + c.Object
		}
	}
	if m.record.Staged != "" {
		later, found := now.Merged(config.FileEdit{Director: m.name, From: m.record.Staged, To: e.To})
		if later.Files != nil && !found.HasErrors() {
			return "the latest edit"
		}
	}
	return ""
}

// applyToCluster pushes the edit. hasLocal says that an earlier reload has made a local change, which this ends.
func (m *member) applyToCluster(ctx context.Context, hasLocal bool) (res result, err error) {
	var p plan
	var runsHere bool
	res.Generation, err = Push(ctx, m.c, m.client, Change{Message: "reload of " + m.file.Path + " on " + m.name,
		Force: m.force, File: m.file, Make: func(now Cluster) (cluster.Generation, error) {
			if p, err = m.plan(now); err != nil || !hasLocal {
				return p.next, err
			}
			if p.waits || p.joint {
				return cluster.Generation{}, errNotLocal
			}
			if p.next.Files == nil {
				_, err = m.client.DiscardLocal(ctx, api.LocalPart("config"))
				return p.next, err
			}
			err = m.pushLocal(ctx, p.next, hostconf.SourcePath) // a push must equal the local configuration
			runsHere = runsHere || err == nil
			return p.next, err
		}})
	if errors.Is(err, errNotLocal) {
		if err := m.shareLocal(ctx); err != nil {
			return res, err
		}
		return m.applyToCluster(ctx, false)
	} else if err != nil {
		return res, m.refused(api.AsError(err), runsHere)
	}
	switch m.settle(p.waits); {
	case p.waits && p.holdsUp != "" && len(p.waitsFor) > 0:
		return res, api.Errorf(api.CodeConflict, "%s is not in force: it waits with an edit of %s that all directors "+
			"need: %s", p.holdsUp, m.file.Path, firstError(p.mismatch)).
			WithHint("make that edit on %s too, and reload there. Or undo it here, and reload again to apply the rest",
				strings.Join(p.waitsFor, ", "))
	case p.waits && len(p.waitsFor) == 0:
		return res, api.Errorf(api.CodeConflict, "the edit of %s is not in force, because the edits of the directors "+
			"do not agree: %s", m.file.Path, firstError(p.mismatch)).
			WithHint("%s. Correct the file that is wrong, and reload on its director", keepsRunning)
	case p.waits:
		res.Result, res.WaitsFor = "waiting", p.waitsFor
		others := strings.Join(p.waitsFor, ", ")
		if m.force {
			others += " (with --force if that file has it already)"
		}
		res.text = fmt.Sprintf("the edit takes effect once it is also made and reloaded on %s. Alone it is not valid: %s",
			others, firstError(p.mismatch))
	case p.next.Files == nil:
		res.Result, res.text = "unchanged", fmt.Sprintf("generation %d has the edit already", res.Generation)
	default:
		res.Result, res.text = "active", fmt.Sprintf("generation %d has the edit of %s", res.Generation, m.file.Path)
	}
	return res, nil
}

// errNotLocal says that an edit involves other directors, so that it cannot replace a local configuration.
var errNotLocal = errors.New("the edit involves other directors")

// shareLocal pushes the edit that an earlier reload has made a local change, and waits until that has ended.
func (m *member) shareLocal(ctx context.Context) error {
	_, err := Push(ctx, m.c, m.client, Change{Message: "reload of " + m.file.Path + " on " + m.name, Force: m.force,
		Make: func(now Cluster) (cluster.Generation, error) {
			next, found := now.Merged(m.record.StagedEdit(m.name))
			switch {
			case found.HasErrors():
				return next, m.conflict(found)
			case next.Files == nil:
				_, err := m.client.DiscardLocal(ctx, api.LocalPart("config"))
				return next, err
			}
			return next, m.pushLocal(ctx, next, hostconf.SourcePath)
		}})
	if err != nil {
		return err
	}
	m.record.Applied, m.record.Staged = cmp.Or(m.record.Staged, m.record.Applied), ""
	for local, _ := m.gens.LocalConfig(); local != nil && pulse.Sleep(ctx, 50*time.Millisecond); {
		local, _ = m.gens.LocalConfig()
	}
	return nil
}

// refused words the failure of a push for a reload. runsHere says that the edit has become a local change.
func (m *member) refused(e *api.Error, runsHere bool) error {
	switch {
	case runsHere:
		m.settle(true)
		return e.WithHint("the edit is in force on %s only, as a local change. Fix the cause, and reload again", m.name)
	case e.Code == api.CodeInvalid:
		return e.WithHint("%s. Fix the reported problems, and reload again", keepsRunning)
	}
	return e
}

func firstError(found config.Diagnostics) string {
	at := slices.IndexFunc(found, func(d config.Diagnostic) bool { return d.Severity == config.Error })
	if at < 0 {
		return "the merged configuration is invalid"
	}
	return hostconf.NameMerged(found[at].Message)
}

// applyLocally makes the edit a local change. local is the one that exists, or nil.
func (m *member) applyLocally(ctx context.Context, directors []string, local *generations.LocalConfig) (result, error) {
	running, err := m.gens.Running()
	if running.Files == nil {
		return result{}, err
	}
	next, found := Cluster{Directors: directors, Active: running}.Merged(m.edit(running))
	switch {
	case next.Files == nil && found.HasErrors():
		return result{}, m.conflict(found)
	case found.HasErrors():
		return result{}, api.Errorf(api.CodeNoQuorum, "the edit of %s is valid only once all directors have it, so it "+
			"cannot be a local change: %s", m.file.Path, firstError(found)).
			WithHint("%s. Reload again when the cluster has quorum and this director has no local configuration. If "+
				"the edit cannot wait, make it without @ prefixes in clusterctl edit --local", keepsRunning)
	case next.Files != nil:
		path := hostconf.SourcePath
		if local != nil {
			path = local.Path // which says whether a reload may replace it
		}
		if err := m.pushLocal(ctx, next, path); err != nil {
			return result{}, err
		}
	case local == nil:
		m.settle(false)
		return result{Result: "unchanged", text: "the running configuration has the edit already"}, nil
	}
	if active, _ := m.gens.Active(); m.force {
		m.base = m.edit(active).From
	}
	m.settle(true)
	todo := "When the cluster has quorum, reload again to share it"
	if local != nil && local.Path != hostconf.SourcePath {
		todo = "To share all local changes: clusterctl local adopt"
	}
	return result{Result: "local", text: "the edit is in force on " + m.name + " only, as a local change. " + todo}, nil
}

func (m *member) pushLocal(ctx context.Context, g cluster.Generation, path string) error {
	_, err := m.client.PushLocal(ctx, api.LocalPushRequest{Author: cli.Author(), Message: "reload of " + m.file.Path,
		Main: g.Main, Files: g.Files, Path: path, ForceVRID: true, Force: m.force})
	if err != nil {
		show(m.c, m.file, api.AsError(err).Diagnostics, config.Files(g.Files))
	}
	return err
}
