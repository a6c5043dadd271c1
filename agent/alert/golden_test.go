package alert

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/api/health"
	"quorate/node"
)

// TestGolden plays what happens to a cluster of three, and shows the messages that people get.
//
//	lead d1|nobody                   who leads the cluster
//	kill d1, start d1                its process
//	owner VI_1 d1 [order]            takes its addresses, by an operator's order
//	server SERVICE > SERVER [why]    a real server is down for that reason, or up
//	problem VERDICT CODE SUBJECT: TEXT -> TODO; solved SUBJECT
//	                                 SUBJECT may be directors (d1, d2), or end with them (VI_1 on d1)
//	silent d1, heard d1              it does not answer, and what it says of itself is not known
//	rename OLD > NEW                 an instance or a service
//	both VI_1 VI_9                   some directors have another name for it
//	remove VI_1                      or a service
//	broken, works                    nobody takes messages, or somebody does again
//	cut                              directors do not hear each other until somebody else leads
//	lost                             who sends something dies before others hear of it
//	pass 20s
//
// flap and services are commands of their own, see there.
func TestGolden(t *testing.T) {
	datadriven.Walk(t, "testdata/machine", func(t *testing.T, path string) {
		var out strings.Builder
		var w *world
		w = newWorld(func(who string, s Send) {
			m := NewMessage(s.Alerts, w.status(), nil)
			m.Cluster, m.From, m.Time = "fra", who, w.wall()
			fmt.Fprintf(&out, "%v %s\n", w.now, m.Title())
			for line := range strings.Lines(m.Text()) {
				if line != "\n" {
					out.WriteString("  | " + line)
				}
			}
		}, "d1", "d2", "d3")
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			out.Reset()
			switch d.Cmd {
			case "flap":
				w.flap(d.CmdArgs[0].Key, d.CmdArgs[1].Key)
			case "services":
				w.fail(d.CmdArgs[0].Key)
			}
			for line := range strings.Lines(d.Input) {
				if err := w.play(strings.TrimSpace(line)); err != nil {
					t.Fatalf("%s: %v", d.Pos, err)
				}
			}
			if out.Len() == 0 {
				return "nobody is told anything\n"
			}
			return out.String()
		})
	})
}

// flap moves an instance so many times, every 20 seconds.
func (w *world) flap(instance, times string) {
	n, _ := strconv.Atoi(times)
	for k := range n {
		w.owner(instance, []string{"d2", "d1"}[k%2], "")
		w.pass(20 * time.Second)
	}
}

// fail has so many services lose their only server, one after the other.
func (w *world) fail(services string) {
	n, _ := strconv.Atoi(services)
	for k := range n {
		w.servers[fmt.Sprintf("tcp 10.0.2.%d:80 > 10.0.1.1:80", k)] = "no route to host"
		w.pass(100 * time.Millisecond)
	}
	w.pass(time.Minute)
}

func (w *world) play(line string) error {
	word, rest, _ := strings.Cut(line, " ")
	words := strings.Fields(rest)
	switch word {
	case "lead":
		w.cut = false
		w.lead(strings.TrimPrefix(rest, "nobody"))
	case "cut":
		w.cut = true
	case "kill":
		w.kill(rest)
	case "start":
		w.start(rest)
	case "owner":
		w.owner(words[0], words[1], strings.Join(words[2:], ""))
	case "server":
		service, server, _ := strings.Cut(rest, " > ")
		server, why, _ := strings.Cut(server, " ")
		w.servers[service+" > "+server] = why
	case "problem":
		verdict, text, _ := strings.Cut(rest, " ")
		code, text, _ := strings.Cut(text, " ")
		text, todo, _ := strings.Cut(text, " -> ")
		subject, detail, _ := strings.Cut(text, ": ")
		p := health.Problem{Verdict: health.Verdict(verdict), Code: health.Code(code), Subject: subject, Text: text,
			Detail: detail, Todo: todo}
		of, on, ok := strings.Cut(subject, " on ")
		if !ok {
			on = subject
		}
		if on[0] == 'd' {
			p.On = strings.Split(on, ", ")
		}
		if ok {
			p.Subject = of
		}
		w.problems = append(w.problems, p)
	case "solved":
		var left []health.Problem
		for _, p := range w.problems {
			if p.Subject != rest {
				left = append(left, p)
			}
		}
		w.problems = left
	case "silent", "heard":
		delete(w.silent, rest)
		if word == "silent" {
			w.silent[rest] = true
		}
	case "both":
		v := w.vips[words[0]]
		v.Instance = words[1]
		w.vips[words[1]] = v
		w.step(w.leader, Entry{node.Entry{Time: w.wall(), Instance: words[1], Event: node.EventConfigRenamed}})
	case "remove":
		delete(w.vips, rest)
		maps.DeleteFunc(w.servers, func(name, _ string) bool { return strings.HasPrefix(name, rest+" > ") })
	case "rename":
		was, is, _ := strings.Cut(rest, " > ")
		w.rename(was, is)
	case "broken":
		w.broken = true
	case "works":
		w.broken = false
	case "lost":
		w.lost = true
	case "pass":
		d, err := time.ParseDuration(rest)
		w.pass(d)
		return err
	default:
		return fmt.Errorf("no such word: %s", word)
	}
	return nil
}
