package importer

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// keepalived reports some lines and still uses a part of them. This file determines that part.
// TestImportAgreesWithKeepalived compares it with keepalived 2.2.7.

// usedPart returns what keepalived uses instead of a line that it reports, or "" if it ignores the
// line. k is the line's keyword, or nil. column is that of the diagnostic.
func usedPart(t *node, k *schema.Keyword, d diag.Diagnostic, column int) string {
	words := syntax.Line{Text: t.text, Pos: diag.Pos{Column: 1}}.Words(nil)
	at := slices.IndexFunc(words, func(w syntax.Word) bool { return int(w.Pos.Column) == column })
	switch {
	case d.Instead != "":
		return d.Instead
	case d.Code == diag.CodeUnmatchedQuote && k.HasOwnQuoting():
		if before, found := lex.CutLastQuote(t.text); found {
			return before
		}
		return ""
	case d.Code == diag.CodeUnmatchedQuote:
		words = words[:len(words)-1]
	case t.path == "vrrp_instance" && t.kw == "priority":
		return "priority 100"
	case t.path == "vrrp_instance" && t.kw == "state":
		return "state BACKUP"
	case t.kw == "advert_int" && len(words) > 1 && d.Code == "bad-value" &&
		strings.HasPrefix(misreadSeconds(words[1].Text), "0.00"):
		return "advert_int 1"
	case t.kw == "regex_max_offset", t.kw == "garp_master_refresh" && d.Code == "out-of-range":
		return t.kw + " 0"
	case t.kw == "use_vmac" && (at < 1 || !strings.Contains(words[at].Text, ":")):
		words = usedOfVMAC(words)
	case t.kw == "lvs_timeouts":
		words = usedOfTimeouts(words)
	case d.Code == "bad-value" && lex.HasField("vrrp_skip_check_adv_addr vrrp_strict require_reply", t.kw):
		return t.kw
	case lex.HasField("lb_kind lvs_method weight", t.kw) && at > 1:
		words = words[:2]
	case at < 0:
		return ""
	case at > 0 && lex.HasField(schema.UncheckedNames, t.kw) && !words[at].Quoted && lex.IsInterfaceName(words[at].Text):
		words[at].Quoted = true // the semicolon is part of the name
	case at > 0 && lex.HasField("use_vmac use_ipvlan", t.kw):
		words = slices.Delete(words, at, at+1)
	case t.list && lex.HasField("vrrp_sync_group.group garp_group.interfaces", t.path): // each word is an entry
		words = slices.Delete(words, at, at+1)
	case t.kw == "status_code": // keepalived keeps the other codes
		if words = slices.Delete(words, at, at+1); len(words) < 2 {
			return ""
		}
	case t.list && at > 0 && (strings.HasSuffix(t.path, ".unicast_peer") || strings.Contains(t.path, ".track_")):
		words = usedOfEntry(t, k, words, at, d)
	case t.list && strings.HasSuffix(t.path, "_routes") && at == 0:
		words = usedOfAddress(words, at, d)
	case t.list && strings.Contains(t.path, "ipaddress"):
		words = usedOfAddress(words, at, d)
	case d.Code == "bad-value" && at > 0:
		words = usedOfNumber(t, k, words, at)
	default:
		return ""
	}
	parts := make([]string, len(words))
	for i, w := range words {
		parts[i] = syntax.QuoteValue(t.kw, w)
	}
	if with := strings.Join(parts, " "); with != t.text {
		return with
	}
	return ""
}

// usedOfVMAC returns the words that keepalived uses of a use_vmac line: of the first two values, the
// first valid name and what looks like a MAC address.
func usedOfVMAC(words []syntax.Word) []syntax.Word {
	used, named := []syntax.Word{words[0]}, false
	for _, w := range words[1:min(3, len(words))] {
		if strings.Contains(w.Text, ":") {
			used = append(used, w)
		} else if !named && lex.IsInterfaceName(w.Text) {
			w.Quoted, named = true, true
			used = append(used, w)
		}
	}
	return used
}

