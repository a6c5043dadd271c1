package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"quorate/config/internal/diag"
)

// Program is a command that the file names to be run.
type Program struct {
	Command
	Block string   // "vrrp_script" or "MISC_CHECK", if something is judged by it
	Extra []string // words such as are appended when it is run
}

// Programs returns every program that the file names to be run, in file order: those of scripts,
// notifications, pipes and MISC_CHECKs. One that several lines name with the same user and
// arguments comes once. Services are included also after LintTree.
func (cfg *Config) Programs() []Program {
	var p programs
	g := &cfg.Global
	p.add("", g.StartupScript, g.ShutdownScript)
	for _, f := range []Fifo{g.NotifyFifo, g.VRRPNotifyFifo, g.LVSNotifyFifo} {
		p.addTold(f.Script, f.Path.V)
	}
	for _, s := range cfg.Scripts {
		p.add("vrrp_script", &s.Command)
	}
	for _, s := range cfg.SyncGroups {
		p.add("", s.NotifyMaster, s.NotifyBackup, s.NotifyFault, s.NotifyStop)
		p.addTold(s.Notify, "GROUP", s.Name, "MASTER", "0")
	}
	for _, i := range cfg.Instances {
		p.add("", i.NotifyMaster, i.NotifyBackup, i.NotifyFault, i.NotifyStop, i.NotifyDeleted,
			i.NotifyMasterRxLowerPri)
		p.addTold(i.Notify, "INSTANCE", i.Name, "MASTER", "100")
	}
	for k := range cfg.services.list {
		p.take(cfg.services.list[k])
	}
	slices.SortStableFunc(p.list, func(a, b Program) int { return diag.ComparePos(a.Pos, b.Pos) })
	return p.list
}

// ScriptTracks returns the lines of all track_script blocks.
func (cfg *Config) ScriptTracks() (lines []Track) {
	for _, i := range cfg.Instances {
		lines = append(lines, i.TrackScripts...)
	}
	for _, g := range cfg.SyncGroups {
		lines = append(lines, g.TrackScripts...)
	}
	for _, t := range cfg.Cluster.RouteTracks() {
		lines = append(lines, Track{Name: t.Name, Pos: t.Pos})
	}
	return lines
}

// TrackedScripts returns the tracked vrrp_script blocks that run a program. Untracked ones are not run.
func (cfg *Config) TrackedScripts() []*Script {
	tracked := map[string]bool{}
	for _, t := range cfg.ScriptTracks() {
		tracked[t.Name] = true
	}
	return slices.DeleteFunc(slices.Clone(cfg.Scripts),
		func(s *Script) bool { return !tracked[s.Name] || len(s.Command.Argv) == 0 })
}

// Pattern is a regex of a url, with its options.
type Pattern struct {
	Value[string]
	Options []string
	URL     *URL // only the other settings that decide a match: NoMatch, the offsets and Codes
}

// Patterns returns every regex of the file, each once. Services are included also after LintTree.
func (cfg *Config) Patterns() []Pattern { return cfg.services.patterns }

// CheckSource is what health checks ask from: the address of a bindto or the interface of a
// bind_if.
type CheckSource struct {
	Value[string]
	Keyword string
	Suspend bool // the checks are made only while the director has the service's address (ha_suspend)
}

// CheckSources returns those of the file, each once. Services are included also after LintTree.
func (cfg *Config) CheckSources() []CheckSource { return cfg.services.sources }

// UsedSSL returns the SSL block, or nil if no SSL_GET uses it. keepalived does not read the files of
// an unused block. Services are included also after LintTree.
func (cfg *Config) UsedSSL() *TLSFiles {
	if !cfg.services.sslGet {
		return nil
	}
	return cfg.SSL
}

// programs is a list without repetitions, and so are the patterns and sources beside it.
type programs struct {
	list     []Program
	patterns []Pattern
	sources  []CheckSource
	sslGet   bool
	seen     map[[3]string]bool
}

