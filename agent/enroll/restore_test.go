package enroll

import (
	"strings"
	"testing"
	"time"

	"quorate/agent/backup"
	"quorate/agent/identity"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/node/host/statedir"
)

// A new host takes the place of the lost one whose name and address it has, also in what was pushed
// with unicast_peer, as long as every member is where that file expects it.
func TestFormerID(t *testing.T) {
	t.Parallel()
	d1 := cluster.Member{ID: 1, Name: "d1", Address: "10.0.0.1:8377"}
	d2 := cluster.Member{ID: 2, Name: "d2", Address: "10.0.0.2:8377"}
	moved := cluster.Member{ID: 1, Name: "d1", Address: "10.0.0.9:8377"}
	r := &api.Recovery{Backup: time.Unix(1, 0), Lost: []cluster.Member{d1, d2}}
	for what, c := range map[string]struct {
		r       *api.Recovery
		members []cluster.Member
		joins   cluster.Member
		want    uint64
	}{
		"as before": {r, []cluster.Member{d1},
			cluster.Member{Name: "d2", Address: "10.0.0.2:9000"}, 2},
		"another address": {r, []cluster.Member{d1},
			cluster.Member{Name: "d2", Address: "10.0.0.3:8377"}, 0},
		"the first one has moved": {r, []cluster.Member{moved},
			cluster.Member{Name: "d2", Address: d2.Address}, 0},
		"another name": {r, []cluster.Member{d1},
			cluster.Member{Name: "d4", Address: d2.Address}, 0},
		"recovered, from no backup": {&api.Recovery{Lost: r.Lost}, []cluster.Member{d1}, d2, 0},
		"neither":                   {nil, []cluster.Member{d1}, d2, 0},
	} {
		if got := FormerID(c.r, c.members, c.joins); got != c.want {
			t.Errorf("%s: %d, want %d", what, got, c.want)
		}
	}
}

// What was about the old members stays behind, and a store that this program would misread is
// refused.
func TestRestored(t *testing.T) {
	t.Parallel()
	b := &backup.Backup{KVs: []cluster.KV{
		{Key: identity.KeyTokens + "x", Value: []byte("{}"), ModRev: 1}, {Key: rules.KeyJoins + "d2", Value: []byte("{}"), ModRev: 2},
		{Key: cluster.KeyOrders, Value: []byte("[]"), ModRev: 4}, {Key: cluster.KeyActive, Value: []byte("{}"), ModRev: 3},
		{Key: cluster.KeyVIPOrders, Value: []byte(`[{"node":"d2"}]`), ModRev: 4},
		{Key: rules.KeyNext, Value: []byte("{}"), ModRev: 4}, {Key: rules.KeyHere, Value: []byte("{}"), ModRev: 4},
		{Key: "/config/leased", Value: []byte("x"), ModRev: 5, Lease: 1}, {Key: rules.KeyVersion, Value: []byte("1"), ModRev: 6}}}
	var keys []string
	ops, err := restored(b, &identity.Identity{Name: "d1"}, time.Unix(1, 0))
	for _, op := range ops {
		keys = append(keys, op.Key)
	}
	if got, want := strings.Join(keys, " "), cluster.KeyActive+" "+cluster.KeyOrders+" "+
		cluster.KeyVIPOrders+" "+identity.KeyRecovered; got != want || err != nil {
		t.Errorf("restored %s, %v, want %s", got, err, want)
	}
	b.KVs[8].Value = []byte("99")
	if _, err := restored(b, &identity.Identity{}, time.Time{}); err == nil ||
		!strings.Contains(err.Error(), "a newer version") {
		t.Errorf("rules of a later version: %v", err)
	}
}

// What a push would have been refused for is said when a backup is restored on another host: an
// address that it lacks, and a program that its policy does not name.
func TestRestoredElsewhere(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, err := statedir.WritePolicy(dir, false); err != nil {
		t.Fatal(err)
	}
	g := cluster.Generation{Number: 1, ID: "x", Main: "k.conf", Files: map[string]string{"k.conf": `vrrp_script chk {
    script "/usr/bin/id -u"
}
vrrp_instance VI_1 {
    interface lo
    virtual_router_id 51
    @d1 unicast_src_ip 192.0.2.77
    unicast_peer {
        192.0.2.78
    }
    virtual_ipaddress {
        192.0.2.100
    }
    track_script {
        chk
    }
}
`}}
	g.Hash = g.ComputeHash()
	b := &backup.Backup{KVs: []cluster.KV{
		{Key: cluster.KeyActive, Value: cluster.Pointer{Number: 1, Hash: g.Hash}.Encode()},
		{Key: cluster.GenerationKey(1), Value: cluster.JSON(g)}}}
	said := ""
	for _, d := range unfit(b, "d1", dir) {
		said += d.Message + " -> " + d.Hint + "\n"
	}
	for _, want := range []string{"d1 has no address 192.0.2.77", "as root on that director: run /usr/bin/id"} {
		if !strings.Contains(said, want) {
			t.Errorf("no word of %q:\n%s", want, said)
		}
	}
}

func TestRestoredBGPKeepsSchema(t *testing.T) {
	for text, want := range map[string]int{"cluster { }": rules.Baseline, "cluster { bgp { } }": rules.BGP,
		"virtual_server 192.0.2.1 80 {\nflows off\n}":                         rules.NewFeatures,
		"vrrp_script a {\nHTTP_GET {\nurl {\npath /\n}\n}\nkeep_if_silent\n}": rules.KeepIfSilent,
		"cluster {\ndrain_connections 0\n}":                                   rules.DrainConnections,
		"cluster {\nheal off\n}":                                              rules.Heal} {
		g := cluster.Generation{Number: 1, ID: "x", Main: "k.conf", Files: map[string]string{"k.conf": text}}
		g.Hash = g.ComputeHash()
		b := &backup.Backup{KVs: []cluster.KV{
			{Key: cluster.KeyActive, Value: cluster.Pointer{Number: 1, Hash: g.Hash}.Encode()},
			{Key: cluster.GenerationKey(1), Value: cluster.JSON(g)}}}
		if got := initialSchema(InitOptions{Name: "d1", Backup: b}, nil); got != want {
			t.Errorf("%s: schema version %d, want %d", text, got, want)
		}
	}
}
