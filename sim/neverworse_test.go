package sim

import (
	"strings"
	"testing"

	"quorate/node"
)

// altered is our machine with its actions rewritten.
type altered struct {
	Machine
	rewrite func(node.Action) []node.Action
}

func (m altered) Ready() (out []node.Action) {
	for _, a := range m.Machine.Ready() {
		out = append(out, m.rewrite(a)...)
	}
	return out
}

func TestNeverWorse(t *testing.T) {
	conf := strings.Replace(oneVIP, "interface eth0", "interface eth0\n    higher_prio_send_advert\n    notify /bin/true", 1)
	unchanged := func(a node.Action) []node.Action { return []node.Action{a} }
	noAnnouncements := func(a node.Action) []node.Action {
		if _, ok := a.(node.SendARP); ok {
			return nil
		}
		return unchanged(a)
	}
	extraScript := func(a node.Action) []node.Action {
		if n, ok := a.(node.Notify); ok && n.State == "MASTER" {
			n.State = "MASTER_RX_LOWER_PRI"
			return []node.Action{a, n}
		}
		return unchanged(a)
	}
	// After the restart only ours resumes as master, so the crash meets different advert phases.
	const diverging = "kill d1;run 200ms;start d1;run 15s;crash d1"
	for _, tt := range []struct {
		name, faults, want string
		rewrite            func(node.Action) []node.Action
	}{
		{"equal runs", "crash d1", "ok: same as plain VRRP", unchanged},
		{"equal losses", "loss d1>c1 1/3 timed", "ok: same as plain VRRP", unchanged},
		{"a black hole", "crash d1", "VRRP: c1 had no answer", noAnnouncements},
		{"a black hole is not chance", diverging, "VRRP: c1 had no answer", noAnnouncements},
		{"rx_lower_pri without a second master", "crash d1", "d1 ran the MASTER_RX_LOWER_PRI notify script",
			extraScript},
		{"no fault", "run 1s", "nothing to compare", unchanged},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &Session{NewMachine: func() Machine { return altered{node.NewElector(), tt.rewrite} }}
			for line := range strings.SplitSeq("world nodes=(d1,d2) client=c1 delay=200us;arp-cache c1 4h;conf d1 d2;"+
				"run 10s;load c1 10.0.0.100;run 100ms;"+tt.faults+";run 5s", ";") {
				input := ""
				if strings.HasPrefix(line, "conf") {
					input = conf
				}
				if _, err := s.Exec(line, input); err != nil {
					t.Fatal(err)
				}
			}
			got, err := s.Exec("expect never-worse", "")
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