// usedOfTimeouts returns the valid options of an lvs_timeouts line. keepalived skips the others.
func usedOfTimeouts(words []syntax.Word) []syntax.Word {
	used := []syntax.Word{words[0]}
	for i := 1; i+1 < len(words); i++ {
		if !lex.HasField("tcp tcpfin udp", words[i].Text) {
			continue
		}
		if _, err := lex.ParseInt(words[i+1].Text, 0, 2678400); err == nil {
			used = append(used, words[i], words[i+1])
		}
		i++
	}
	if len(used) == 1 {
		return nil
	}
	return used
}

// usedOfAddress returns the words that keepalived uses of an address line whose word at is wrong.
func usedOfAddress(words []syntax.Word, at int, d diag.Diagnostic) []syntax.Word {
	if d.Code == "unknown-option" && at > 0 {
		return slices.Delete(words, at, at+1)
	}
	addr, length, _ := strings.Cut(words[0].Text, "/")
	if !lex.IsAddr(addr) || d.Code == "mixed-families" || d.Code == "missing-value" {
		return nil
	}
	if at == 0 {
		if words[0].Text = addr; d.Code == "bad-value" && !strings.HasPrefix(length, "-") {
			words[0].Text += "/" + leadingNumber(length)
		}
		return words
	}
	switch option := words[at-1].Text; {
	case option == "preferred_lft" && d.Code == "bad-value":
		words[at].Text = leadingNumber(words[at].Text)
		return words
	case option == "scope", option == "peer", option == "preferred_lft",
		option == "label" && len(words[at].Text) <= 15:
		return slices.Delete(words, at-1, at+1)
	}
	return nil
}

// usedOfEntry returns the words that keepalived uses of a unicast peer, or of a tracked interface or
// script, whose word at is wrong. It keeps the entry and ignores the option.
func usedOfEntry(t *node, k *schema.Keyword, words []syntax.Word, at int, d diag.Diagnostic) []syntax.Word {
	switch before := words[at-1].Text; {
	case before == "weight" && d.Code == "bad-value":
		return usedOfNumber(t, k, words, at)
	case lex.HasField("weight min_ttl max_ttl", before):
		return slices.Delete(words, at-1, at+1)
	case at > 1 || strings.HasSuffix(t.path, ".unicast_peer"):
		return slices.Delete(words, at, at+1)
	}
	return nil
}

// usedOfNumber returns the words of a statement whose word at should be a number. keepalived uses the
// number that the word starts with, or 0, except where needsExactNumber says otherwise.
func usedOfNumber(t *node, k *schema.Keyword, words []syntax.Word, at int) []syntax.Word {
	switch {
	case t.list:
		if words[at-1].Text != "weight" && t.path != "virtual_server_group" {
			return nil
		}
	case lex.HasField("virtual_server real_server sorry_server smtp_server", t.kw):
		if at != 2 || words[1].Text == "group" {
			return nil
		}
	case strings.HasSuffix(t.kw, "garp_extra_if"):
	case k == nil || at != 1 || needsExactNumber(t.path, t.kw):
		return nil
	default:
		name, places, _ := strings.Cut(schema.ParseSpec(k.Value).Name, "/")
		if !lex.HasField("secs int weight port", name) {
			return nil
		}
		if name == "secs" && places == "6" {
			words[at].Text = misreadSeconds(words[at].Text)
			return words
		}
	}
	words[at].Text = leadingNumber(words[at].Text)
	return words
}

// needsExactNumber reports whether keepalived ignores a keyword whose number is followed by other
// characters.
func needsExactNumber(path, kw string) bool {
	if kw == "retry" {
		return path == "virtual_server" || path == "virtual_server.real_server"
	}
	return path == "bfd_instance" || strings.HasSuffix(kw, "_rcv_bufs") || lex.HasField("virtual_router_id unicast_ttl kernel_rx_buf_size "+
		"persistence_timeout persistence_granularity nftables_priority nftables_ipvs_priority "+
		"nftables_ipvs_start_fwmark random_seed vrrp_rx_bufs_multiplier vrrp_startup_delay "+
		"min_reply_length max_reply_length regex_min_offset regex_stack", kw)
}

