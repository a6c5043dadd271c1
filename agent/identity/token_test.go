package identity

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/cluster"
)

func testToken(t testing.TB) Token {
	t.Helper()
	tok, err := NewToken([]cluster.Member{{Address: "10.0.0.1:8470", Key: cluster.Key{1}},
		{Address: "d2.example:8470", Key: cluster.Key{2}},
		{Address: "[fd00::3]:8470", Key: cluster.Key{3}}})
	if err != nil {
		t.Fatal(err)
	}
	return tok
}

func TestTokenText(t *testing.T) {
	tok := testToken(t)
	text := tok.String()
	if strings.ContainsAny(text, " \n\t'\"$") {
		t.Errorf("token %q needs quoting in a shell", text)
	}
	got, err := ParseToken(" " + text + "\n")
	if err != nil {
		t.Fatal(err)
	}
	if got.Secret != tok.Secret || !slices.Equal(got.Members, tok.Members) {
		t.Errorf("got %+v, want %+v", got, tok)
	}
	if strings.Contains(tok.Hash(), text) || len(tok.Hash()) != 64 {
		t.Errorf("hash %q", tok.Hash())
	}
}

// Whatever a copy-and-paste accident does to a token is recognised before anything is sent.
func TestTokenDamaged(t *testing.T) {
	text := testToken(t).String()
	for _, tc := range []struct{ name, text, want string }{
		{"empty", "  ", "empty"},
		{"foreign", "abcdef.0123456789abcdef", `does not begin with "quorate1."`},
		{"cut at the end", text[:len(text)-8], "truncated"},
		{"cut to the prefix", "quorate1.", "truncated"},
		{"one letter", strings.Replace(text, text[20:21], string(text[20]^1), 1), "mistyped"},
		{"blank inside", text[:30] + " " + text[31:], "not base64url"},
		{"too long", "quorate1." + strings.Repeat("A", maxToken), "too long"},
	} {
		_, err := ParseToken(tc.text)
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add("quorate1.")
	f.Add("quorate1.AAAA")
	f.Add("quorate1.eyJhIjpbIjEwLjAuMC4xOjg0NzAiXX0AAAA")
	f.Add(Token{Members: []TokenMember{{"10.0.0.1:8470", cluster.Key{1}}}}.String())
	f.Fuzz(func(t *testing.T, s string) {
		tok, err := ParseToken(s)
		if err != nil {
			return
		}
		again, err := ParseToken(tok.String())
		if err != nil || !bytes.Equal(again.Secret[:], tok.Secret[:]) ||
			!slices.Equal(again.Members, tok.Members) {
			t.Fatalf("%q parses to %+v, whose text does not: %v", s, tok, err)
		}
		for _, m := range tok.Members {
			if err := CheckAddress(m.Address); err != nil || m.Key == (cluster.Key{}) {
				t.Fatalf("%q was accepted: %v", s, err)
			}
		}
	})
}

// An address that sends wrong tokens waits longer and longer, is heard again later, and does not
// fill the memory.
func TestStrikes(t *testing.T) {
	var s JoinLimit
	now := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	tried := 0
	for end := now.Add(5 * time.Minute); now.Before(end); now = now.Add(10 * time.Millisecond) {
		if s.Blocked("10.0.0.66:1000", now) == nil {
			tried++
			s.Note("10.0.0.66:1001", now)
		}
	}
	if tried < 10 || tried > 20 {
		t.Errorf("%d of 30000 wrong tokens were looked up", tried)
	}
	if s.Blocked("10.0.0.2:1", now) != nil {
		t.Error("another address has to wait")
	}
	if err := s.Blocked("10.0.0.66:1", now.Add(2*longestPause)); err != nil {
		t.Errorf("later: %v", err)
	}
	for i := range 5000 {
		s.Note(fmt.Sprintf("10.%d.%d.1:1", i/250, i%250), now)
	}
	if len(s.from) > maxSources {
		t.Errorf("%d addresses remembered", len(s.from))
	}
}
