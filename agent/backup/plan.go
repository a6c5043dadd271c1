package backup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/identity"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/cluster/holder"
	"quorate/node"
)

// Plan is what a restore does with a backup.
type Plan struct {
	Restored []Item `json:"restored"`
	LeftOut  []Item `json:"left_out"`
	// Ops write the restored keys, oldest first.
	Ops []cluster.Op `json:"-"`
}

// Item is one kind of content, or one drain or failover.
type Item struct {
	Kind string `json:"kind"` // for scripts; docs/reference/api.md lists the kinds
	What string `json:"what"`
	// Count is the number of records in the backup. It is 0 for data that no backup contains.
	Count int `json:"count"`
	// Names identifies each user or real server override.
	Names []string `json:"names,omitempty"`
	// Note says why the item is left out, or what to expect of a restored item.
	Note string `json:"note,omitempty"`
}

// category says what a restore does with a store key or, if key ends in a slash, a key prefix.
type category struct {
	key, kind, what string
	restore         bool
	note            string
}

// categories has an entry for everything in the store. TestEveryKeyHasACategory fails if one is
// missing. A backup always contains every key; only the restore selects.
var categories = []category{
	{cluster.PrefixGenerations, "generations", "generations", true, ""},
	{cluster.KeyActive, "active_generation", "active generation", true, ""},
	{cluster.KeyKeep, "retention", "history retention", true, ""},
	{cluster.KeyOrders, "server_overrides", "real server overrides", true, ""},
	{cluster.KeyVIPOrders, "vip_overrides", "drains and failovers", true, ""}, // see vipOverrides
	{identity.KeyUsers, "users", "users", true, "they need new .context files"},

	{identity.KeyCluster, "cluster_id", "cluster ID", false, "the new cluster keeps the name and gets a new ID"},
	{rules.KeyVersion, "schema_version", "store schema version", false, "the new cluster uses the data " +
		"format of the installed release"},
	{identity.KeyTokens, "join_tokens", "join tokens", false, "old tokens work only with the old directors' keys"},
	{rules.KeyJoins, "joins", "join records", false, "every director joins again with a new key"},
	{identity.KeyRemoved, "removals", "removal records", false,
		"they list the members that were removed from the old cluster; the new cluster does not need them"},
	{identity.KeyRecovered, "recovery", "last recovery record", false, "this restore replaces it"},
	{identity.KeyLogouts, "logouts", "dashboard logouts", false,
		"not needed, because all dashboard sessions end with the old cluster"},
	{cluster.KeyAdvertKeys, "advert_keys", "advert signing keys", false,
		"the new cluster generates new keys, in case the old hosts are compromised"},
	{rules.KeyVariables, "variables", "variables", false, "their values may be outdated; set them again"},
	{holder.Prefix, "leases", "VIP leases", false, "the new directors acquire new leases"},
	{flows.KeyGroup, "sync_group", "connection sync group", false, "the new directors start connection " +
		"sync from scratch"},
	{rules.KeyHere, "store_location", "store location", false,
		"the new cluster uses the built-in store, unless you pass --etcd"},
	{rules.KeyNext, "migration", "unfinished migration", false,
		"a restore does not resume a store migration"},
}

// hostData is what users may expect in a backup, although it is not in the store.
var hostData = []Item{
	{Kind: "script_policy", What: "script policy", Note: "not in a backup; each host has its own file"},
	{Kind: "journals", What: "events and audit log", Note: "not in a backup; each host keeps its own logs"},
	{Kind: "connections", What: "IPVS connections and persistence templates", Note: "not in a backup"},
}

func (c category) covers(key string) bool {
	return key == c.key || strings.HasSuffix(c.key, "/") && strings.HasPrefix(key, c.key)
}

// CheckSchema refuses a backup whose store schema is newer than this release supports.
func (b *Backup) CheckSchema() error {
	for _, kv := range b.KVs {
		if kv.Key != rules.KeyVersion {
			continue
		}
		if n, err := strconv.Atoi(string(kv.Value)); err != nil || n > rules.Version {
			return api.Errorf(api.CodeConflict,
				"the backup is from a cluster that ran a newer version (%s) than the one on this host",
				b.Version).
				WithHint("install that version here first; nothing was changed")
		}
	}
	return nil
}

