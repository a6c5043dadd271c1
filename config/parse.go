package config

import (
	"fmt"
	"io/fs"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unsafe"
	"weak"

	"quorate/config/internal/diag"
	"quorate/config/internal/intern"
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

// Options controls Parse.
type Options struct {
	ConfigID string // the director's name, for @ID and ${_INSTANCE}
	Memo     *Memo  // cache from the previous Parse; may be nil
	// NoServices saves memory in large files. All virtual_server blocks are validated, but the Config
	// has one empty VirtualServer in their place.
	NoServices bool
	// Outline is NoServices for a file that is validated elsewhere. Self-contained services are
	// skipped, and their errors are not reported.
	Outline bool
	// ShareChecks saves memory in large files. Real servers whose TCP_CHECK, HTTP_GET or SSL_GET blocks
	// are equal may share one Check, which has no ConnectIP and the positions of one of the blocks.
	// Use Check.For to complete it. A Memo that was filled with this option returns such checks too.
	ShareChecks bool
}

// Parse reads the file main and its includes for the director opt.ConfigID. It never panics, and
// its time and memory are bounded for any input.
//
// Every field of an Instance, Script, VirtualServer, RealServer and Check is ready to use: V has
// the written, inherited or default value, and Set says whether it was written in the block
// itself. Global has only written values.
//
// # Obligations of callers
//
//   - Do not run a Config whose Diagnostics have errors. It is only the part that was understood.
//   - A Source must refuse what keepalived refuses to include: directories, executable files, and
//     anything else that is not a regular file. ReadFile returns the error.
//   - A Source must give the same answers during one Parse or Render, and never change returned bytes.
//   - Parse does not check whether interfaces, users and scripts exist, or whether a regex compiles.
//     Use Programs, Patterns and Subnets for that.
//   - A Config and its commands contain passwords: call Mask before showing it. Diagnostics, Print,
//     Statements and package diff hide them.
//
// # Differences from keepalived
//
// An undefined ${NAME}, a control character, an unknown keyword or an invalid value is an error.
// Only Merge and ParseAsKeepalived read such a file as keepalived does.
// A script may be defined after its use, and a line may exceed 1023 bytes; both cause a warning.
// Each diagnostic appears once. ${_RANDOM} is
// repeatable, so a check, a push and a restart agree. Where keepalived 2.2.7 and 2.4 differ, Parse
// follows 2.4 and adds a note.
func Parse(main string, src Source, opt Options) (*Config, Diagnostics) {
	opt.NoServices = opt.NoServices || opt.Outline
	if opt.Memo != nil && (!opt.NoServices || opt.Outline) {
		cfg, ds, _ := opt.Memo.parse(main, src, opt)
		return cfg, ds
	}
	cfg, ds, _ := read(main, src, opt, mode{})
	if opt.Memo != nil && !ds.HasErrors() { // a daemon keeps cfg, which must not pin the file's text
		cfg.services.seen = nil
		restLayout().Intern(unsafe.Pointer(cfg), intern.Pool{})
	}
	return cfg, ds
}

// Lint is Parse with NoServices, and returns only the diagnostics.
func Lint(main string, src Source, opt Options) Diagnostics {
	_, ds, _ := LintTree(main, src, opt)
	return ds
}

// LintTree is Parse with NoServices. It also returns the config IDs in the file's conditions, in order
// of first use.
func LintTree(main string, src Source, opt Options) (cfg *Config, ds Diagnostics, ids []string) {
	opt.NoServices = true
	cfg, ds, words := read(main, src, opt, mode{})
	for _, w := range words {
		ids = append(ids, w.Text)
	}
	return cfg, ds, ids
}

// mode selects how read works. Only lines changes the result.
type mode struct {
	lines      []syntax.Line // see syntax.Input
	noFastPath bool
	memo       *memoRun
	// active is set in the second pass of Options.NoServices over a file with active-active VIPs. The
	// first pass drops each service before it knows the bgp block, which may come last.
	active *activeServices
}

func input(main string, src Source, opt Options) syntax.Input {
	return syntax.Input{Main: main, Source: src, ConfigID: opt.ConfigID, Schema: theSchema(), Sink: &diag.Sink{}}
}

// read parses and decodes a configuration. It also returns the config IDs that its conditions name.
func read(main string, src Source, opt Options, how mode) (*Config, Diagnostics, []syntax.Word) {
	in := input(main, src, opt)
	in.Lines = how.lines
	d := &decoder{Sink: in.Sink, src: src, id: opt.ConfigID, schema: in.Schema, rules: theRules(), cfg: &Config{},
		memo: how.memo, noServices: opt.NoServices, outline: opt.Outline, active: how.active}
	if opt.ShareChecks && !opt.NoServices {
		d.shared = map[checkKey]*Check{}
	}
	d.modes, _ = src.(Modes)
	options := syntax.Options{IncludeCheck: &d.includeCheck, NoFastPath: how.noFastPath}
	if opt.Outline {
		options.Skip = d.skipService
	}
	if m := how.memo; m != nil {
		m.decoder, options.Cache, options.SharedCache = d, m, m.shared
		d.uses.addrs = make([]netip.Addr, 0, m.expected()+1)
		if !opt.Outline {
			d.facts.kept = make([]movedService, 0, m.expected()+1)
		}
	}
	res := syntax.Parse(in, options, d.top)
	d.skipped = d.skipped || res.Skipped
	if res.Complete && d.noServices && !d.outline && how.active == nil {
		if how.active = newActiveServices(d.cfg); how.active != nil {
			return read(main, src, opt, how)
		}
	}
	if res.Complete {
		d.Statement, d.Line = nil, ""
		d.finish()
		if !d.used && !d.skipped && len(d.cfg.VirtualServers) == 0 && !res.HasVariables && !d.List.HasErrors() {
			d.Warnf(At(main, 0, 0), diag.CodeEmpty, "", "check that this is the right file, and that it was saved completely",
				"the file has no settings for this director: it is empty, or has only comments and lines "+
					"for other directors")
		}
	}
	if d.noServices && (d.vs != nil || d.skipped) {
		d.cfg.VirtualServers = []*VirtualServer{{}}
	}
	return d.cfg, paste.Explain(d.Close(), src), res.ConfigIDs
}

// Modes is a Source that also knows file permissions, to report passwords in world-readable files.
type Modes interface {
	Mode(path string) (fs.FileMode, error)
}

// Recorder is a Source that keeps every file read through it, so that a push can send them as one
// bundle. With the same main path, the bundle's Glob finds exactly what was read here.
type Recorder struct {
	Source
	Files Files
}

var _ Source = (*Recorder)(nil)

// ReadFile reads each file only once, so that all directors see the same contents.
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

// Memo speeds up the next parse of a large file that has changed little. An unchanged
// virtual_server block is not parsed again, and yields the same pointer. The diagnostics are the same.
//
// A cached VirtualServer keeps the positions of the parse that created it, and must not be modified.
// A Memo holds services weakly: those that the caller has dropped are parsed again. The zero value is
// ready to use. It is not safe for concurrent use.
type Memo struct {
	id      string // ConfigID
	shared  bool   // serves several directors, so blocks with conditions are not cached
	outline bool   // filled with Options.Outline, so it has only the addresses of services
	context string // see decoder.serviceContext
	blocks  []cachedService
	// services locates the services of the last valid parse. Only a shared Memo keeps them.
	services []movedService
}

// cachedService is a virtual_server block that does not depend on its surroundings.
type cachedService struct {
	sum         syntax.Digest
	service     weak.Pointer[VirtualServer]
	hasPrograms bool         // see VirtualServer.runs
	findings    *Diagnostics // with their original positions; nil if none
	servers     []netip.Addr // of the real servers; contiguous, so that scanning them is fast
	// key is set if the service has an address and no ha_suspend. It is then replayed without reading
	// the service's memory. An outline sets only the address.
	key  serviceKey
	line int32 // of the service's Pos
	nat  int32 // only in an outline: so many of servers, at its start, are behind NAT
}

// maxCachedFindings limits the diagnostics that a Memo keeps.
const maxCachedFindings = 10_000

// memoRun is the syntax.Cache of one parse.
type memoRun struct {
	decoder   *decoder
	shared    bool // see Memo
	old, next []cachedService
	cursor    int                   // index in old of the block that probably comes next
	index     map[syntax.Digest]int // of old; built when the cursor first misses
	hit       *cachedService        // found last
	service   *VirtualServer        // keeps the service of hit alive
	hits      int
	used      []bool // by index in old
	marks     int    // of the sink, at the start of the block that is being decoded
	findings  int    // total in next
	pool      intern.Pool
}

func (m *Memo) parse(main string, src Source, opt Options) (*Config, Diagnostics, []syntax.Word) {
	if m.id != opt.ConfigID && !m.shared || m.outline != opt.Outline {
		*m = Memo{id: opt.ConfigID, shared: opt.Outline, outline: opt.Outline}
	}
	for {
		r := &memoRun{shared: m.shared, old: m.blocks, next: make([]cachedService, 0, len(m.blocks)+1),
			used: make([]bool, len(m.blocks)), pool: intern.Pool{}}
		cfg, ds, ids := read(main, src, opt, mode{memo: r})
		context := r.decoder.serviceContext()
		switch {
		case ds.HasErrors() && len(r.old) == 0:
			return cfg, ds, ids // the old configuration keeps running, so keep its cache
		case ds.HasErrors() || r.hasDuplicate():
			// Locating a missing brace or a duplicate needs the text of the other blocks.
			return read(main, src, opt, mode{})
		case r.hits > 0 && context != m.context:
			m.blocks = nil // parse again without the cache
			continue
		}
		cfg.services.seen = nil
		restLayout().Intern(unsafe.Pointer(cfg), r.pool)
		m.context, m.blocks = context, r.next
		if m.shared {
			m.services = r.decoder.facts.kept
		}
		return cfg, ds, ids
	}
}

// serviceContext returns the settings that services inherit from the rest of the file.
func (d *decoder) serviceContext() string {
	text := fmt.Sprint(d.cfg.Global.LogAllFailures.V)
	if f := d.cfg.SSL; f != nil {
		text += fmt.Sprintf("%q", []string{f.CA.V, f.Certificate.V, f.Key.V, f.Password.V})
	}
	return text
}

// expected returns the probable number of services.
func (m *memoRun) expected() int {
	if m == nil {
		return 0
	}
	return len(m.old)
}

// Expected implements syntax.Cache.
func (m *memoRun) Expected() (sum syntax.Digest) {
	if m.cursor < len(m.old) {
		sum = m.old[m.cursor].sum
	}
	return sum
}

// Find implements syntax.Cache.
func (m *memoRun) Find(sum syntax.Digest) bool {
	i := m.cursor
	if i >= len(m.old) || m.old[i].sum != sum {
		if m.index == nil {
			m.index = make(map[syntax.Digest]int, len(m.old))
			for k := range m.old {
				m.index[m.old[k].sum] = k
			}
		}
		var ok bool
		if i, ok = m.index[sum]; !ok {
			return false
		}
	}
	if m.used[i] {
		return false // see hasDuplicate
	}
	m.cursor, m.hit, m.service = i+1, &m.old[i], m.old[i].service.Value()
	m.used[i] = m.service != nil || m.decoder.noServices
	return m.used[i]
}

// hasDuplicate reports whether a cached service has the key of a decoded one. Cached services cannot
// collide with each other: they come from one valid file, and each is used at most once.
func (m *memoRun) hasDuplicate() bool {
	for i, used := range m.used {
		if _, seen := m.decoder.facts.seen[m.old[i].key]; used && seen {
			return true
		}
	}
	return false
}

// Replay implements syntax.Cache.
func (m *memoRun) Replay(at Pos) {
	if d := m.decoder; d.noServices {
		d.skipped = true
		d.uses.addOutline(m.hit)
	} else {
		d.replayService(m.hit, m.service, at)
	}
	m.next = append(m.next, *m.hit)
	if m.hits++; m.hit.findings != nil {
		m.findings += len(*m.hit.findings)
	}
}

// skipService is the syntax.Options.Skip of an outline.
func (d *decoder) skipService(block string) bool {
	k, ok := scanService(block)
	if !ok {
		return false
	}
	if d.uses.addOutline(&k); d.memo != nil {
		k.sum = syntax.DigestOf(block)
		d.memo.next = append(d.memo.next, k)
	}
	return true
}

// addServer adds a real server to the outline of a service.
func (k *cachedService) addServer(addr netip.Addr, method string) {
	if k.servers = append(k.servers, addr); method == "NAT" {
		k.servers[len(k.servers)-1], k.servers[k.nat] = k.servers[k.nat], addr
		k.nat++
	}
}

// cacheService caches a decoded service, unless its block has side effects.
func (d *decoder) cacheService(s *syntax.Stmt, v *VirtualServer) {
	m := d.memo
	if m == nil {
		return
	}
	recorded, ok := d.StopRecording()
	if d.noServices {
		if s.Cacheable && d.Marks() == m.marks && v.Addr.Set {
			k := cachedService{sum: s.Digest, key: serviceKey{addr: v.Addr.V}}
			for _, r := range v.RealServers {
				k.addServer(r.Addr.V, r.LBKind.V)
			}
			m.next = append(m.next, k)
		}
		return
	}
	serviceLayout().Intern(unsafe.Pointer(v), m.pool)
	if !ok || !s.Cacheable || d.Marks() != m.marks || m.findings+len(recorded) > maxCachedFindings {
		return
	}
	k := cachedService{sum: s.Digest, service: weak.Make(v), line: v.Pos.Line, hasPrograms: v.runs(),
		servers: make([]netip.Addr, 0, len(v.RealServers))}
	for _, r := range v.RealServers {
		k.servers = append(k.servers, r.Addr.V)
	}
	if v.Addr.Set && !v.HASuspend {
		k.key = v.key()
	}
	if len(recorded) > 0 {
		for _, f := range recorded {
			if clean := d.Redact(f); clean.Message != f.Message || clean.Hint != f.Hint ||
				namesLine(f.Message+" "+f.Hint, s.Pos.File.String()) {
				return // it contains a secret, or a line number that may change
			}
		}
		m.findings += len(recorded)
		found := slices.Clip(recorded)
		for i := range found {
			findingLayout().Intern(unsafe.Pointer(&found[i]), m.pool)
		}
		k.findings = &found
	}
	m.next = append(m.next, k)
}

// namesLine reports whether text contains "FILE:LINE".
func namesLine(text, file string) bool {
	for {
		_, rest, ok := strings.Cut(text, file+":")
		if !ok || rest != "" && '0' <= rest[0] && rest[0] <= '9' {
			return ok
		}
		text = rest
	}
}

// replayService adds a cached service, whose block now starts at a position.
func (d *decoder) replayService(k *cachedService, v *VirtualServer, at Pos) {
	if d.Full() {
		return
	}
	d.owner, d.Statement, d.Line = "", nil, ""
	d.cfg.VirtualServers = append(d.cfg.VirtualServers, v)
	move := shift{file: at.File, lines: at.Line - k.line}
	if k.findings != nil {
		for _, f := range *k.findings {
			f.Pos = move.of(f.Pos)
			d.Add(f)
		}
	}
	if k.key.addr.IsValid() {
		d.uses.addOutline(k)
		d.facts.kept = append(d.facts.kept, movedService{v, k, move})
	} else {
		d.rememberService(v, move)
	}
	if k.hasPrograms {
		d.cfg.services.addService(v, move)
	}
}

// shift is how far a block has moved since it was cached.
type shift struct {
	file  FileName
	lines int32
}

func (m shift) of(p Pos) Pos {
	if m.file != (FileName{}) {
		p.File, p.Line = m.file, p.Line+m.lines
	}
	return p
}

var (
	serviceLayout = lazyLayout[VirtualServer]()
	restLayout    = lazyLayout[Config](reflect.TypeFor[VirtualServer]())
	findingLayout = lazyLayout[Diagnostic]()
)

// lazyLayout returns the layout of T without the given types. It is computed on first use.
func lazyLayout[T any](without ...reflect.Type) func() *intern.Layout {
	return sync.OnceValue(func() *intern.Layout {
		return intern.LayoutOf(reflect.TypeFor[T](), append(without, reflect.TypeFor[FileName](),
			reflect.TypeFor[netip.Addr](), reflect.TypeFor[netip.Prefix](), reflect.TypeFor[netip.AddrPort]()))
	})
}
