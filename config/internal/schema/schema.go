package schema

import (
	_ "embed"
	"strings"
)

// keywordsTSV lists every keyword of keepalived 2.2.7 to 2.4.3. Its columns are block, keyword, args,
// default, range, meaning, tier, support in 2.2.7 and kind. A block in parentheses is the line syntax
// of a list block.
//
//go:embed keywords.tsv
var keywordsTSV string

// valuesTSV gives each keyword's value syntax, the source of its inherited value, and its feature. The
// feature "block" means that of the enclosing block. Keywords with equal columns share a row.
//
//go:embed values.tsv
var valuesTSV string

// Schema is the set of all keywords, by block. It is immutable.
type Schema struct {
	ByPath map[string]*Block
	Blocks []*Block
	Root   *Block
}

// expandBlockAlias returns the blocks that a name in the first column of values.tsv stands for.
func expandBlockAlias(block string) []string {
	const R = "virtual_server.real_server."
	switch block {
	case "CHECK":
		return []string{R + "TCP_CHECK", R + "HTTP_GET", R + "SSL_GET", R + "SMTP_CHECK",
			R + "SMTP_CHECK.host", R + "DNS_CHECK",
			R + "MISC_CHECK", R + "PING_CHECK", R + "UDP_CHECK", R + "FILE_CHECK", R + "BFD_CHECK"}
	case "HTTP":
		return []string{R + "HTTP_GET", R + "SSL_GET"}
	case "URL":
		return []string{R + "HTTP_GET.url", R + "SSL_GET.url"}
	case "TRACK_FILE":
		return []string{"track_file", "vrrp_track_file"}
	}
	return []string{block}
}

// Rule announces that the caller decodes a keyword. A rule for a keyword that keywords.tsv does not
// list adds that keyword as an extension of quorate.
type Rule struct {
	Block, Keyword string
	IsBlock        bool
	IfListed       bool // do not add the keyword
}

// New builds the schema from the embedded tables and the caller's rules.
func New(rules []Rule) *Schema {
	s := &Schema{ByPath: make(map[string]*Block, 64)}
	features := make(map[string]*Feature, len(Features))
	for _, f := range Features {
		features[f.Name] = f
	}
	s.addKeywords()
	s.addValues(features)
	s.addRules(rules, features["yes"])
	for _, kind := range ScriptChecks {
		s.copyBlock("virtual_server.real_server."+kind, "vrrp_script."+kind)
	}
	for _, b := range s.ByPath {
		for _, k := range b.Keywords {
			if !k.IsBlock() {
				continue
			}
			path := ChildPath(b.Path, k.Name)
			if k.Body = s.ByPath[path]; k.Body == nil { // the entries of a list are not keywords
				k.Body = &Block{Path: path}
			}
			k.Body.IsList = k.Kind == "listblock"
		}
	}
	s.Root = s.ByPath[""]
	return s
}

// ScriptChecks are the check blocks of a real_server that a vrrp_script can have too.
var ScriptChecks = []string{"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "DNS_CHECK", "UDP_CHECK", "PING_CHECK",
	"REDIS_CHECK"}

// copyBlock makes the keywords of a block and its sub-blocks valid under another path too. Blocks lists them once.
func (s *Schema) copyBlock(from, to string) {
	b := s.ByPath[from]
	if b == nil {
		return
	}
	c := &Block{Path: to, Order: b.Order, Keywords: make(map[string]*Keyword, len(b.Keywords))}
	for name, k := range b.Keywords {
		copied := *k
		copied.Block, c.Keywords[name] = to, &copied
		s.copyBlock(ChildPath(from, name), ChildPath(to, name))
	}
	s.ByPath[to] = c
}

func (s *Schema) addKeywords() {
	all := make([]Keyword, 0, strings.Count(keywordsTSV, "\n"))
	EachRow(func(f []string) {
		if len(f) < 9 || f[0] == "(cli)" || f[0] == "(parser)" {
			return
		}
		all = append(all, Keyword{Block: f[0], Name: f[1], Args: f[2], Default: f[3], Range: f[4], Meaning: f[5],
			Tier: int(f[6][0] - '0'), In227: f[7], Kind: f[8], Rule: NoRule})
		s.add(&all[len(all)-1])
	})
}

func (s *Schema) addValues(features map[string]*Feature) {
	rows(valuesTSV, func(f []string) {
		names := strings.Split(f[1], ",")
		for _, path := range expandBlockAlias(f[0]) {
			b := s.ByPath[path]
			for _, name := range names {
				k := b.Keywords[name]
				if k == nil {
					continue // not every check has every setting
				}
				k.Value, k.Inherits, k.Feature = f[2], f[3], features[f[4]]
				if f[4] == "@" && strings.HasSuffix(path, ".TCP_CHECK") {
					k.Feature = features["yes"]
				}
			}
		}
	})
}

