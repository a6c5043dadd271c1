package browser

import (
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

// TestTicket: it is good while its time lasts, whoever has signed it is a member with that key, and
// every key behind it is good. It gives no more than that user has now.
func TestTicket(t *testing.T) {
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	key, _ := memberkey.New()
	other, _ := memberkey.New()
	members := map[uint64]cluster.Member{7: {ID: 7, Key: memberkey.Public(key)},
		8: {ID: 8, Key: memberkey.Public(other)}}
	alice, bob := cluster.Key{1}, cluster.Key{2}
	roles := map[cluster.Key]api.Role{alice: api.Viewer, members[7].Key: api.Admin, members[8].Key: api.Admin}
	good := Ticket{ID: "1", Name: "user alice@d1", Keys: []cluster.Key{alice}, Role: api.Viewer,
		Ends: now.Add(time.Minute).Unix()}
	with := func(change func(*Ticket)) Ticket {
		x := good
		change(&x)
		return x
	}
	for _, c := range []struct {
		name, text, says string
		role             api.Role
	}{
		{"good", good.Sign(7, key), "", api.Viewer},
		{"more than she may", with(func(x *Ticket) { x.Role = api.Admin }).Sign(7, key), "", api.Viewer},
		{"over", with(func(x *Ticket) { x.Ends = now.Unix() }).Sign(7, key), "expired", ""},
		{"another member's key", good.Sign(8, key), "not issued by a current director", ""},
		{"a removed member", good.Sign(9, key), "not issued by a current director", ""},
		{"a removed user", with(func(x *Ticket) { x.Keys = []cluster.Key{bob} }).Sign(7, key), "no longer valid", ""},
		{"by a removed director", with(func(x *Ticket) { x.Keys = append(x.Keys, cluster.Key{9}) }).Sign(7, key), "no longer valid", ""},
		{"no log-in", with(func(x *Ticket) { x.ID = "" }).Sign(7, key), "not a token", ""},
		{"no role", with(func(x *Ticket) { x.Role = "" }).Sign(7, key), "not a token", ""},
		{"changed", "x" + good.Sign(7, key), "no", ""},
		{"cut", strings.Split(good.Sign(7, key), ".")[0], "not issued by a current director", ""},
		{"nothing", "", "not a token", ""},
		{"endless", strings.Repeat("A", 1<<20), "not a token", ""},
	} {
		got, err := Read(c.text, now, func(id uint64) (cluster.Member, bool) {
			m, ok := members[id]
			return m, ok
		},
			func(k cluster.Key) api.Role { return roles[k] })
		if (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) ||
			got.Role != c.role {
			t.Errorf("%s: %+v, %v", c.name, got, err)
		}
	}
}
