package health

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/node/announce"
	"quorate/node/directors"
)

// mergeServices shows each service as the director sees it that has its address. A service that
// every director serves is shown as the one sees it that was asked.
func (s *Status) mergeServices(reports []Report) {
	owner := map[netip.Addr]string{}
	for _, v := range s.VIPs {
		if a, ok := VIPAddr(v.VIP); ok && v.Owner != "" {
			owner[a] = v.Owner
		}
	}
	view := s.commonView(reports)
	knows := map[string]int{} // how well the director knows it whose row is shown
	index := map[string]int{}
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		c := r.Status.Counts
		s.Counts.All = max(s.Counts.All, c.All)
		s.Counts.add(c.Here)
		if r.Member.Name == view {
			s.Counts.add(c.Anywhere)
		}
		for _, sv := range r.Status.Services {
			best := 0
			switch {
			case ownerOf(owner, sv.Service) == r.Member.Name:
				best = 3
			case sv.At == node.Here:
				best = 2
			case sv.At == node.Anywhere && r.Member.Name == view:
				best = 1
			case sv.At == node.Anywhere && c.All > len(r.Status.Services):
				continue // not among the worst in the view that counts
			}
			i, seen := index[sv.Service]
			if !seen {
				i = len(s.Services)
				index[sv.Service] = i
				s.Services = append(s.Services, ServiceStatus{})
			}
			if !seen || best > knows[sv.Service] {
				s.Services[i], knows[sv.Service] = ServiceStatus{ServiceStatus: sv, On: r.Member.Name}, best
			}
		}
	}
	s.judgeServices(reports)
	for _, r := range reports {
		if r.Member.Name != view {
			s.checkActivePools(r, reports)
		}
	}
}

// checkActivePools reports the first service in which an active-active director lacks real servers that
// another one reaches. Unlike a backup's failed checks, these affect clients.
func (s *Status) checkActivePools(r Report, reports []Report) {
	bgp := r.Status.Routing()
	if bgp == nil || !slices.ContainsFunc(bgp.Routes, func(x announce.RouteStatus) bool { return x.Instance == "" }) {
		return
	}
	for _, own := range r.Status.Services {
		sv := ServiceStatus{ServiceStatus: own, On: r.Member.Name}
		if others := sv.alone(reports); own.At == node.Anywhere && others != "" {
			s.note(Degraded, problem.PartialView, sv.Service, fmt.Sprintf("%s: %d of %d real servers down as seen from %s; %s",
				sv.Service, sv.Total-sv.Up, sv.Total, sv.On, others),
				fmt.Sprintf("to list the failed checks, run clusterctl services --down --node %s. To move "+
					"traffic off that director, run clusterctl drain %[1]s", shellescape.Quote(sv.On))).
				of(sv.On).fix("", "clusterctl", "drain", sv.On)
			return
		}
	}
}

// commonView returns the director whose view counts for the services that all directors have. That is the
// one that was asked, unless the routers send the traffic of more active-active VIPs to another.
func (s *Status) commonView(reports []Report) (view string) {
	most := -1
	for _, r := range reports {
		if r.Status == nil || r.Status.Counts.All == 0 {
			continue
		}
		if n := directors.Serves(r.Status.Routing()); n > most || n == most && r.Member.Name == s.From {
			view, most = r.Member.Name, n
		}
	}
	return view
}

