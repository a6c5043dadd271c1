package demo

import (
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestECMPReport(t *testing.T) {
	for broken, why := range []error{nil, io.EOF} {
		r := ecmpReport{Router: "bird", VIP: ecmpService.VIP, Failed: "d1", Connections: 10,
			Directors: []directorShare{{"d1", share{Packets: 1}, share{}},
				{"d2", share{Packets: 2}, share{Packets: 7}}}}
		r.conclude(broken, why)
		var text, data strings.Builder
		for _, err := range []error{r.write(&text, false), r.write(&data, true)} {
			var exit *ExitError
			if errors.As(err, &exit) != (broken > 0) {
				t.Errorf("%d broken: error %v", broken, err)
			}
		}
		if got := text.String(); !strings.Contains(got, " 33.3 %    0.0 %\n") ||
			!strings.Contains(got, " 66.7 %  100.0 %\n") || strings.Contains(got, "FAILED") != (broken > 0) {
			t.Errorf("%d broken:\n%s", broken, got)
		}
		var got ecmpReport
		if err := json.Unmarshal([]byte(data.String()), &got); err != nil || got.Survived != 10-broken {
			t.Errorf("%d broken: %v\n%s", broken, err, &data)
		}
	}
}

func TestECMPOptions(t *testing.T) {
	for want, o := range map[string]Options{
		"needs --ecmp":     {Router: "frr"},
		"want frr or bird": {ECMP: true, Router: "quagga"},
	} {
		if err := o.completeECMP(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	_, _, err := Options{ECMP: true, Level: VIP}.chooseLevel()
	if err == nil || !strings.Contains(err.Error(), "needs IPVS") {
		t.Errorf("--level vip: %v", err)
	}
}
