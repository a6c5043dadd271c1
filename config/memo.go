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

// Memo makes the next reading of a large file that changed little fast: what a virtual_server block
// says is not read again, and its object is the one of the reading before, the very same pointer.
// Findings are those of a reading without a Memo.
//
// It is for who runs a configuration: the positions inside a VirtualServer are those of the reading
// that made it, and nobody may change one. The zero value is ready; one caller at a time uses it.
// It holds a digest of each block and no object: what the caller lets go of is read anew.
type Memo struct {
	id      string // ConfigID
	shared  bool   // by several directors: what has conditions is not remembered
	context string // see ctx.around
	blocks  []cachedService
}

// cachedService is a block that depends on nothing around it.
type cachedService struct {
	sum         syntax.Digest
	service     weak.Pointer[VirtualServer]
	hasPrograms bool         // programs, or has patterns
	findings    *Diagnostics // in it, as they stood when it was made; nil: none
	servers     []netip.Addr // of its real servers: side by side they are looked through much faster
}

// maxCachedFindings are the findings in services that are kept for the next reading.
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
			return cfg, ds, ids // what runs goes on, and so does what is known of it
		case ds.HasErrors():
			// Where a brace is missing shows in the text of other blocks.
			return read(main, src, opt, mode{})
		case r.hits > 0 && context != m.context:
			m.blocks = nil // and once more
			continue
		}
		cfg.services.seen = nil
		restLayout().Intern(unsafe.Pointer(cfg), r.pool)
		m.context, m.blocks = context, r.next
		return cfg, ds, ids
	}
}

// serviceContext is what the objects of services take from the rest of the file.
func (d *decoder) serviceContext() string {
	text := fmt.Sprint(d.cfg.Global.LogAllFailures.V)
	if f := d.cfg.SSL; f != nil {
		text += fmt.Sprintf("%q", []string{f.CA.V, f.Certificate.V, f.Key.V, f.Password.V})
	}
	return text
}

// expected is how many services the file probably has.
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

// cacheService notes what was made of a block, unless something in it has an effect elsewhere. What follows
// is judged in each reading.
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
				return // a secret, or a line of the file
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

// namesLine reports whether text has a line of a file in it, as Pos.String writes it.
func namesLine(text, file string) bool {
	for {
		_, rest, ok := strings.Cut(text, file+":")
		if !ok || rest != "" && '0' <= rest[0] && rest[0] <= '9' {
			return ok
		}
		text = rest
	}
}

// replayService adds a service of the reading before, whose block begins at a position.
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

// shift says how far a block has moved in its file since its object was made.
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
