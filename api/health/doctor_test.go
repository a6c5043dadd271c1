package health_test

import (
	"slices"
	"strings"
	"testing"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/rules/problem"
	"quorate/node/doctor"
)

func TestDoctorReportsAnUnusableEtcd(t *testing.T) {
	for input, want := range map[string]bool{"etcd d1 error=connection_refused\nquorum no": true, "etcd d1": false} {
		r := doctor.Report{Host: "d1"}
		health.Merge("d1", reports(t, "node d1\nnode d2\n"+input), apitest.Now).AddFindings(&r)
		got := slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool {
			return f.Check == string(problem.NoQuorum) && f.Harm == doctor.Warning &&
				strings.Contains(f.Found, "connection refused")
		})
		if got != want {
			t.Errorf("%q: doctor finds %+v", input, r.Findings)
		}
	}
}
