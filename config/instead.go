package config

import (
	"slices"
	"strconv"
	"strings"
)

// keepalived reports some lines and still uses a part of them. This file says which part, for
// import. TestImportAgreesWithKeepalived compares it with keepalived 2.2.7.

// usedInstead returns what keepalived uses in place of a line that it reports, or "" if it ignores
// the line. column is that of the finding in the line.
func usedInstead(t *tree, d Diagnostic, column int) string {
	words := line{text: t.text, pos: Pos{Column: 1}}.words(nil)
	at := slices.IndexFunc(words, func(w word) bool { return int(w.pos.Column) == column })
	switch {
	case t.path == "vrrp_instance" && t.kw == "priority":
		return "priority 100"
	case t.path == "vrrp_instance" && t.kw == "state":
		return "state BACKUP"
	case t.kw == "advert_int" && len(words) > 1 && d.Code == "bad-value" &&
		strings.HasPrefix(misreadSeconds(words[1].text), "0.00"):
		return "advert_int 1"
	case d.Code == "bad-value" && isField("vrrp_skip_check_adv_addr require_reply", t.kw):
		return t.kw
	case isField("lb_kind lvs_method", t.kw) && at > 1:
		words = words[:2]
	case at < 0:
		return ""
	case t.kw == "status_code":
		words = usedOfStatusCodes(words, at)
	case t.list && at > 0 && (strings.HasSuffix(t.path, ".unicast_peer") || strings.Contains(t.path, ".track_")):
		words = usedOfEntry(t, words, at, d)
	case t.list && strings.HasSuffix(t.path, "_routes") && at == 0:
		words = usedOfAddress(words, at, d)
	case t.list && strings.Contains(t.path, "ipaddress"):
		words = usedOfAddress(words, at, d)
	case d.Code == "bad-value" && at > 0:
		words = usedOfNumber(t, words, at)
	default:
		return ""
	}
	parts := make([]string, len(words))
	for i, w := range words {
		parts[i] = written(w)
	}
	if with := strings.Join(parts, " "); with != t.text {
		return with
	}
	return ""
}

// usedOfAddress returns the words that keepalived uses of an address line whose word at is wrong.
func usedOfAddress(words []word, at int, d Diagnostic) []word {
	if d.Code == "unknown-option" && at > 0 {
		return slices.Delete(words, at, at+1)
	}
	addr, length, _ := strings.Cut(words[0].text, "/")
	if !isAddr(addr) || d.Code == "mixed-families" || d.Code == "missing-value" {
		return nil
	}
	if at == 0 {
		if words[0].text = addr; d.Code == "bad-value" && !strings.HasPrefix(length, "-") {
			words[0].text += "/" + leadingNumber(length)
		}
		return words
	}
	switch option := words[at-1].text; {
	case option == "preferred_lft" && d.Code == "bad-value":
		words[at].text = leadingNumber(words[at].text)
		return words
	case option == "scope", option == "peer", option == "preferred_lft",
		option == "label" && len(words[at].text) <= 15:
		return slices.Delete(words, at-1, at+1)
	}
	return nil
}

// usedOfEntry returns the words that keepalived uses of a unicast peer, or of a tracked interface or
// script, whose word at is wrong. It keeps the entry and ignores the option.
func usedOfEntry(t *tree, words []word, at int, d Diagnostic) []word {
	switch before := words[at-1].text; {
	case before == "weight" && d.Code == "bad-value":
		return usedOfNumber(t, words, at)
	case isField("weight min_ttl max_ttl", before):
		return slices.Delete(words, at-1, at+1)
	case at > 1 || strings.HasSuffix(t.path, ".unicast_peer"):
		return slices.Delete(words, at, at+1)
	}
	return nil
}

// usedOfStatusCodes returns a status_code line whose word at is wrong. keepalived keeps the others.
func usedOfStatusCodes(words []word, at int) []word {
	if words = slices.Delete(words, at, at+1); len(words) < 2 {
		return nil
	}
	return words
}

// usedOfNumber returns the words of a statement whose word at should be a number. keepalived uses the
// number that the word starts with, or 0, except where needsExactNumber says otherwise.
func usedOfNumber(t *tree, words []word, at int) []word {
	switch k := theSchema().lookup(t.path, t.kw); {
	case t.list:
		if words[at-1].text != "weight" && t.path != "virtual_server_group" {
			return nil
		}
	case isField("virtual_server real_server sorry_server smtp_server", t.kw):
		if at != 2 || words[1].text == "group" {
			return nil
		}
	case strings.HasSuffix(t.kw, "garp_extra_if"):
	case k == nil || at != 1 || needsExactNumber(t.path, t.kw):
		return nil
	default:
		name, places, _ := strings.Cut(newSpec(k.value).name, "/")
		if !isField("secs int weight port", name) {
			return nil
		}
		if name == "secs" && places == "6" {
			words[at].text = misreadSeconds(words[at].text)
			return words
		}
	}
	words[at].text = leadingNumber(words[at].text)
	return words
}

// needsExactNumber reports whether keepalived ignores a keyword whose number is followed by other
// characters.
func needsExactNumber(path, kw string) bool {
	if kw == "retry" {
		return path == "virtual_server" || path == "virtual_server.real_server"
	}
	return path == "bfd_instance" || strings.HasSuffix(kw, "_rcv_bufs") || isField("virtual_router_id unicast_ttl kernel_rx_buf_size "+
		"persistence_timeout persistence_granularity nftables_priority nftables_ipvs_priority "+
		"nftables_ipvs_start_fwmark random_seed vrrp_rx_bufs_multiplier vrrp_startup_delay "+
		"min_reply_length max_reply_length", kw)
}

// leadingNumber returns the number that s starts with, or 0.
func leadingNumber(s string) string {
	s = strings.TrimPrefix(strings.TrimLeft(s, blanks), "+")
	n := s[:len(s)-len(strings.TrimLeft(strings.TrimPrefix(s, "-"), "0123456789"))]
	if n == "" || n == "-" {
		return "0"
	}
	return n
}

// misreadSeconds returns the time that keepalived makes of a malformed number of seconds. It removes
// the decimal point, pads the text to six places, and takes the number that the result starts with
// as microseconds. So "7;" is 7 microseconds.
func misreadSeconds(s string) string {
	const places = 6
	whole, fraction, _ := strings.Cut(s, ".")
	fraction += "0000000"
	n, err := strconv.ParseUint(leadingNumber(whole+fraction[:places]), 10, 53)
	if err != nil {
		return s
	}
	if fraction[places] >= '5' {
		n++
	}
	return strconv.FormatFloat(float64(n)/1e6, 'f', -1, 64)
}

// replace returns the statement that stands in for t, which is commented out. It takes over t's block.
func (t *tree) replace(text string) *tree {
	with := *t
	with.text, with.same, with.key, with.unused, with.rewritten = text, text, t.kw, "", true
	if t.list || t.block {
		with.key = text
	}
	if t.block {
		t.text += " {"
		t.block, t.children, t.open = false, nil, 0
	}
	return &with
}

// putIn inserts each replacement after the statement that it stands in for.
func putIn(list []*tree, instead map[*tree]*tree) []*tree {
	out := make([]*tree, 0, len(list))
	for _, t := range list {
		if out = append(out, t); instead[t] != nil {
			t = instead[t]
			out = append(out, t)
		}
		t.children = putIn(t.children, instead)
	}
	return out
}
