package remote

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

// Everybody's file still has the key of a director that was removed, or had another key before.
// Whoever has that key may say what he likes, but gets no request when the others do not name him.
func TestRemovedDirectorIsNotAsked(t *testing.T) {
	for name, tt := range map[string]struct {
		says    []string // which directors each one names, in the order of the file; "": it does not answer
		asked   string   // one of these, or the error
		updated string
	}{
		"all agree":                  {[]string{"abc", "abc", "abc"}, "abc", "abc"},
		"one is dead":                {[]string{"", "abc", "abc"}, "b", "abc"},
		"one has joined":             {[]string{"abcd", "abcd"}, "a", "abcd"},
		"a removed one":              {[]string{"a", "bc", "bc"}, "b", "bc"},
		"a removed one with friends": {[]string{"axyz", "bc", "bc"}, "b", "bc"},
		"one that has not heard":     {[]string{"ab", "b"}, "b", "b"},
		"a removed one, one is dead": {[]string{"a", "b", ""}, "a and b disagree: each says that the other is not a cluster member", "abc"},
		"an old key":                 {[]string{"abc", "Abc", "Abc"}, "b", "Abc"},
		"the first one of several":   {[]string{"ab"}, "a", "ab"},
		"an older version":           {[]string{"-", "-"}, "a", "ab"},
	} {
		t.Run(name, func(t *testing.T) {
			// Not parallel: the directors must answer within pollGrace, and a closed port must stay closed.
			members := map[rune]cluster.Member{}
			for _, r := range "abcdxyz" {
				members[r] = cluster.Member{ID: uint64(r), Name: string(r), Address: "192.0.2.1:1", Key: cluster.Key{byte(r)}}
			}
			user, err := memberkey.New()
			if err != nil {
				t.Fatal(err)
			}
			pem, err := memberkey.Encode(user)
			if err != nil {
				t.Fatal(err)
			}
			file := &Context{User: "alice", Key: string(pem)}
			for i, says := range tt.says {
				own := rune('a' + i)
				m := members[own]
				m.Key, m.Address = director(t, m.Name, says, members)
				members[own] = m
				file.Members = append(file.Members, m)
			}
			other := members['a']
			other.Key = cluster.Key{1}
			members['A'] = other
			path := filepath.Join(t.TempDir(), "lab.context")
			if err := file.Save(path); err != nil {
				t.Fatal(err)
			}
			cl, err := file.Client()
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			me, err := cl.Me(t.Context())
			if !strings.Contains(tt.asked, me.Name) || err != nil && !strings.Contains(err.Error(), tt.asked) {
				t.Errorf("asked %q: %v", me.Name, err)
			}
			saved, err := LoadContext(path)
			if err != nil {
				t.Fatal(err)
			}
			now := ""
			for _, m := range saved.Members {
				if m.Key == other.Key {
					m.Name = "A"
				}
				now += m.Name
			}
			if now != tt.updated {
				t.Errorf("the file has %s", now)
			}
		})
	}
}

// After a restore, the hosts in an old context file are gone or have other keys.
func TestContextFromBeforeARestore(t *testing.T) {
	_, pem, err := NewUserKey()
	if err != nil {
		t.Fatal(err)
	}
	_, rekeyed := director(t, "a", "-", nil)
	_, gone := director(t, "b", "", nil)
	for _, c := range []struct {
		addresses []string
		want      string
	}{
		{[]string{rekeyed}, "clusterctl user remove alice; clusterctl user add alice"},
		{[]string{gone, rekeyed}, "the cluster was restored"},
		{[]string{gone}, "cluster port (TCP); if the cluster was restored at other addresses"},
	} {
		file := &Context{User: "alice", Key: string(pem)}
		for _, a := range c.addresses {
			file.Members = append(file.Members, cluster.Member{Name: "d", Address: a, Key: cluster.Key{1}})
		}
		cl, err := file.Client()
		if err != nil {
			t.Fatal(err)
		}
		_, err = cl.Me(t.Context())
		cl.Close()
		if err == nil {
			t.Fatalf("%v: the request succeeded", c.addresses)
		}
		if e := api.AsError(err); e.Code != api.CodeUnreachable || !strings.Contains(e.Hint, c.want) {
			t.Errorf("%v: %v: %s (%s)", c.addresses, e.Code, e.Message, e.Hint)
		}
	}
}

// director answers who belongs to the cluster.
func director(t *testing.T, name, says string, members map[rune]cluster.Member) (cluster.Key, string) {
	t.Helper()
	key, err := memberkey.New()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := memberkey.Certificate(key, name)
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	if says == "" {
		_ = l.Close()
		return memberkey.Public(key), l.Addr().String()
	}
	go func() {
		_ = http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			me := api.Me{Name: name}
			for _, r := range says {
				if m, ok := members[r]; ok {
					me.Members = append(me.Members, m)
				}
			}
			_ = json.NewEncoder(w).Encode(me)
		}))
	}()
	return memberkey.Public(key), l.Addr().String()
}
