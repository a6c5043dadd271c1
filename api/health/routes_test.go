package health_test

import (
	"net/netip"
	"testing"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/rules/problem"
	"quorate/node/announce"
	"quorate/node/doctor"
)

func TestDoctorReportsADrainedSite(t *testing.T) {
	list := reports(t, "node d1\nnode d2\nnode d3")
	for _, r := range list {
		r.Status.Workers = append(r.Status.Workers, api.WorkerStatus{Worker: "checker", Alive: true, Seen: apitest.Now})
		r.Status.BGP = &announce.Status{Routes: []announce.RouteStatus{
			{VIP: netip.MustParseAddr("198.51.100.10"), State: announce.Drained, NoLastResort: true}}}
	}
	st, r := health.Merge("d1", list, apitest.Now), doctor.Report{Host: "d1"}
	st.AddFindings(&r)
	for _, f := range r.Findings {
		if f.Check == string(problem.RouteDrained) && f.Harm == doctor.Warning && st.Verdict == health.Degraded {
			return
		}
	}
	t.Errorf("status is %s, and doctor finds %+v", st.Verdict, r.Findings)
}