func (p *programs) add(block string, cmds ...*Command) {
	for _, c := range cmds {
		if c != nil && len(c.Argv) > 0 {
			p.take(Program{Command: *c, Block: block})
		}
	}
}

// addTold adds a program that is told what happened.
func (p *programs) addTold(c *Command, extra ...string) {
	if c != nil && len(c.Argv) > 0 {
		p.take(Program{Command: *c, Extra: extra})
	}
}

func (p *programs) take(c Program) {
	key := strings.Join(c.Argv, "\x00") // a script policy may tell any two commands apart
	for k, w := range c.Extra {
		if k == 0 || strings.Contains(w, "/") || strings.HasPrefix(w, "-") {
			key += "\x01" + w
		}
	}
	if p.first(key, c.User, c.Group) {
		p.list = append(p.list, c)
	}
}

func (p *programs) first(key ...string) bool {
	k := [3]string(key)
	if p.seen[k] {
		return false
	}
	if p.seen == nil {
		p.seen = map[[3]string]bool{}
	}
	p.seen[k] = true
	return true
}

// addSources adds what a check asks from.
func (p *programs) addSources(k *Check, suspend bool) {
	add := func(keyword, word string, pos Pos) {
		if p.first(keyword, word, strconv.FormatBool(suspend)) {
			p.sources = append(p.sources, CheckSource{Value[string]{word, true, pos}, keyword, suspend})
		}
	}
	if k.BindTo.Set {
		add("bindto", k.BindTo.V.String(), k.BindTo.Pos)
	}
	if k.SMTP != nil {
		for _, h := range k.SMTP.Hosts {
			if h.BindTo.Set {
				add("bindto", h.BindTo.V.String(), h.BindTo.Pos)
			}
		}
	}
	if k.Bind != nil && k.Bind.Iface.Set {
		add("bind_if", k.Bind.Iface.V, k.Bind.Iface.Pos)
	}
}

// addCheck adds the program, patterns and sources of a check. suspend is as in CheckSource.
func (p *programs) addCheck(k *Check, suspend bool) {
	p.addSources(k, suspend)
	p.sslGet = p.sslGet || k.Kind == "SSL_GET"
	if k.Misc != nil {
		p.add("MISC_CHECK", &k.Misc.Command)
	}
	if k.HTTP == nil {
		return
	}
	for _, u := range k.HTTP.URLs {
		if u.Regex.Set && p.first("regex", u.Regex.V,
			fmt.Sprint(u.Options, u.NoMatch, u.MinOffset.V, u.MaxOffset.Set, u.MaxOffset.V, u.Codes)) {
			p.patterns = append(p.patterns, Pattern{u.Regex, u.Options, &URL{NoMatch: u.NoMatch,
				MinOffset: Value[int]{V: u.MinOffset.V}, Codes: u.Codes,
				MaxOffset: Value[int]{V: u.MaxOffset.V, Set: u.MaxOffset.Set}}})
		}
	}
}

// addService adds what a virtual_server that may not be kept runs, looks for and asks from.
func (p *programs) addService(v *VirtualServer, move shift) {
	n, m, o := len(p.list), len(p.patterns), len(p.sources)
	p.add("", v.QuorumUp, v.QuorumDown)
	for _, r := range v.RealServers {
		p.add("", r.NotifyUp, r.NotifyDown)
		for _, k := range r.Checks {
			p.addCheck(k, v.HASuspend)
		}
	}
	for i := range p.list[n:] {
		p.list[n+i].Pos = move.of(p.list[n+i].Pos)
	}
	for i := range p.patterns[m:] {
		p.patterns[m+i].Pos = move.of(p.patterns[m+i].Pos)
	}
	for i := range p.sources[o:] {
		p.sources[o+i].Pos = move.of(p.sources[o+i].Pos)
	}
}

// runs reports whether a virtual_server has anything for addService.
func (v *VirtualServer) runs() bool {
	var p programs
	p.addService(v, shift{})
	return len(p.list)+len(p.patterns)+len(p.sources) > 0 || p.sslGet
}
