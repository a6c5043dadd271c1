package config

import (
	"cmp"
	"net/netip"
	"strings"
)

// pass goes on behind a service that begins with the next line of a file.
func (r *reader) pass(f *frame) bool {
	b := r.out
	if len(b.stack) > 1 || b.lacksBrace() || !beginsService(f.data) {
		return false
	}
	n := plainBlock(f.data)
	if n == 0 || !r.uses.scan(f.data[:n]) {
		return false
	}
	b.settle()
	r.passed = true
	f.lineno += int32(strings.Count(f.data[:n], "\n"))
	f.data = f.data[n:]
	return true
}

func beginsService(text string) bool {
	return strings.HasPrefix(text, serviceKeyword) && len(text) > len(serviceKeyword) &&
		isBlank(text[len(serviceKeyword)])
}

// plainBlock is how long the block is with which text begins, to the end of its last line. It is 0
// if a comment, a quotation, a variable, a condition or an include may mean more than it seems, or
// if anything follows the last brace.
func plainBlock(text string) int {
	end, depth := 0, 0
	for {
		n := strings.IndexByte(text[end:], '}')
		if n < 0 {
			return 0
		}
		depth += strings.Count(text[end:end+n], "{") - 1
		if end += n + 1; depth <= 0 {
			break
		}
	}
	rest, _, more := strings.Cut(text[end:], "\n")
	if depth < 0 || strings.Trim(rest, blanks) != "" {
		return 0
	}
	if end += len(rest); more {
		end++
	}
	for _, c := range []byte("\"$@~\\#!") {
		if strings.IndexByte(text[:end], c) >= 0 {
			return 0
		}
	}
	if strings.Contains(text[:end], "include") {
		return 0
	}
	return end
}

// scan records the facts of a plain virtual_server block without parsing it. It returns false, and
// records nothing, if the block needs the parser: a fwmark or group service, mixed address
// families, or unusual braces.
func (f *serviceFacts) scan(block string) bool {
	type server struct {
		addr   netip.Addr
		method string
	}
	var (
		vip      netip.Addr
		method   string
		servers  = make([]server, 0, 32)
		depth    int
		inServer bool // the last statement at depth 1 was a real_server
		before   byte // the delimiter before the statement
	)
	for block != "" {
		end := 0
		for end < len(block) && block[end] != '\n' && block[end] != '{' && block[end] != '}' {
			end++
		}
		keyword, rest := cutWord(block[:end])
		if keyword != "" && before == '}' {
			return false
		}
		if keyword != "" && depth == 1 {
			inServer = keyword == "real_server"
		}
		switch keyword {
		case serviceKeyword, "real_server", "sorry_server":
			word, _ := cutWord(rest)
			addr, err := netip.ParseAddr(word)
			if depth == 0 {
				vip = addr
			}
			if err != nil || addr.Is4In6() || addr.Zone() != "" || addr.Is4() != vip.Is4() {
				return false
			}
			if depth == 1 && inServer {
				servers = append(servers, server{addr: addr})
			}
		case "lb_kind", "lvs_method":
			if word, _ := cutWord(rest); depth == 1 {
				method = word
			} else if depth == 2 && inServer {
				servers[len(servers)-1].method = word
			}
		}
		if end == len(block) {
			break
		}
		switch before, block = block[end], block[end+1:]; before {
		case '{':
			depth++
		case '}':
			depth--
		}
	}
	f.addrs = append(f.addrs, vip)
	for _, s := range servers {
		f.addSample(s.addr)
		if cmp.Or(s.method, method, "NAT") == "NAT" {
			f.nat = append(f.nat, s.addr)
		}
	}
	return true
}

func cutWord(text string) (word, rest string) {
	start := 0
	for start < len(text) && isBlank(text[start]) {
		start++
	}
	end := start
	for end < len(text) && !isBlank(text[end]) {
		end++
	}
	return text[start:end], text[end:]
}
