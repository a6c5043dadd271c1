package metrics

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/procfs"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/node"
)

// TopicOwns is which instances a director owns. It says so once a second.
const TopicOwns = "owns"

// Exporter answers GET /metrics. The functions are the director's.
type Exporter struct {
	Node     func() api.NodeStatus
	Flows    func() api.Flows
	Services func(context.Context, node.ServiceQuery) (node.ServicePage, error)
	Events   func() map[node.EventKind]uint64
	Publish  func(topic string, data []byte) error
	// Status is that of the whole cluster. It may be nil.
	Status func(context.Context) *health.Status

	mu      sync.Mutex
	began   time.Time
	owners  Owners
	traffic trafficMemory
	leader  uint64
	leaders uint64
	quiet   int // calls of Tell in a row in which this director owned nothing
}

const (
	// servicesWait is how long a scrape waits for the checker worker.
	servicesWait = 2 * time.Second
	usualServers = 1000 // real servers that have series
	mostServers  = 50000
)

// quietAfter is how often a director says that it owns nothing. After that the others have heard it,
// or have stopped counting its last claim (ownerKeeps).
const quietAfter = 5

// now is an instant for owners; mu is held.
func (e *Exporter) now() time.Duration {
	if e.began.IsZero() {
		e.began = time.Now()
	}
	return time.Since(e.began)
}

// Tell says which instances this director owns, to the others and to itself. It is called with
// every sign of life of the vrrp worker: what is not repeated does not count.
func (e *Exporter) Tell(director string, instances []node.InstanceStatus, leader uint64) error {
	all, owned := make([]string, 0, len(instances)), []string{}
	for _, in := range instances {
		all = append(all, in.Name)
		if in.State == "MASTER" && len(owned) < maxInstances {
			owned = append(owned, in.Name)
		}
	}
	e.mu.Lock()
	e.owners.Follow(all)
	e.owners.Hear(e.now(), director, owned)
	for _, in := range instances {
		if s := in.SplitBrain; s != nil {
			e.owners.addFinished(in.Name, s.With, s.Lasted, e.now()-max(0, time.Since(s.Ended)))
		}
	}
	if leader != 0 && leader != e.leader {
		if e.leader != 0 {
			e.leaders++
		}
		e.leader = leader
	}
	needless := len(owned) == 0 && e.quiet >= quietAfter
	if e.quiet = min(e.quiet+1, quietAfter); len(owned) > 0 {
		e.quiet = 0
	}
	e.mu.Unlock()
	if needless {
		return nil
	}
	return e.Publish(TopicOwns, cluster.JSON(owned))
}

// Hear takes what another director says of itself.
func (e *Exporter) Hear(director string, data []byte) error {
	var owned []string
	if err := json.Unmarshal(data, &owned); err != nil {
		return err
	}
	if len(owned) > maxInstances {
		return fmt.Errorf("a director reports that it owns %d VRRP instances; the "+
			"limit is %d", len(owned), maxInstances)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.owners.Hear(e.now(), director, owned)
	return nil
}

// Serve answers a request. ?compat= adds names of other exporters, and ?servers= says how many real
// servers have series.
func (e *Exporter) Serve(r *http.Request) (any, error) {
	var v View
	for _, word := range r.URL.Query()["compat"] {
		switch word {
		case "keepalived":
			v.Compat.Keepalived = true
		case "node_exporter":
			v.Compat.NodeExporter = true
		default:
			return nil, api.Errorf(api.CodeUsage, "compat: %q is neither keepalived nor node_exporter", word)
		}
	}
	most := usualServers
	if text := r.URL.Query().Get("servers"); text != "" {
		var err error
		if most, err = strconv.Atoi(text); err != nil || most < 0 || most > mostServers {
			return nil, api.Errorf(api.CodeUsage, "invalid \"servers\" parameter %q: expected a number "+
				"from 0 to %d", text, mostServers)
		}
	}
	var asking sync.WaitGroup
	var problems []health.Problem
	if e.Status != nil {
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(r.Context(), servicesWait)
			defer cancel()
			problems = e.Status(ctx).Problems
		})
	}
	e.look(r.Context(), &v, most)
	asking.Wait()
	v.Problems = problems
	return func(w http.ResponseWriter) { serve(w, r, v) }, nil
}

func serve(w http.ResponseWriter, r *http.Request, v View) {
	all := prometheus.NewRegistry()
	all.MustRegister(collected(v.Samples()))
	// A series that is there twice, as by two instances of one name, does not cost the others.
	promhttp.HandlerFor(all, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}).ServeHTTP(w, r)
}

// collected is a prometheus.Collector of what was collected.
type collected []prometheus.Metric

func (collected) Describe(chan<- *prometheus.Desc) {}

func (c collected) Collect(ch chan<- prometheus.Metric) {
	for _, m := range c {
		ch <- m
	}
}

// look gathers what this director knows.
func (e *Exporter) look(ctx context.Context, v *View, most int) {
	v.Node, v.Flows, v.Events = e.Node(), e.Flows(), e.Events()
	v.Owners, v.Twice = map[string]int{}, map[string]time.Duration{}
	e.mu.Lock()
	now := e.now()
	for _, in := range v.Node.Instances {
		v.Owners[in.Name], v.Twice[in.Name] = e.owners.Of(now, in.Name)
	}
	v.Leaders = e.leaders
	e.mu.Unlock()
	if v.Node.Counts.All > 0 {
		ctx, cancel := context.WithTimeout(ctx, servicesWait)
		defer cancel()
		v.Services = e.services(ctx, most)
		e.mu.Lock()
		if e.traffic == nil {
			e.traffic = trafficMemory{}
		}
		v.absent = e.traffic.update(now, v.Services)
		e.mu.Unlock()
	}
	if fs, err := procfs.NewDefaultFS(); err == nil && v.Compat.NodeExporter {
		if st, err := fs.IPVSStats(); err == nil {
			v.Compat.IPVS = &st
			v.Compat.Backends, _ = fs.IPVSBackendStatus()
			v.Compat.Backends = v.Compat.Backends[:min(len(v.Compat.Backends), most)]
		}
	}
}

// services are those that are not well, and then the others in order, while there is room for their
// real servers. A checker worker that does not answer is told of by quorate_worker_up.
func (e *Exporter) services(ctx context.Context, most int) (list []node.ServiceDetail) {
	servers := 0
	known := map[string]bool{}
	var large []node.ServiceDetail // each has more real servers than the limit
	for _, part := range []struct {
		node.ServiceQuery
		most int
	}{{node.ServiceQuery{Down: true}, most / 2}, {node.ServiceQuery{}, most}} {
		for more := true; more && servers < part.most; {
			p, err := e.Services(ctx, part.ServiceQuery)
			if err != nil {
				return list
			}
			more = p.More
			for _, d := range p.Services {
				part.After = d.Service
				switch {
				case known[d.Service]:
				case len(d.Servers) > most:
					known[d.Service], large = true, append(large, d)
				case servers+len(d.Servers) <= part.most:
					known[d.Service] = true
					servers += len(d.Servers)
					list = append(list, d)
				}
			}
		}
	}
	for _, d := range large { // these share the remaining room, failed servers first
		d.Servers = slices.SortedStableFunc(slices.Values(d.Servers),
			func(a, b node.RealServerStatus) int { return api.CompareBool(a.Up, b.Up) })[:(most-servers)/len(large)]
		list = append(list, d)
	}
	return list
}
