package scenario

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// word is what stands between blanks: KEY, KEY=VALUE, KEY<=VALUE or KEY>=VALUE.
type word struct{ key, op, value string }

func (w word) String() string { return w.key + w.op + w.value }

// words cuts a directive into verb and arguments. Round and curly brackets hold blanks
// together; " #" starts a comment.
func words(line string) (verb string, args []word, err error) {
	if i := strings.Index(line, " #"); i >= 0 {
		line = line[:i]
	}
	var all []string
	depth, start := 0, -1
	for i, r := range line {
		switch r {
		case '(', '{':
			depth++
		case ')', '}':
			depth--
		}
		if depth < 0 {
			return "", nil, fmt.Errorf("closing bracket without an opening one in %q", line)
		}
		blank := r == ' ' || r == '\t'
		switch {
		case start < 0 && !blank:
			start = i
		case start >= 0 && blank && depth == 0:
			all = append(all, line[start:i])
			start = -1
		}
	}
	if depth != 0 {
		return "", nil, fmt.Errorf("bracket not closed in %q", line)
	}
	if start >= 0 {
		all = append(all, line[start:])
	}
	if len(all) == 0 {
		return "", nil, errors.New("empty directive")
	}
	for _, text := range all[1:] {
		args = append(args, newWord(text))
	}
	return all[0], args, nil
}

func newWord(text string) word {
	i := strings.IndexByte(text, '=')
	if i < 0 {
		return word{key: text}
	}
	w := word{key: text[:i], op: "=", value: text[i+1:]}
	if n := len(w.key); n > 0 && (w.key[n-1] == '<' || w.key[n-1] == '>') {
		w.op = w.key[n-1:] + "="
		w.key = w.key[:n-1]
	}
	return w
}

// resolve puts the names of directors where a directive says @VIP: whoever owns it at this moment.
func resolve(line string, held func(netip.Addr) []string) (string, error) {
	var b strings.Builder
	for i := 0; i < len(line); i++ {
		if line[i] != '@' || i > 0 && !strings.ContainsRune(" {>", rune(line[i-1])) {
			b.WriteByte(line[i])
			continue
		}
		end := i + 1
		for end < len(line) && !strings.ContainsRune(" }>", rune(line[end])) {
			end++
		}
		vip, err := ParseAddr(line[i+1 : end])
		if err != nil {
			return "", err
		}
		names := held(vip)
		switch {
		case len(names) == 0:
			return "", Cannot("cannot tell which director is meant, because %v has no owner", vip)
		case len(names) > 1:
			return "", Cannot("cannot tell which director is meant, because %[2]v has "+
				"several owners (%[1]s)", Owners(names), vip)
		}
		b.WriteString(names[0])
		i = end - 1
	}
	return b.String(), nil
}

// Owners is who owns a VIP, in words.
func Owners(names []string) string {
	if len(names) == 0 {
		return "nobody"
	}
	return strings.Join(names, " and ")
}

// slip reports whether a slip of the pen turns one word into the other: one letter wrong, missing,
// too many, or two that changed places.
func slip(a, b string) bool {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	a, b = a[n:], b[n:]
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 ||
		len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}

// indexWord finds a word that does not go on to either side.
func indexWord(s, word string) int {
	part := func(i int) bool {
		return i >= 0 && i < len(s) && (s[i] >= '0' && s[i] <= '9' || s[i] >= 'a' && s[i] <= 'z' ||
			s[i] >= 'A' && s[i] <= 'Z' || s[i] == '.')
	}
	if word == "" {
		return -1
	}
	for from := 0; ; {
		i := strings.Index(s[from:], word)
		if i < 0 {
			return -1
		}
		if i += from; !part(i-1) && !part(i+len(word)) {
			return i
		}
		from = i + 1
	}
}

// NoHost says that a directive names a host that the world does not have.
func NoHost(name string, hosts []string) error {
	return fmt.Errorf("no host %q: expected one of %s", name, strings.Join(hosts, " "))
}
