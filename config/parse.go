package config

import (
	"io/fs"
	"sync"
	"unsafe"

	"quorate/config/internal/diag"
	"quorate/config/internal/paste"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// The tables are built on first use, because not every process parses a configuration.
var (
	theRules  = sync.OnceValue(rules)
	theSchema = sync.OnceValue(func() *schema.Schema {
		list := make([]schema.Rule, len(theRules()))
		for i, r := range theRules() {
			list[i] = schema.Rule{Block: r.block, Keyword: r.keyword, IsBlock: r.isBlock(), IfListed: r.maybe}
		}
		return schema.New(list)
	})
)

// Options says for whom a file is read.
type Options struct {
	ConfigID string // what @ID and ${_INSTANCE} compare with: the node's name
	Memo     *Memo  // of the reading before, for Parse; nil: everything is read
	// NoServices keeps memory small when there are thousands of virtual_server blocks. All are
	// judged, but the tree has one empty VirtualServer in place of all.
	NoServices bool
	// Outline is NoServices for a file that somebody else judges, or has judged: blocks of services
	// that have nothing to do with what stands around them are passed over, and so are their
	// faults.
	Outline bool
}

// Parse reads the file main and everything it includes for the director opt.ConfigID. The
// tree holds what could be understood even when there are errors; a caller must not run
// it then (Diagnostics.HasErrors). Parse never panics and always ends (limits.go).
//
// # Defaults
//
// After Parse every field of an Instance, a Script, a VirtualServer, a RealServer and a
// Check can be used without asking whether it was written: V holds the default or what was
// inherited, and Set says that it stood in the block itself. Global holds only what was
// written.
//
// # Obligations of callers
//
//   - Do not run a Config whose Diagnostics have errors: it is the part that was understood.
//   - A Source must refuse what keepalived refuses to include: directories, files with an
//     execute permission, anything that is not a regular file. ReadFile returns the error.
//   - A Source must give the same answers while one Parse or Render goes on, and must not
//     change bytes it has given away.
//   - What the file cannot tell is not judged by a reading: whether interfaces, users and
//     scripts exist, and whether the health checks can use a regex. Programs and Patterns list
//     them, Subnets judges virtual addresses by the networks it is told; judge.All asks all.
//   - A Config holds passwords, and so do the commands in it. Findings, Print, Statements and package
//     diff are without them; whoever shows a Config calls Mask first.
//
// # Differences from keepalived
//
// Stricter: undefined ${NAME}, control characters, unknown keywords and wrong values are errors,
// and a file that has one is not used; Merge alone reads such a file as keepalived does
// (process.go) and says what it leaves out (leftout.go). More helpful: a script may be defined
// after its use (with a Warning, since keepalived may read the same file), lines may be longer than
// 1023 bytes (with a Warning), each finding comes once. ${_RANDOM} depends on the config-id and its
// number among those of the file only, so that a check, a push and a restart read the same. Where
// keepalived 2.2.7 and 2.4 differ, 2.4 is followed and an Info says so.
//
// Every input is bounded (limits.go), so reading a hostile file costs little.
func Parse(main string, src Source, opt Options) (*Config, Diagnostics) {
	opt.NoServices = opt.NoServices || opt.Outline
	if opt.Memo != nil && !opt.NoServices {
		cfg, ds, _ := opt.Memo.parse(main, src, opt)
		return cfg, ds
	}
	cfg, ds, _ := read(main, src, opt, mode{})
	return cfg, ds
}

// Lint is Parse with NoServices for somebody who wants the findings only.
func Lint(main string, src Source, opt Options) Diagnostics {
	_, ds, _ := LintTree(main, src, opt)
	return ds
}

// LintTree is Parse with NoServices that also returns the config-ids that conditions of the file
// name, in the order of their first use: the directors it was written for.
func LintTree(main string, src Source, opt Options) (cfg *Config, ds Diagnostics, ids []string) {
	opt.NoServices = true
	cfg, ds, words := read(main, src, opt, mode{})
	for _, w := range words {
		ids = append(ids, w.Text)
	}
	return cfg, ds, ids
}

// mode is how a reading is done; what it finds is always the same.
type mode struct {
	noFastPath       bool // no short way for plain lines
	allowUnsupported bool // what is not carried out is no finding
	memo             *memoRun
}

func input(main string, src Source, opt Options) syntax.Input {
	return syntax.Input{Main: main, Source: src, ConfigID: opt.ConfigID, Schema: theSchema(), Sink: &diag.Sink{}}
}

// read parses and decodes a configuration. It also returns the config IDs that its conditions name.
func read(main string, src Source, opt Options, how mode) (*Config, Diagnostics, []syntax.Word) {
	in := input(main, src, opt)
	d := &decoder{Sink: in.Sink, id: opt.ConfigID, schema: in.Schema, rules: theRules(), cfg: &Config{},
		memo: how.memo, noServices: opt.NoServices, allowUnsupported: how.allowUnsupported}
	d.into = &d.cfg.Settings
	d.modes, _ = src.(Modes)
	options := syntax.Options{IncludeCheck: &d.includeCheck, NoFastPath: how.noFastPath}
	if opt.Outline {
		options.Skip = d.uses.scan
	}
	if m := how.memo; m != nil {
		m.decoder, options.Cache, options.SharedCache = d, m, m.shared
	}
	res := syntax.Parse(in, options, d.top)
	d.skipped = res.Skipped
	if res.Complete {
		d.Statement, d.Line = nil, ""
		d.finish()
		if !d.used && !d.skipped && len(d.cfg.VirtualServers) == 0 && !res.HasVariables && !d.List.HasErrors() {
			d.Warnf(At(main, 0, 0), diag.CodeEmpty, "", "check that this is the right file, and that it was saved completely",
				"the file configures nothing: it is empty, or has only comments and lines for other directors")
		}
	}
	if d.noServices && (d.vs != nil || d.skipped) {
		d.cfg.VirtualServers = []*VirtualServer{{}}
	}
	return d.cfg, paste.Explain(d.Close(), src), res.ConfigIDs
}

// Modes is a Source that also knows the permissions of files, so that a password in a file
// that everybody can read is reported.
type Modes interface {
	Mode(path string) (fs.FileMode, error)
}

// Recorder is a Source that remembers everything read through it, so that a push can send
// the configuration as one bundle. Hand the bundle to the
// receiving side with the same main path; its Glob finds exactly what was read here.
type Recorder struct {
	Source
	Files Files
}

var _ Source = (*Recorder)(nil)

// ReadFile reads through and records, once for each file: who reads for the next director gets the
// same, and nobody changes what a Source has given away.
func (r *Recorder) ReadFile(p string) ([]byte, error) {
	if text, ok := r.Files[p]; ok {
		return unsafe.Slice(unsafe.StringData(text), len(text)), nil
	}
	data, err := r.Source.ReadFile(p)
	if err == nil {
		if r.Files == nil {
			r.Files = Files{}
		}
		r.Files[p] = unsafe.String(unsafe.SliceData(data), len(data))
	}
	return data, err
}
