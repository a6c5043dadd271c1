package rules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/cluster/holder"
)

// Who may own an address is a director's own matter: none can take, free or keep what belongs to
// another one, nor touch another one's lease.
func TestOwners(t *testing.T) {
	m := rulesState(true)
	grant := func() cluster.LeaseID {
		id, err := m.Execute(cluster.Command{Lease: cluster.LeaseChange{Kind: cluster.LeaseGrant,
			Time: holder.TTL}})
		if err != nil {
			t.Fatal(err)
		}
		return id.(cluster.LeaseID)
	}
	mine, theirs := grant(), grant()
	taken, free := holder.Prefix+"VI_1", holder.Prefix+"VI_2"
	value := func(who string) []byte { return cluster.JSON(holder.Owner{Director: who}) }
	if _, err := m.Execute(cluster.Command{Txn: cluster.Txn{Then: []cluster.Op{
		{Key: taken, Value: value("d2"), Lease: theirs}}}}); err != nil {
		t.Fatal(err)
	}
	kv, _ := m.Get(taken)
	put := func(key string, rev int64, v []byte, id cluster.LeaseID) cluster.Txn {
		return cluster.Txn{If: []cluster.Compare{{Key: key, ModRev: rev}},
			Then: []cluster.Op{{Key: key, Value: v, Lease: id}}}
	}
	judge := Judge{Now: func() time.Time { return rulesNow }}
	by := &rulesMembers[0]
	check := func(what string, err error, want string) {
		t.Helper()
		if got := fmt.Sprint(err); err == nil && want != "" || want == "" && err != nil ||
			!strings.Contains(got, want) && want != "" {
			t.Errorf("%s: %v, want %q", what, err, want)
		}
	}
	for _, c := range []struct {
		what string
		txn  cluster.Txn
		want string
	}{
		{"takes what is free", put(free, 0, value("d1"), mine), ""},
		{"takes what was free", put(taken, 0, value("d1"), mine), ""}, // it will not be carried out
		{"takes another's", put(taken, kv.ModRev, value("d1"), mine),
			"d1 may not change the owner of a VIP that is leased to d2"},
		{"frees another's", put(taken, kv.ModRev, nil, 0),
			"d1 may not change the owner of a VIP that is leased to d2"},
		{"for another", put(free, 0, value("d3"), mine), `d1 may not request a VIP lease on behalf of "d3"`},
		{"without a lease", put(free, 0, value("d1"), 0), "without a lease"},
		{"another's lease", put(free, 0, value("d1"), theirs), "d1 may not use a lease that belongs to d2"},
		{"blindly", cluster.Txn{Then: []cluster.Op{{Key: free, Value: value("d1"), Lease: mine}}},
			"could overwrite a concurrent change"},
	} {
		check(c.what, judge.Txn(cluster.Proposal{By: by, State: m, Members: rulesMembers}, c.txn), c.want)
	}
	for _, c := range []struct {
		what   string
		change cluster.LeaseChange
		want   string
	}{
		{"grant", cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: holder.TTL}, ""},
		{"a long one", cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: time.Hour},
			"invalid lease duration"},
		{"keeps its own", cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: mine}, ""},
		{"keeps another's", cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: theirs},
			"may not use a lease that belongs to d2"},
		{"ends one", cluster.LeaseChange{Kind: cluster.LeaseRevoke, ID: theirs}, "a member may not revoke"},
	} {
		check(c.what, judge.Lease(cluster.Proposal{By: by, State: m, Members: rulesMembers}, c.change),
			c.want)
	}
}