// leadingNumber returns the number that s starts with, or 0.
func leadingNumber(s string) string {
	s = strings.TrimPrefix(strings.TrimLeft(s, lex.Blanks), "+")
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

// correctTime handles the one case in which import does not write what keepalived uses: a time such as
// "6;" or "6s", which keepalived takes for microseconds. used is the result of usedPart. It returns
// the line to write, which is "" if the intended time is unclear, and the reason. The reason is "" for
// every other case.
func correctTime(t *node, k *schema.Keyword, used string) (with, why string) {
	words := syntax.Line{Text: t.text}.Words(nil)
	// advert_int has to match the directors that still run keepalived.
	if k == nil || t.list || len(words) < 2 || schema.ParseSpec(k.Value).Name != "secs/6" || t.kw == "advert_int" {
		return used, ""
	}
	misread, meant := misreadSeconds(words[1].Text), intendedSeconds(words[1].Text)
	_, fraction, _ := strings.Cut(words[1].Text, ".")
	if used == "" || misread == "0" || misread == meant || len(fraction) > 6 && lex.AllDigits(fraction[:6]) {
		return used, ""
	}
	why = fmt.Sprintf("keepalived reads this as \"%s %s\" (microseconds, not seconds); ", t.kw, misread)
	if meant == "" {
		return "", why + "import removed the setting, so the default applies"
	}
	with = t.kw + " " + meant
	return with, why + fmt.Sprintf("import wrote %q", with)
}

// intendedSeconds returns the seconds in a time that has a unit or trailing punctuation, or "".
func intendedSeconds(s string) string {
	s = strings.TrimRightFunc(s, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	for _, unit := range []string{"seconds", "second", "secs", "sec"} {
		s = strings.TrimSuffix(strings.ToLower(s), unit)
	}
	d, err := time.ParseDuration(s)
	if err != nil {
		d, err = time.ParseDuration(s + "s")
	}
	if err != nil || d < time.Microsecond {
		return ""
	}
	return lex.FormatSeconds(d.Round(time.Microsecond))
}

// replace returns the statement that stands in for t, which is commented out. It takes over t's block.
func (t *node) replace(text string) *node {
	with := *t
	with.text, with.canonical, with.key, with.ignored, with.rewritten = text, text, t.kw, "", true
	with.corrected, with.replaced = false, false
	if t.list || t.block {
		with.key = text
	}
	if t.block {
		t.text += " {"
		t.block, t.children, t.open = false, nil, 0
	}
	return &with
}

// insertReplacements inserts each replacement after the statement that it stands in for.
func insertReplacements(list []*node, instead map[*node]*node) []*node {
	out := make([]*node, 0, len(list))
	for _, t := range list {
		if out = append(out, t); instead[t] != nil {
			t = instead[t]
			out = append(out, t)
		}
		t.children = insertReplacements(t.children, instead)
	}
	return out
}

// usesNote separates the reason why a line was replaced from its replacement.
const usesNote = "; keepalived uses "

// joinReplacements removes the replacements that were rejected in a later round, so that a line with
// several faults gets one comment, which has the original text and the final result.
func joinReplacements(list []*node) []*node {
	out := list[:0]
	for _, t := range list {
		t.children = joinReplacements(t.children)
		if len(out) == 0 || !t.rewritten || t.ignored == "" || t.block || t.corrected || !out[len(out)-1].replaced {
			out = append(out, t)
			continue
		}
		first := out[len(out)-1]
		if t.replaced {
			why, _, _ := strings.Cut(first.ignored, usesNote)
			_, with, _ := strings.Cut(t.ignored, usesNote)
			first.ignored = why + usesNote + with
		} else {
			first.ignored, first.replaced, first.hint = t.ignored, false, t.hint
		}
	}
	return out
}