// judgeServices has a line for each service with troubles. Of many it has one for all that have the
// same.
func (s *Status) judgeServices(reports []Report) {
	many := s.Counts.All > len(s.Services) && s.Counts.Dead+s.Counts.Partly > downShown &&
		s.ownFault(reports) == ""
	var dead, partly []ServiceStatus
	for _, sv := range s.Services {
		switch {
		case many && sv.Up == 0 && sv.Total > 0:
			dead = append(dead, sv)
		case many && sv.Up < sv.Total && !sv.Lost:
			partly = append(partly, sv)
		default:
			s.judgeService(sv, reports)
		}
	}
	for _, x := range []struct {
		list    []ServiceStatus
		n       int
		verdict Verdict
		code    Code
		what    string
	}{{dead, s.Counts.Dead, Critical, problem.NoServers, "have all real servers down"},
		{partly, s.Counts.Partly, Degraded, problem.ServersDown, "have some real servers down"}} {
		if !many || x.n == 0 {
			continue
		}
		some := ""
		for k, sv := range x.list[:min(len(x.list), downShown)] {
			some += map[bool]string{true: ", including ", false: ", "}[k == 0] + sv.Service
		}
		if len(x.list) > 0 {
			if others := x.list[0].alone(reports); others != "" {
				some += ". The directors disagree about the first service listed: " + others + ", but " +
					x.list[0].On + " sees fewer real servers up"
			}
		}
		s.note(x.verdict, x.code, s.Cluster, fmt.Sprintf("%d of %d services %s%s", x.n, s.Counts.All, x.what, some),
			"clusterctl services --down")
	}
}

func (c *ServiceCounts) add(t node.ServiceTally) {
	c.Partly += t.Partly
	c.Dead += t.Dead
}

// downShown is how many real servers, or services, a problem names.
const downShown = 3

// judgeService tells of all real servers that get no clients in one line.
func (s *Status) judgeService(sv ServiceStatus, reports []Report) {
	byOrder := sv.lostByOrder()
	remedies := []Remedy{{Command: []string{"clusterctl", "why", cmp.Or(sv.firstDown(), sv.Service)}}}
	todo := "check the real servers; for the history: " + shellescape.QuoteCommand(remedies[0].Command)
	if server := sv.firstDown(); server != "" {
		todo += "; to run the checks, as root on a director: clusterctl probe " + shellescape.Quote(server)
	}
	var out []string
	n := sv.Total - sv.Up
	if byOrder {
		n += sv.Taken
	}
	for _, rs := range sv.Servers {
		switch {
		case !rs.Up:
			why := cmp.Or(rs.Detail, "check failed")
			if rs.Judged != "" {
				why += "; " + rs.Judged
			}
			out = append(out, rs.Server+" ("+why+")")
		case byOrder && rs.Taken:
			out = append(out, rs.Server+" ("+rs.Order+")")
			remedies, todo = s.readyCommand(sv.On, rs.Server)
			continue
		}
		if rs.Order != "" && rs.Lowered == nil { // the director reports a lowered weight as a condition
			ready, text := s.readyCommand(sv.On, rs.Server)
			s.note(Healthy, problem.ServerOverride, sv.Service, fmt.Sprintf("%s: %s has an override (%s)", sv.Service,
				rs.Server, rs.Order), "to return it to service: "+text).as(rs.Server).Remedies = ready
		}
	}
	if sv.Up == sv.Total && !sv.Lost {
		return
	}
	v, text := Degraded, fmt.Sprintf("%s: %d of %d real servers down", sv.Service, n, sv.Total)
	switch {
	case sv.Up == 0:
		v, text = Critical, sv.Service+": no real server is up"
	case sv.Lost: // those that are up may be taken out, or weigh too little
		v, text = Critical, fmt.Sprintf("%s: service quorum %d lost with %s", sv.Service, sv.Quorum, sv.Share())
	}
	code := problem.ServersDown
	if v == Critical {
		code = problem.NoServers
	}
	others := sv.alone(reports)
	if others != "" && !byOrder {
		text += " as seen from " + sv.On
	}
	if len(out) > downShown {
		out = append(out[:downShown], fmt.Sprintf("and %d more", n-downShown))
	}
	if len(out) > 0 {
		text += ": " + strings.Join(out, ", ")
	}
	if others != "" && !byOrder {
		text, remedies = text+"; "+others, nil
		todo = fmt.Sprintf("check the route from %s to the real servers: on %s, run ip route get %v. To "+
			"fail over automatically in such cases, configure track_service", sv.On, sv.On,
			sv.firstDown())
	}
	if fault := s.ownFault(reports); fault != "" && sv.Up == 0 { // it sees no server because of that, and others most likely serve
		v, text, todo = Degraded, fmt.Sprintf("%s: %s cannot reach the real servers (%s)", sv.Service, s.From,
			fault), s.ownRemedy(reports)
		remedies = nil
	}
	s.note(v, code, sv.Service, text, todo).Remedies = remedies
}

