package config

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unsafe"
	"weak"

	"quorate/config/internal/intern"
	"quorate/config/internal/syntax"
)

// Memo speeds up the next parse of a large file that has changed little. An unchanged
// virtual_server block is not parsed again, and yields the same pointer. The diagnostics are the same.
//
// A cached VirtualServer keeps the positions of the parse that created it, and must not be modified.
// A Memo holds services weakly: those that the caller has dropped are parsed again. The zero value is
// ready to use. It is not safe for concurrent use.
type Memo struct {
	id      string // ConfigID
	shared  bool   // serves several directors, so blocks with conditions are not cached
	context string // see decoder.serviceContext
	blocks  []cachedService
}

// cachedService is a virtual_server block that does not depend on its surroundings.
type cachedService struct {
	sum         syntax.Digest
	service     weak.Pointer[VirtualServer]
	hasPrograms bool         // see VirtualServer.runs
	findings    *Diagnostics // with their original positions; nil if none
	servers     []netip.Addr // of the real servers; contiguous, so that scanning them is fast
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
	marks     int // of the sink, at the start of the block that is being decoded
	findings  int // total in next
	pool      intern.Pool
}

func (m *Memo) parse(main string, src Source, opt Options) (*Config, Diagnostics, []syntax.Word) {
	if m.id != opt.ConfigID && !m.shared {
		*m = Memo{id: opt.ConfigID}
	}
	for {
		r := &memoRun{shared: m.shared, old: m.blocks, next: make([]cachedService, 0, len(m.blocks)+1),
			pool: intern.Pool{}}
		cfg, ds, ids := read(main, src, opt, mode{memo: r})
		context := r.decoder.serviceContext()
		switch {
		case ds.HasErrors() && r.hits == 0:
			return cfg, ds, ids // the old configuration keeps running, so keep its cache
		case ds.HasErrors():
			// Locating a missing brace needs the text of the other blocks.
			return read(main, src, opt, mode{})
		case r.hits > 0 && context != m.context:
			m.blocks = nil // parse again without the cache
			continue
		}
		cfg.services.seen = nil
		restLayout().Intern(unsafe.Pointer(cfg), r.pool)
		m.context, m.blocks = context, r.next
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
	m.cursor, m.hit, m.service = i+1, &m.old[i], m.old[i].service.Value()
	return m.service != nil
}

// Replay implements syntax.Cache.
func (m *memoRun) Replay(at Pos) {
	m.decoder.replayService(m.hit, m.service, at)
	m.next = append(m.next, *m.hit)
	if m.hits++; m.hit.findings != nil {
		m.findings += len(*m.hit.findings)
	}
}

// cacheService caches a decoded service, unless its block has side effects.
func (d *decoder) cacheService(s *syntax.Stmt, v *VirtualServer) {
	m := d.memo
	if m == nil {
		return
	}
	serviceLayout().Intern(unsafe.Pointer(v), m.pool)
	recorded, ok := d.StopRecording()
	if !ok || !s.Cacheable || d.Marks() != m.marks || m.findings+len(recorded) > maxCachedFindings {
		return
	}
	k := cachedService{sum: s.Digest, service: weak.Make(v), hasPrograms: v.runs(),
		servers: make([]netip.Addr, 0, len(v.RealServers))}
	for _, r := range v.RealServers {
		k.servers = append(k.servers, r.Addr.V)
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
	move := shift{file: at.File, lines: at.Line - v.Pos.Line}
	if k.findings != nil {
		for _, f := range *k.findings {
			f.Pos = move.of(f.Pos)
			d.Add(f)
		}
	}
	d.rememberService(v, k.servers, move)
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