func (s *Schema) addRules(rules []Rule, supported *Feature) {
	common := s.ByPath["virtual_server.real_server.TCP_CHECK"].Keywords // the settings of all checks
	for i, r := range rules {
		if b := s.ByPath[r.Block]; b != nil && b.Keywords[r.Keyword] != nil {
			b.Keywords[r.Keyword].Rule = i
			continue
		}
		if r.IfListed {
			continue
		}
		k := &Keyword{Block: r.Block, Name: r.Keyword, Tier: 1, Kind: "kw", Feature: supported, Rule: i}
		if r.IsBlock {
			k.Kind = "block"
		}
		if e, ok := extensions[r.Keyword]; ok {
			k.Value, k.Default = e[0], e[1]
		} else if like := common[r.Keyword]; like != nil {
			k.Value, k.Default, k.Inherits = like.Value, like.Default, like.Inherits
		}
		s.add(k)
	}
}

// EachRow calls f with the columns of each row of keywords.tsv, including the parser directives and
// command-line flags that a Schema omits. f must not keep the slice.
func EachRow(f func([]string)) { rows(keywordsTSV, f) }

// extensions gives the value syntax and default of keywords that keepalived does not have. It omits
// blocks and keywords with several values.
var extensions = map[string][2]string{
	"flows":             {"bool", "on"},
	"flows_wait":        {"secs/0 0 3600", "30"},
	"dead_interval":     {"secs/3 0 10 auto", "auto"},
	"takeover":          {"one quorum witness vrrp", "witness"},
	"without_quorum":    {"one hold release vrrp", "vrrp"},
	"peer":              {"ip", "none"},
	"fence":             {"one on off", "on"},
	"heal":              {"one on off", "on with automatic fast takeover"},
	"release_clients":   {"one on off", "on if the instance tracks a primary"},
	"drain_connections": {"int 0 86400", "0"},
	"path_checks":       {"bool", "on"},
	"sign_adverts":      {"bool", "off"},
	"mail":              {"one each once", "once"},
	"shared_checks":     {"int 2 100", "off"},
	"preempt_below":     {"int 2 254", "off"},
	"panic_threshold":   {"int 1 100", "off"},
	"slow_start":        {"secs/6 1 3600", "off"},
	"flap_damping":      {"secs/6 1 3600", "off"},
	"owner_only":        {"flag", "off"},
	"lb_kind":           {"method", "that of the virtual_server"},
	"backup":            {"flag", "off"},
	"proxy_protocol":    {"one v1 v2", "none"},
	"password":          {"secret", "none"},
	"primary":           {"flag", "off"},
	"keep_if_silent":    {"flag", "off"},

	"lvs_expire_nodest_conn": {"one auto on off", "auto"},
	"notify_script_timeout":  {"secs/0 0 86400", "0 (no limit)"},
	"notify_in_order":        {"flag", "off"},

	"local_as":         {"int 1 4294967294", "none"},
	"router_id":        {"ip", "derived from the host's address"},
	"kernel_table":     {"int 1 2147483647", "none"},
	"announce":         {"words", "none"},
	"active_active":    {"ips", "none"},
	"last_resort":      {"bool", "on"},
	"med":              {"int 2 9999", "100"},
	"community":        {"communities", "none"},
	"next_hop":         {"ips", "the director's address"},
	"as_prepend":       {"one off demoted owner", "demoted"},
	"hold_time":        {"secs/0 3 3600", "9"},
	"graceful_restart": {"secs/0 0 3600", "10"},
	"drain_wait":       {"secs/0 3 3600", "10"},
	"remote_as":        {"int 1 4294967294", "none"},
	"port":             {"int 1 65535", "179"},
	"source_ip":        {"ip", "chosen by the kernel"},
	"multihop":         {"int 2 255", "off"},
	"ttl_security":     {"bool", "off"},
	"bfd":              {"bool", "off"},
	"bfd_interval":     {"secs/3 0.01 10", "0.1"},
	"bfd_multiplier":   {"int 2 50", "3"},
}

// rows calls f with the columns of each row after the header.
func rows(table string, f func([]string)) {
	var fields []string
	first := true
	for row := range strings.SplitSeq(strings.TrimSpace(table), "\n") {
		if first {
			first = false
			continue
		}
		fields = fields[:0]
		for col := range strings.SplitSeq(row, "\t") {
			fields = append(fields, col)
		}
		f(fields)
	}
}

func (s *Schema) add(k *Keyword) {
	p := s.ByPath[k.Block]
	if p == nil {
		p = &Block{Path: k.Block, Keywords: map[string]*Keyword{}}
		s.ByPath[k.Block] = p
		s.Blocks = append(s.Blocks, p)
	}
	if _, ok := p.Keywords[k.Name]; !ok {
		p.Order = append(p.Order, k.Name)
	}
	p.Keywords[k.Name] = k
}

func (s *Schema) Lookup(block, kw string) *Keyword { return s.ByPath[block].Lookup(kw) }

// Option returns an option word of a list line, such as "dev" of "(address line)".
func (s *Schema) Option(block, kw string) *Keyword {
	if p := s.ByPath[block]; p != nil {
		if k := p.Keywords[kw]; k != nil && k.Kind == "opt" {
			return k
		}
	}
	return nil
}