// OmitsFailures reports whether Servers lacks real servers that are down. A status lists only the
// worst servers of a large service.
func (sv ServiceStatus) OmitsFailures() bool {
	down := 0
	for _, rs := range sv.Servers {
		if !rs.Up && !rs.Sorry {
			down++
		}
	}
	return down < sv.Total-sv.Up
}

// lostByOrder reports whether a service would have its quorum if nobody had taken servers out.
func (sv ServiceStatus) lostByOrder() bool {
	weight, listedWeight, omitted := 0, 0, sv.Up
	for _, rs := range sv.Servers {
		if listedWeight += rs.Weight; rs.Up {
			weight += rs.Weight
			omitted--
		}
	}
	if omitted > 0 && len(sv.Servers) > 0 { // healthy servers without a row count with the mean weight
		weight += omitted * listedWeight / len(sv.Servers)
	}
	return sv.Lost && sv.Taken > 0 && weight >= sv.Quorum
}

// alone says what other directors see of a service if they reach real servers that are down for the
// one whose view is shown, and have had the time to notice it as well.
func (sv ServiceStatus) alone(reports []Report) string {
	var same []string
	most := 0
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		if r.Member.Name == sv.On {
			if !slices.ContainsFunc(sv.Servers, func(rs node.RealServerStatus) bool {
				return !rs.Up && r.Status.Time.Sub(rs.Since) > sv.Patience
			}) {
				return ""
			}
			continue
		}
		up := sees(r.Status, sv)
		if up > most {
			same, most = nil, up
		}
		if up == most && up > sv.Up {
			same = append(same, r.Member.Name)
		}
	}
	if len(same) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %s %d/%d up", strings.Join(same, ", "),
		map[bool]string{true: "sees", false: "see"}[len(same) == 1], most, sv.Total)
}

// sees is how many real servers of a service are up by this director's own checks.
func sees(s *api.NodeStatus, sv ServiceStatus) int {
	for _, o := range s.Services {
		if o.Service != sv.Service {
			continue
		}
		if o.Suspended || slices.ContainsFunc(o.Servers,
			func(rs node.RealServerStatus) bool { return rs.Detail == node.NotChecked }) {
			return 0
		}
		return o.Up
	}
	c := s.Counts // of many services only the worst have a row
	if c.Here.Services+c.Anywhere.Services+c.Away.Services == c.All &&
		c.Away.Dead+c.Away.Partly+c.Anywhere.Dead+c.Anywhere.Partly == 0 {
		return sv.Total
	}
	return 0
}

func (sv ServiceStatus) firstDown() string {
	for _, rs := range sv.Servers {
		if a, err := netip.ParseAddrPort(rs.Server); err == nil && !rs.Up {
			return a.Addr().String()
		}
	}
	return ""
}

// ownerOf takes the address out of "tcp 192.168.2.240:80".
func ownerOf(owner map[netip.Addr]string, service string) string {
	_, ap, _ := strings.Cut(service, " ")
	if a, err := netip.ParseAddrPort(ap); err == nil {
		return owner[a.Addr()]
	}
	return ""
}

// mergeHomeless reports services whose address no director holds. An unreachable director may
// still hold it.
func (s *Status) mergeHomeless(reports []Report) {
	lack := map[string]int{}
	directors := 0
	for _, r := range reports {
		if r.Member.Witness {
			continue
		}
		directors++
		if r.Status == nil {
			return
		}
		for _, c := range r.Status.Conditions {
			if c.Kind == node.EventServiceAddress {
				lack[c.Subject]++
			}
		}
	}
	for _, a := range slices.Sorted(maps.Keys(lack)) {
		if lack[a] == directors {
			s.note(Degraded, problem.Homeless, a, "no director holds the address "+a+", so clients cannot reach its "+
				"virtual_server",
				"add the address to a virtual_ipaddress block, or remove the virtual_server: "+
					"clusterctl edit")
		}
	}
}
