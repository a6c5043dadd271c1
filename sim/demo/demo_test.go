package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"

	"quorate/internal/harness/lab"
)

// The best level that works is taken, and what a user asked for is taken or refused, never
// replaced.
func TestChoose(t *testing.T) {
	yes := func() error { return nil }
	noIPVS := func() error { return errors.New("no ip_vs") }
	noUML := func() error { return errors.New("no linux.uml") }
	for _, c := range []struct {
		want        Level
		ipvs, guest func() error
		level       Level
		text        string // in the reason or the error
	}{
		{Auto, yes, yes, Netns, "this kernel has IPVS"},
		{Auto, noIPVS, yes, UML, "netns unavailable: no ip_vs"},
		{Auto, noIPVS, noUML, VIP, "netns unavailable: no ip_vs; no linux.uml"},
		{Netns, noIPVS, yes, "", "level netns: no ip_vs"},
		{UML, yes, noUML, "", "--level uml: no linux.uml"},
		{UML, yes, yes, UML, "set with --level"},
		{VIP, yes, yes, VIP, "set with --level"},
	} {
		level, why, err := choose(c.want, c.ipvs, c.guest)
		if level != c.level || (err != nil) != (c.level == "") || !strings.Contains(fmt.Sprint(why, err),
			c.text) {
			t.Errorf("%s: %q %q %v, want %q and %q", c.want, level, why, err, c.level, c.text)
		}
	}
}

// The report says what happened in order, and is an error unless the client was served again by
// another director.
func TestReport(t *testing.T) {
	good := func() *report {
		began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		at := func(ms time.Duration) time.Time { return began.Add(ms * time.Millisecond) }
		return &report{
			level: UML, why: "netns unavailable: no ip_vs", fault: Kill, began: began, hit: 10 * time.Second,
			from:     "d1",
			to:       "d2",
			believed: "d2", verdict: "DEGRADED", recovered: true, pcap: "/k/lan.pcapng", logs: "/k",
			measure: lab.Summarize([]lab.Exchange{{Sent: at(9000), Done: at(9005), Server: "rs1"},
				{Sent: at(10100), Done: at(11100), Err: errors.New("timed out")},
				{Sent: at(13700), Done: at(13710), Server: "rs2"}}, interval),
			moves: []move{{4 * time.Second, "d1", true}, {13600 * time.Millisecond, "d2", true}},
			entries: []entry{{Time: began.Add(13590 * time.Millisecond), Node: "d2", Instance: "VI_1",
				From: "BACKUP",
				To:   "MASTER", Reason: "master_down", Detail: "no advert"}},
			held: 16, survived: 16,
		}
	}
	var out bytes.Buffer
	if err := good().write(&out); err != nil {
		t.Fatal(err)
	}
	const want = `
level      uml (netns unavailable: no ip_vs)
timeline   seconds since the fault
     -6.00  d1: kernel has 192.168.2.240
     +0.00  d1: kill -9
     +0.10  client: sent the first request that was lost (timed out)
     +0.10  client: sent the last request that was lost
     +3.59  d2: VI_1 BACKUP -> MASTER, master_down: no advert
     +3.60  d2: kernel has 192.168.2.240
     +3.71  client: first successful response after the gap
owner      d1 -> d2   (clusterctl status on d2: owner d2, DEGRADED)
requests   3 sent, 1 lost
gap        3.61 s from the first lost request (+0.10 s) until losses ended (+3.71 s)
client     got no CPU time for 3.60 s, starting at +0.10 s; it measured nothing meanwhile
held open  16 connections were open before the fault, 16 survived
served by  rs1 1 rs2 1
see also   clusterctl demo --level vip: reboot a web server's host without a broken connection
capture    /k/lan.pcapng   (tshark -r /k/lan.pcapng -Y 'vrrp || arp')
logs       /k
result     ok: the client was served again
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}
	for text, spoil := range map[string]func(*report){
		"still losing requests":        func(r *report) { r.recovered = false },
		"is still the owner":           func(r *report) { r.to = "d1" },
		"status shows d1 as the owner": func(r *report) { r.believed = "d1" },
		"no request was served": func(r *report) {
			r.measure = lab.Summary{}
		},
		"1 of 16 open connections were lost": func(r *report) { r.survived = 15 },
	} {
		r := good()
		spoil(r)
		if err := r.write(io.Discard); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %q", err, text)
		}
	}
}

// Requests that a retransmission saves do not shorten the gap.
func TestGapSpansAllLosses(t *testing.T) {
	began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	var requests []lab.Exchange
	for n := range 44 {
		sent := began.Add(time.Duration(n) * interval)
		e := lab.Exchange{Sent: sent, Done: sent.Add(requestTimeout), Err: errors.New("timed out")}
		switch {
		case n == 43:
			e.Done, e.Err = sent.Add(10*time.Millisecond), nil
		case n%4 == 3: // so at most three requests in a row, or 0.15 s, are lost
			e.Err = nil
		}
		requests = append(requests, e)
	}
	for want, seen := range map[string][]lab.Exchange{
		"gap        2.16 s from the first lost request (+0.00 s) until losses ended (+2.16 s)\n": requests,
		"gap        from the first lost request (+0.00 s) to the end of the run\n":               requests[:43],
	} {
		var out strings.Builder
		_ = (&report{began: began, measure: lab.Summarize(seen, interval)}).write(&out) // TestReport has the verdicts
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s", want, &out)
		}
	}
}

// Options that cannot work are refused before anything is opened.
func TestOptions(t *testing.T) {
	files := fstest.MapFS{exampleLVS: {}, exampleVIP: {}}
	for _, c := range []struct {
		o    Options
		want string
	}{
		{Options{Level: "moon"}, `--level "moon": want auto, netns, uml or vip`},
		{Options{Fault: "flood"}, `--fault "flood": want power, cable, route, kill or hang`},
		{Options{BinDir: t.TempDir(), Examples: files}, "remedy: reinstall quorate"},
	} {
		if err := Run(context.Background(), c.o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.o, err, c.want)
		}
	}
}
