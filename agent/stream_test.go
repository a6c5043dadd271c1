package agent

import (
	"fmt"
	"slices"
	"testing"

	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/node/host/supervisor"
)

// What a checker worker publishes reaches those of all other members under the name of its
// director, whatever it says of itself, until that is removed from the cluster.
func TestStreams(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 3)
	heard := func(by *member, from, topic string) (m supervisor.Message) {
		by.checker.set(func() { m = by.checker.state[from+" "+topic] })
		return m
	}
	poll.Eventually(t, "the workers know the members", func() error {
		for _, m := range ms {
			if got := heard(m, m.name, ""); got.Kind != supervisor.KindMembers ||
				!slices.Equal(got.Members, []string{"d1", "d2", "d3"}) {
				return fmt.Errorf("%s: %+v", m.name, got)
			}
		}
		return nil
	})
	publish := func(what string) {
		for _, m := range ms {
			m.checker.out <- supervisor.Message{Kind: supervisor.KindState, Worker: "checker", Member: "d1",
				Topic: "checks/0", Data: []byte(m.name + what)}
		}
	}
	poll.Eventually(t, "everybody hears the others", func() error {
		publish(" 1")
		for _, m := range ms {
			for _, o := range ms {
				if got := string(heard(m, o.name, "checks/0").Data); m != o && got != o.name+" 1" {
					return fmt.Errorf("%s hears of %s: %q", m.name, o.name, got)
				}
			}
		}
		return nil
	})
	st.set(func() {
		st.members = slices.DeleteFunc(st.members, func(m cluster.Member) bool {
			if m.Name == "d3" {
				st.removed = append(st.removed, m.ID)
			}
			return m.Name == "d3"
		})
	})
	poll.Eventually(t, "the others go on", func() error {
		publish(" 2")
		if got := string(heard(ms[0], "d2", "checks/0").Data); got != "d2 2" {
			return fmt.Errorf("%q", got)
		}
		if got := heard(ms[0], "d1", ""); !slices.Equal(got.Members, []string{"d1", "d2"}) {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
	if got := string(heard(ms[0], "d3", "checks/0").Data); got != "d3 1" {
		t.Errorf("the removed member is heard: %q", got)
	}
}

// Two directors that are told to judge together are told that they do not.
func TestFewJudges(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	r := request("few", "10.0.0.1")
	for name, text := range r.Files {
		r.Files[name] = text + "\nglobal_defs {\n shared_checks 3\n}\n"
	}
	told := false
	_, err := ms[0].Push(t.Context(), r, func(e api.PushEvent) {
		told = told || slices.ContainsFunc(e.Diagnostics,
			func(d config.Diagnostic) bool { return d.Code == "few-judges" })
	})
	if err != nil || !told {
		t.Errorf("warned %v, %v", told, err)
	}
}
