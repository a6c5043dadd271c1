package schema

import (
	"strconv"
	"strings"
	"time"

	"quorate/config/internal/lex"
)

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
	switch strings.SplitN(v.Name, "/", 2)[0] {
	case "int", "ints", "weight", "extraif", "codes", "bufs":
		return "number"
	case "secs":
		return "time in seconds"
	case "ms":
		return "time in milliseconds"
	case "ip", "mcast", "mcast4", "mcast6":
		return "IP address"
	case "ifname", "word", "domain", "text":
		return "name"
	case "path", "fifo", "initfile":
		return "path"
	case "user":
		return "user"
	case "host":
		return "host"
	case "secret", "hmackey":
		return "secret"
	}
	return "value"
}
