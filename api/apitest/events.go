package apitest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/vrrp"
)

// Events reads the journals of all directors, one line of input per entry:
//
//	1.2 d1 VI_1 vrrp.master BACKUP>MASTER preempt 7 priority 100 > 90     second, director, instance, event, states, reason, cause, detail
//
// "-" stands for nothing, "~" for a blank, and first:EVENT is one with node.Entry.First. A state
// may end with /0.3s, the time without an owner, a reason with /CASE and a cause with /TRIGGER.
// Director dN is at 10.0.0.N.
func Events(input string) (*api.Events, error) {
	var es []node.Entry
	for line := range strings.Lines(input) {
		w := strings.SplitN(strings.TrimSpace(line), " ", 8)
		if len(w) != 8 {
			return nil, fmt.Errorf("line %q", line)
		}
		for k := range w {
			w[k] = strings.ReplaceAll(w[k], "~", " ")
			if w[k] == "-" {
				w[k] = ""
			}
		}
		at, err := strconv.ParseFloat(w[0], 64)
		number, trigger, _ := strings.Cut(w[6], "/")
		cause, cerr := strconv.ParseUint(number, 10, 64)
		if err != nil || cerr != nil {
			return nil, fmt.Errorf("line %q", line)
		}
		states, gap, _ := strings.Cut(w[4], "/")
		from, to, _ := strings.Cut(states, ">")
		event, first := strings.CutPrefix(w[3], "first:")
		e := node.Entry{Time: Now.Add(time.Duration(at * float64(time.Second))), Node: w[1], Instance: w[2],
			Event: node.EventKind(event), First: first, From: from, To: to, Reason: w[5], Cause: cause,
			Trigger: trigger, Detail: w[7]}
		reason, which, _ := strings.Cut(e.Reason, "/")
		e.Reason, e.Facts.Case = reason, vrrp.Case(which)
		e.Gap, _ = time.ParseDuration(gap)
		es = append(es, e)
	}
	slices.SortStableFunc(es, func(a, b node.Entry) int { return a.Time.Compare(b.Time) })
	return &api.Events{Entries: es, Silent: map[string]string{}, Failures: map[string]problem.Failure{},
		Addresses: map[string]string{"10.0.0.1": "d1", "10.0.0.2": "d2", "10.0.0.3": "d3"}}, nil
}
