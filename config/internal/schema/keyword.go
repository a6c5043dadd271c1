package schema

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"quorate/config/internal/lex"
)

// Keyword describes a keyword in one block.
type Keyword struct {
	Block, Name string

	// Columns of keywords.tsv. The extensions of quorate have only a default, a tier and a kind.
	Args, Default, Range, Meaning string
	Tier                          int    // 1 and 2 change a director's behavior; 3 is rare or cosmetic
	In227                         string // support in keepalived 2.2.7: yes, no or deprecated
	Kind                          string // kw, kwq, block, listblock, root, opt, item ...

	// Columns of values.tsv.
	Value    string // see ParseSpec
	Inherits string
	Feature  *Feature

	Rule int    // index in the rules passed to New, or NoRule
	Body *Block // set if the keyword opens a block
}

// NoRule is the Rule of a keyword that is only validated.
const NoRule = -1

// HasOwnQuoting reports whether the keyword's value is the rest of the line, with quoting rules of
// its own, as for commands and regular expressions. k may be nil.
func (k *Keyword) HasOwnQuoting() bool { return k != nil && k.Kind == "kwq" }

// KnownTo227 reports whether keepalived 2.2.7 has the keyword.
func (k *Keyword) KnownTo227() bool { return k.In227 == "yes" || k.In227 == "deprecated" }

// IsStatement reports whether k can start a statement. Other keywords are options within a line.
func (k *Keyword) IsStatement() bool {
	switch k.Kind {
	case "kw", "kwq", "block", "listblock", "root":
		return true
	}
	return false
}

func (k *Keyword) IsBlock() bool { return k.Kind == "block" || k.Kind == "listblock" }

// IsMainBlock reports whether k opens a common top-level block. Inside another block, such a keyword
// indicates a missing brace.
func (k *Keyword) IsMainBlock() bool { return k.Block == "" && k.Tier == 1 && k.IsBlock() }

// Block lists the keywords that are valid in a block, or in the entries of a list block.
type Block struct {
	Path     string
	Keywords map[string]*Keyword
	Order    []string // names, in table order
	IsList   bool     // each line is an entry, without a keyword
}

// Lookup returns the statement keyword kw, or nil. p may be nil.
func (p *Block) Lookup(kw string) *Keyword {
	if p == nil {
		return nil
	}
	if k := p.Keywords[kw]; k != nil && k.IsStatement() {
		return k
	}
	return nil
}

const UnknownPath = "?" // path of a block that is not in the schema

// ChildPath returns the path of the block that kw opens inside parent.
func ChildPath(parent, kw string) string {
	if parent == "" {
		return kw
	}
	return parent + "." + kw
}

// Where names a block for a message, such as "in a global_defs block".
func Where(block string) string {
	if block == "" {
		return "at the top level"
	}
	return "in a " + block + " block"
}

// IsPublic reports whether word is a keyword of keepalived whose value is never a secret.
func IsPublic(word string) bool { return publicKeywords()[word] }

var publicKeywords = sync.OnceValue(func() map[string]bool {
	words := make(map[string]bool, 1024)
	EachRow(func(f []string) {
		if name := f[1]; !strings.HasPrefix(name, "$") {
			words[name] = !lex.HasField("auth_pass smtp_auth password key", name)
		}
	})
	return words
})

// WebhookKinds are the supported message formats.
var WebhookKinds = []string{"alertmanager", "dingtalk", "feishu", "json", "pagerduty", "slack", "teams",
	"wecom"}

// UncheckedNames are the keywords whose interface name keepalived accepts without looking it up.
const UncheckedNames = "bind_if vmac_prefix vmac_addr_prefix use_vmac use_ipvlan lvs_sync_daemon lvs_sync_daemon_interface"

// Spec is the value syntax of a keyword: a type name and its parameters. In values.tsv, a name that
// ends in ? makes the value optional.
type Spec struct {
	Name     string
	Params   []string
	Optional bool
}

func ParseSpec(cell string) Spec {
	f := strings.Fields(cell)
	if len(f) == 0 {
		return Spec{}
	}
	s := Spec{Name: f[0], Params: f[1:]}
	s.Name, s.Optional = strings.CutSuffix(s.Name, "?")
	return s
}

func (v Spec) Param(i int) string {
	if i < len(v.Params) {
		return v.Params[i]
	}
	return ""
}

func (v Spec) Bounds() (lo, hi int64) {
	lo, _ = strconv.ParseInt(v.Param(0), 10, 64)
	hi, _ = strconv.ParseInt(v.Param(1), 10, 64)
	return lo, hi
}

// TimeBounds reads the parameters of secs/N as seconds, of ms/N as milliseconds.
func (v Spec) TimeBounds() (places int, lo, hi time.Duration) {
	_, p, _ := strings.Cut(v.Name, "/")
	places, _ = strconv.Atoi(p)
	lo, _ = lex.ParseSeconds(v.Param(0), 9, 0, lex.MaxDuration)
	hi, _ = lex.ParseSeconds(v.Param(1), 9, 0, lex.MaxDuration)
	return places, lo, hi
}

// Noun names the expected value for a message.
func (v Spec) Noun() string {
	switch name, _, _ := strings.Cut(v.Name, "/"); name {
	case "int", "ints", "bufs":
		return "number"
	case "secs":
		return "time in seconds"
	case "ifname", "word", "text":
		return "name"
	case "path":
		return "path"
	}
	return "value"
}
