package apitest

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// failures are the causes of an "away" line, by the end of its err.
var failures = map[string]problem.Failure{"refused": problem.NotListening, "no route to host": problem.NoHost,
	"unreachable": problem.NoRouteHere, "in time": problem.TimedOut, "the key of d3": problem.WrongKey}

var address = regexp.MustCompile(`\d+(\.\d+){3}`)

// Reports reads what directors say of themselves, one line each:
//
//	node d1 committed=2 saved=2 vrrp=2 checker=2     d1 answers; more: by=alice (2 h ago), store=, generr=, vrrperr=, silent=vrrp, quiet=4s (its workers), unreached=3 (that is d3), missing=, ahead=, late=, version=, trial=d2,d3 (only they run it; all: it has to be confirmed)
//	away d3 err=… ping=yes|no                        d3 does not answer, but a ping perhaps; more: next= (address), found=d2 (by whom)
//	denied d3                                        d3 takes d1 for a stranger
//	left d2 says=…                                   d2 has gone on without d1
//	gaveup d1 d3                                     d1 has gone on without d3
//	refuses d1 from=d3 reason=… [late=yes todo=…]    d1 does not take what d3 sends; without from=: what is in the log
//	learner d3                                       d3 is a learner
//	witness d3                                       d3 only votes
//	inst d1 VI_1 MASTER prio=110 since=2h vip=…      more: reason=, detail=, heard=ADDRESS (of a MASTER its own), mac=, was=1 (times MASTER), beside=PROGRAM, peer=yes (who is heard), leased=yes, added=1m (the last vip=); several vip=
//	svc d1 tcp_10.0.0.100:80 up=10.0.1.1:80 down=10.0.1.2:80   more: detail=, order=, at=here|away, quorum= (that is lost), patience=, suspended=yes
//	more d1 all=1000 at=here well=980 dead=20        how many services d1 has besides, and what it has counted of them
//	wrong d1 vrrp.claimed VI_1 text=… todo=…         what d1 knows to be wrong ("-": of no instance); more: peer=, mac=, addr=, critical=yes, last=9s (ago), for=1m (until then)
//	heard d1 10.0.0.2 mac=… vip=…                    whose adverts d1 hears; more: prio=, silent=30 (seconds)
//	mute d1 10.0.0.100                               d1 has pinged that address of a stranger in vain
//	met d1 10.0.0.99                                 no member answers d1, and that other host does
//	etcd d1 error=…                                  an etcd has the store of d1, and is of no use to it
//	session d1 10.0.0.254 up|down                    a BGP session; more: error=, todo=, flaps=, bfd=
//	route d1 10.9.0.1 active med=100                 a route, withdrawn without med=; more: of=VI_1, pps=
//	drain d1 WEB finishing conns=37 left=281s        for drain_connections; more: path=d2:blocked
//	quorum no
//
// In values "_" stands for a blank. Nodes live at 10.0.0.N:8470; d1 is asked.
func Reports(input string) ([]health.Report, error) {
	var reports []health.Report
	index := map[string]int{}
	quorum := true
	for line := range strings.Lines(input) {
		words := strings.Fields(line)
		if len(words) < 2 {
			return nil, fmt.Errorf("line %q", line)
		}
		verb, name := words[0], words[1]
		kv := map[string][]string{}
		for _, w := range words[2:] {
			if k, v, ok := strings.Cut(w, "="); ok {
				kv[k] = append(kv[k], strings.ReplaceAll(v, "_", " "))
			}
		}
		one := func(k string) string { return strings.Join(kv[k], " ") }
		num := func(k string) int64 { n, _ := strconv.ParseInt(one(k), 10, 64); return n }
		i, known := index[name]
		if !known && verb != "quorum" {
			id, err := strconv.ParseUint(strings.TrimPrefix(name, "d"), 10, 64)
			if err != nil {
				return nil, err
			}
			i = len(reports)
			index[name] = i
			reports = append(reports,
				health.Report{Member: cluster.Member{ID: id, Name: name,
					Address: fmt.Sprintf("10.0.0.%d:8470", id)}})
		}
		switch verb {
		case "quorum":
			quorum = name == "yes"
		case "etcd":
			reports[i].Status.Store.Etcd = &cluster.EtcdStatus{Endpoints: []string{"https://e1:2379",
				"https://e2:2379"},
				Error: one("error")}
		case "away":
			reports[i].Err, reports[i].Next, reports[i].Reached = one("err"), one("next"), one("found")
			for ending, failure := range failures {
				if strings.HasSuffix(one("err"), ending) {
					reports[i].Failure = failure
				}
			}
			reports[i].Echo = map[string]health.Echo{"yes": health.EchoAnswered, "no": health.EchoSilent}[one("ping")]
		case "session", "route":
			addBGP(reports[i].Status, words, one, num)
		case "drain":
			addDrain(reports[i].Status, words, kv)
		case "learner":
			reports[i].Member.Learner = true
		case "witness":
			reports[i].Member.Witness = true
		case "refuses":
			st := &reports[i].Status.Store
			st.Refused = append(st.Refused, cluster.Refusal{Member: one("from"), Reason: one("reason"),
				Todo: one("todo"), Late: one("late") != "", Times: 3})
		case "left":
			reports[i].Err, reports[i].Denied, reports[i].GivenUp = "the key of a present member of this cluster is required", true, one("says")
		case "gaveup":
			var id uint64
			_, _ = fmt.Sscanf(words[2], "d%d", &id)
			reports[i].Status.Recovered = &api.Recovery{By: name, Time: Now,
				Lost: []cluster.Member{{ID: id, Name: words[2], Address: fmt.Sprintf("10.0.0.%d:8470", id)}}}
			if a, err := netip.ParseAddr(one("sends")); err == nil {
				reports[i].Status.Recovered.Sources = map[string][]netip.Addr{words[2]: {a}}
			}
		case "denied":
			reports[i].Err, reports[i].Denied = "the key of a present member of this cluster is required", true
		case "node":
			reports[i].Status = nodeStatus(reports[i].Member, one, num)
			reports[i].Ahead, _ = time.ParseDuration(one("ahead"))
			if on := one("trial"); on != "" {
				g := &reports[i].Status.Generation
				g.Trial = &cluster.Trial{Before: cluster.Pointer{Number: g.Committed - 1},
					Confirm: on == "all"}
				if g.TrialEnds = Now.Add(time.Minute); on != "all" {
					g.Trial.Only = strings.Split(on, ",")
				}
			}
			if id := num("unreached"); id != 0 {
				reports[i].Status.Store.Unreached = []uint64{uint64(id)}
			}
		case "inst":
			since, _ := time.ParseDuration(one("since"))
			in := node.InstanceStatus{Name: words[2], State: words[3], VRID: 51, Priority: int(num("prio")),
				VIPs:  kv["vip"],
				Since: Now.Add(reports[i].Ahead - since), Reason: one("reason"), Detail: one("detail"),
				Best: int(num("best")), Lowered: one("lowered")}
			in.Facts.Peer, _ = netip.ParseAddr(address.FindString(in.Detail))
			if name, _, _ := strings.Cut(in.Detail, ": "); in.Reason == "track-failed" {
				in.Failing = []string{name}
			} else if in.Lowered != "" {
				in.Failing = strings.Fields(in.Lowered)[:1]
			}
			in.Master, _ = netip.ParseAddr(one("heard"))
			in.Beside, in.Peer = one("beside"), one("peer") != ""
			in.Leased = one("leased") != ""
			if later, err := time.ParseDuration(one("added")); err == nil { // the last VIP
				in.Later = []node.LaterVIP{{VIP: in.VIPs[len(in.VIPs)-1],
					Since: Now.Add(reports[i].Ahead - later)}}
			}
			in.MAC, in.BecameMaster = one("mac"), uint64(num("was"))
			reports[i].Status.Instances = append(reports[i].Status.Instances, in)
		case "order": // of an operator: for a director, or the instance that it is to own
			o := node.VIPOrder{Node: name, Instance: strings.ReplaceAll(one("own"), " ", "_"), By: "alice@d2",
				Why:  one("why"),
				Time: Now.Add(-time.Hour)}
			for k := range reports {
				if reports[k].Status != nil {
					reports[k].Status.Orders = append(reports[k].Status.Orders, o)
				}
			}
			for k, in := range reports[i].Status.Instances {
				if o.Drains() || in.Name == o.Instance {
					reports[i].Status.Instances[k].Order = &o
				}
			}
		case "wrong":
			c := node.Condition{Kind: node.EventKind(words[2]), Subject: strings.Trim(words[3], "-"),
				Text: one("text"), Todo: one("todo"), Peer: one("peer"), MAC: one("mac"),
				Critical: one("critical") != "", Remark: one("remark") != ""}
			c.Addr, _ = netip.ParseAddr(one("addr"))
			if ago, err := time.ParseDuration(one("last")); err == nil {
				c.Last = Now.Add(reports[i].Ahead - ago)
				lasts, _ := time.ParseDuration(one("for"))
				c.Since = c.Last.Add(-lasts)
			}
			reports[i].Status.Conditions = append(reports[i].Status.Conditions, c)
		case "sends": // adverts from there as well
			reports[i].Sources = append(reports[i].Sources, netip.MustParseAddr(words[2]))
		case "mute":
			reports[i].Mute = append(reports[i].Mute, netip.MustParseAddr(words[2]))
		case "met":
			reports[i].Met = netip.MustParseAddr(words[2])
		case "heard":
			reports[i].Status.Heard = append(reports[i].Status.Heard,
				node.HeardRouter{Address: netip.MustParseAddr(words[2]), MAC: one("mac"), VRID: 51,
					Priority: int(num("prio")), VIPs: kv["vip"],
					Last: Now.Add(-time.Duration(num("silent")) * time.Second)})
		case "svc":
			sv := node.ServiceStatus{Service: strings.ReplaceAll(words[2], "_", " "), Scheduler: "wrr",
				Forward: "DR"}
			for _, u := range kv["up"] {
				sv.Servers = append(sv.Servers, node.RealServerStatus{Server: u, Up: true, Weight: 1})
			}
			for _, u := range kv["down"] {
				sv.Servers = append(sv.Servers,
					node.RealServerStatus{Server: u, Since: Now.Add(-9 * time.Minute),
						Detail: one("detail")})
			}
			if o := one("order"); o != "" {
				sv.Servers[0].Order, sv.Servers[0].Taken = o, true
				if sv.Servers[0].Up {
					sv.Taken = 1
				}
			}
			sv.Up, sv.Total, sv.At, sv.Lost, sv.Quorum = len(kv["up"]), len(kv["up"])+len(kv["down"]),
				node.Place(one("at")), one("quorum") != "", int(num("quorum"))
			sv.Patience, _ = time.ParseDuration(one("patience"))
			sv.Suspended = one("suspended") != ""
			reports[i].Status.Services = append(reports[i].Status.Services, sv)
			reports[i].Status.Counts.All++
			tally(&reports[i].Status.Counts, sv.At, sv.Up, sv.Total, 1)
		case "more":
			reports[i].Status.Counts.All += int(num("all"))
			for k, up := range []string{"dead", "partly", "well"} {
				tally(&reports[i].Status.Counts, node.Place(one("at")), k, 2, int(num(up)))
			}
		default:
			return nil, fmt.Errorf("line %q", line)
		}
	}
	for i := range reports {
		if st := reports[i].Status; st != nil {
			st.Store = cluster.Status{Refused: st.Store.Refused, Unreached: st.Store.Unreached,
				Etcd:   st.Store.Etcd,
				Self:   reports[i].Member,
				Leader: 2, Term: 14, HasQuorum: quorum}
		}
	}
	return reports, nil
}

