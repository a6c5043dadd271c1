package demo

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/netip"
	"strings"
)

// ecmpReport is the result of the active-active demo.
type ecmpReport struct {
	OK             bool            `json:"ok"`
	Error          string          `json:"error,omitempty"` // of one broken connection
	Level          Level           `json:"level"`
	LevelReason    string          `json:"level_reason"`
	Router         string          `json:"router"`
	VIP            netip.Addr      `json:"vip"`
	Fault          Fault           `json:"fault"`
	Failed         string          `json:"failed_director"`
	RerouteSeconds float64         `json:"reroute_seconds"`
	Directors      []directorShare `json:"directors"`
	Connections    int             `json:"connections"`
	Survived       int             `json:"survived"`
	Capture        string          `json:"capture"`
	Logs           string          `json:"logs"`
}

type directorShare struct {
	Name   string `json:"name"`
	Before share  `json:"before"`
	After  share  `json:"after"`
}

// share is the part of the client's packets that one director's IPVS has counted.
type share struct {
	Packets uint64  `json:"packets"`
	Percent float64 `json:"percent"`
}

func (s *share) setPercent(total uint64) {
	s.Percent = math.Round(1000*float64(s.Packets)/float64(max(total, 1))) / 10
}

// conclude fills in the percentages and the verdict.
func (r *ecmpReport) conclude(broken int, why error) {
	r.OK, r.Survived = broken == 0, r.Connections-broken
	if why != nil {
		r.Error = why.Error()
	}
	var before, after uint64
	for _, d := range r.Directors {
		before, after = before+d.Before.Packets, after+d.After.Packets
	}
	for i := range r.Directors {
		r.Directors[i].Before.setPercent(before)
		r.Directors[i].After.setPercent(after)
	}
}

// write prints the report. It returns an ExitError if a connection broke.
func (r *ecmpReport) write(w io.Writer, asJSON bool) (err error) {
	if asJSON {
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		err = enc.Encode(r)
	} else {
		_, err = io.WriteString(w, r.text())
	}
	switch {
	case err != nil:
		return fmt.Errorf("report: %w", err)
	case !r.OK:
		return &ExitError{1}
	}
	return nil
}

func (r *ecmpReport) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "\nlevel      %s\n", r.Level)
	fmt.Fprintf(&b, "router     %s removed the route via %s after %.1f s (BFD is slowed to %d x %d ms in "+
		"this lab)\n",
		r.Router, r.Failed, r.RerouteSeconds, bfdMultiplier, bfdInterval.Milliseconds())
	fmt.Fprintf(&b, "share       before    after   (of the packets to %s)\n", r.VIP)
	for _, d := range r.Directors {
		fmt.Fprintf(&b, "  %-8s %5.1f %%  %5.1f %%\n", d.Name, d.Before.Percent, d.After.Percent)
	}
	fmt.Fprintf(&b, "held open  %d connections were open before the fault, %d survived\n", r.Connections, r.Survived)
	fmt.Fprintf(&b, "capture    %s\nlogs       %s\n", r.Capture, r.Logs)
	if r.OK {
		b.WriteString("result     ok: no connection broke\n")
	} else {
		fmt.Fprintf(&b, "result     FAILED: %d of the connections broke, for example:\n%s\n",
			r.Connections-r.Survived, r.Error)
	}
	return b.String()
}