// Plan decides what a restore at the time now brings back. It reports every other key as left out.
func (b *Backup) Plan(now time.Time) Plan {
	p := Plan{Restored: []Item{}}
	var restored []cluster.KV
	rest := slices.Clone(b.KVs)
	for _, c := range categories {
		var kvs []cluster.KV
		rest = slices.DeleteFunc(rest, func(kv cluster.KV) bool {
			covered := c.covers(kv.Key)
			if covered {
				kvs = append(kvs, kv)
			}
			return covered
		})
		item := Item{Kind: c.kind, What: c.what, Count: len(kvs), Note: c.note}
		switch {
		case len(kvs) == 0:
		case !c.restore:
			p.LeftOut = append(p.LeftOut, item)
		case c.key == cluster.KeyVIPOrders:
			if drains := p.vipOverrides(item, kvs[0].Value, now); len(drains) > 0 {
				kvs[0].Value = cluster.JSON(drains)
				restored = append(restored, kvs[0])
			}
		default:
			restored = append(restored, kvs...)
			if item = describe(item, c.key, kvs); item.Count > 0 {
				p.Restored = append(p.Restored, item)
			}
		}
	}
	for _, kv := range rest {
		p.LeftOut = append(p.LeftOut, Item{Kind: "unknown", What: fmt.Sprintf("key %.100q", kv.Key), Count: 1,
			Note: "this version of quorate does not use this key"})
	}
	p.LeftOut = append(p.LeftOut, hostData...)
	slices.SortStableFunc(restored, func(a, b cluster.KV) int { return cmp.Compare(a.ModRev, b.ModRev) })
	for _, kv := range restored {
		p.Ops = append(p.Ops, cluster.Op{Key: kv.Key, Value: kv.Value})
	}
	return p
}

// describe adds to an item what only the records of its category show. kvs is not empty.
func describe(item Item, key string, kvs []cluster.KV) Item {
	switch kv := kvs[0]; key {
	case identity.KeyUsers:
		for _, kv := range kvs {
			name := strings.TrimPrefix(kv.Key, key)
			if u := (api.User{}); json.Unmarshal(kv.Value, &u) == nil {
				name += fmt.Sprintf(" (%v)", u.Role)
			}
			item.Names = append(item.Names, name)
		}
	case cluster.KeyOrders:
		var list []node.ServerOrder
		if json.Unmarshal(kv.Value, &list) == nil {
			item.Count = len(list)
			for _, o := range list {
				item.Names = append(item.Names, overrideName(o))
			}
		}
	case cluster.KeyActive:
		if a, err := cluster.DecodeActive(kv.Value); err == nil && a.Trial != nil {
			item.Note = fmt.Sprintf("generation %d was unconfirmed when the backup was taken. The cluster "+
				"will roll back to generation %d after clusterd has "+
				"run for %v", a.Number, a.Trial.Before.Number, a.Trial.For())
			if a.Trial.Confirm {
				item.Note += "; to keep it: clusterctl confirm"
			}
		}
	}
	return item
}

// overrideName describes an override, for example "10.0.0.11:80 in WEB (drain, weight 5)".
func overrideName(o node.ServerOrder) string {
	name, effect := o.Server, o.Mode
	if o.Service != "" {
		name += " in " + o.Service
	}
	if o.Weight != nil {
		effect = strings.TrimPrefix(fmt.Sprintf("%s, weight %d", o.Mode, *o.Weight), "ready, ")
	}
	return name + " (" + effect + ")"
}

// vipOverrides reports each drain and failover, and returns the drains that are still in effect.
//
// A drain names its director, so it also applies to a new host that joins under that name. A
// failover ends as soon as its director loses the VIP, which has happened if a restore is needed.
func (p *Plan) vipOverrides(all Item, value []byte, now time.Time) (drains []node.VIPOrder) {
	var list []node.VIPOrder
	err := json.Unmarshal(value, &list)
	for _, o := range list {
		err = errors.Join(err, o.Check(), identity.CheckName(o.Node))
	}
	if err != nil { // a running cluster ignores such a list, too
		all.Note = "the backup's list of drains and failovers is damaged"
		p.LeftOut = append(p.LeftOut, all)
		return nil
	}
	for _, o := range list {
		item := Item{Kind: "drain", What: "drain of " + o.Node, Count: 1}
		if !o.Drains() {
			item.Kind, item.What = "failover", fmt.Sprintf("manual failover of %s to %s", o.Instance, o.Node)
		}
		switch {
		case !o.Until.IsZero() && now.After(o.Until):
			item.Note = "it expired at " + api.Day(o.Until)
		case !o.Drains():
			item.Note = fmt.Sprintf("a restore resets VIP ownership to the configured priorities; to "+
				"repeat the failover, run clusterctl failover %s --to %s",
				shellescape.Quote(o.Instance), shellescape.Quote(o.Node))
		default:
			item.Note = o.Node + " will be drained again when it joins the new cluster"
			if !o.Until.IsZero() {
				item.Note += ", until " + api.Day(o.Until)
			}
			drains, p.Restored = append(drains, o), append(p.Restored, item)
			continue
		}
		p.LeftOut = append(p.LeftOut, item)
	}
	return drains
}