func tally(c *node.ServiceCounts, at node.Place, up, total, n int) {
	t := &c.Anywhere
	switch at {
	case node.Away:
		t = &c.Away
	case node.Here:
		t = &c.Here
	}
	t.Services += n
	if up == 0 {
		t.Dead += n
	} else if up < total {
		t.Partly += n
	}
}

func nodeStatus(m cluster.Member, one func(string) string, num func(string) int64) *api.NodeStatus {
	st := &api.NodeStatus{Name: m.Name, Address: m.Address, Cluster: api.ClusterInfo{Name: "edge-fra"},
		Time:    Now,
		Version: one("version"),
		Generation: api.GenerationStatus{Committed: num("committed"), Saved: num("saved"),
			Error: one("generr")},
		StoreError: one("store")}
	if by := one("by"); by != "" {
		st.Generation.Author, st.Generation.Time = by, Now.Add(-2*time.Hour)
	}
	if m := one("missing"); m != "" {
		st.Conditions = []node.Condition{{Kind: "ipvs.missing", Text: "missing " + m, Todo: "modprobe ip_vs"}}
	}
	for _, name := range []string{"vrrp", "checker"} {
		late, _ := time.ParseDuration(one("late"))
		quiet, _ := time.ParseDuration(one("quiet"))
		w := api.WorkerStatus{Late: late, Worker: name, PID: 42, Alive: one("silent") != name,
			Seen: Now.Add(-max(time.Second, quiet)), Applied: num(name)}
		if !w.Alive {
			w.Seen = Now.Add(-40 * time.Second)
		}
		if e := one(name + "err"); e != "" {
			w.Failed, w.Error = st.Generation.Saved, e
		}
		st.Workers = append(st.Workers, w)
	}
	return st
}
