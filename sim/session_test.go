package sim

import (
	"errors"
	"io"
	"strings"
	"testing"

	"quorate/sim/scenario"
)

const oneVIP = `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    virtual_ipaddress {
        10.0.0.100
    }
}`

// prepared runs verbs that must succeed; a verb conf gets oneVIP.
func prepared(t testing.TB, verbs ...string) *Session {
	t.Helper()
	s, _ := newSession()
	for _, v := range verbs {
		input := ""
		if strings.HasPrefix(v, "conf") {
			input = oneVIP
		}
		if _, err := s.Exec(v, input); err != nil {
			t.Fatalf("%s: %v", v, err)
		}
	}
	return s
}

// What a directive says may be impossible in the world as it is. What can never be right is in the
// golden files of package scenario.
func TestMistakesAreExplained(t *testing.T) {
	tests := []struct{ line, input, want string }{
		{"crahs d1", "", `unknown verb "crahs": did you mean crash?`},
		{"crash d9", "", "crash: no host \"d9\": expected one of d1 d2 c1\nusage: crash HOST…"},
		{"world nodes=(d1)", "", "a scenario can have only one \"world\" line"},
		{"conf d1", "vrrp_instance X {\n  interfase eth0\n}", `line 2 of the configuration, column 3: interfase`},
		{"conf d1", "", "no vrrp_instance for d1"},
		{"conf c1", oneVIP, "c1 is not a director"},
		{"stop c1", "", "c1 is a client and runs no daemon"},
		{"start d1", "", "d1 is already running"},
		{"resume d1", "", "d1 is not paused"},
		{"nic d1 down eth7", "", `d1 has no interface "eth7"`},
		{"cut d1>d9", "", `no host "d9"`},
		{"cut d1>d2 dev=eth7", "", `no interface "eth7": expected an interface of the simulated hosts, such as eth0`},
		{"split {d1}/{d2}", "", "c1 is not on any side: list every host"},
		{"split {d1 c1}/{d1 d2}", "", "d1 is on two sides"},
		{"script d1 chk exit=1", "", `d1 has no vrrp_script "chk"`},
		{"load d1 10.0.0.100", "", "d1 is a director: expected a client"},
		{"expect owner=d7", "", `no host "d7"`},
		{"expect owner=d1 vip=10.0.0.9", "", "10.0.0.9 is not a configured VIP: " +
			"expected one of [10.0.0.100]"},
		{"expect client=c1 outage<=1s", "", "client c1 has no matching"},
		{"", "", "empty directive"},
	}
	for _, tt := range tests {
		t.Run(tt.line, func(t *testing.T) {
			s := prepared(t, "world nodes=(d1,d2) client=c1", "conf d1 d2")
			out, err := s.Exec(tt.line, tt.input)
			switch {
			case err == nil:
				t.Errorf("accepted, printed %q", out)
			case errors.Is(err, scenario.ErrExpect):
				t.Errorf("counts as a failed expectation: %v", err)
			case !strings.Contains(err.Error(), tt.want):
				t.Errorf("got  %v\nwant %s", err, tt.want)
			}
		})
	}
}

func TestWorldMistakes(t *testing.T) {
	for line, want := range map[string]string{
		"run 1s":                          "must start with a \"world\" line (usage: world nodes=",
		"world nodes=(d1,d1)":             "duplicate host name",
		"world nodes=(d1) client=d1":      "duplicate host name",
		"world nodes=(d1) net=10.0.0.0/8": "expected an IPv4 /24",
	} {
		s, _ := newSession()
		if _, err := s.Exec(line, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", line, err, want)
		}
	}
}

// An expectation that does not hold must fail and say what is the case instead.
func TestExpectationsFail(t *testing.T) {
	tests := []struct {
		verbs      []string
		line, want string
	}{
		{[]string{"run 5s"}, "expect owner=d2", "10.0.0.100 is owned by d1, expected owner=d2"},
		{[]string{"run 5s"}, "expect owners=0", "is owned by d1, expected owners=0"},
		{[]string{"run 5s"}, "expect owner=d1 within=3s", "too late, at +3.414 (3.414s after the last fault); " +
			`the scenario expects "within=3s"`},
		{[]string{"run 1s"}, "expect owners=1", "has no owner, expected owners=1"},
		{[]string{"run 5s", "load c1 10.0.0.100", "run 1s", "crash d1", "run 5s"},
			"expect client=c1 outage<=1s", "on 10.0.0.100; the scenario expects \"outage<=1s\""},
		{[]string{"run 5s", "load c1 10.0.0.100", "run 1s", "crash d1", "run 1s"},
			"expect client=c1 outage<=500ms", "c1 had an outage of 1.019s"},
		{[]string{"run 5s", "load c1 10.0.0.100", "run 1s", "crash d1", "run 1s"},
			"expect client=c1 served=d1", `last answer from "d1", 1.019s ago`},
		{[]string{"run 5s", "load c1 10.0.0.100", "run 1s"}, "expect client=c1 served=d2", `last answer from "d1"`},
		{[]string{"run 5s"}, "expect event=vrrp.master node=d2", "vrrp.master events since the last fault " +
			"is 0; the scenario expects \"count>=1\""},
		{[]string{"run 5s"}, "expect event=vrrp.master count=0", "vrrp.master events since the " +
			"last fault is 1"},
		{[]string{"run 5s"}, "expect event=vrrp.master reason=preempt", "events since the last fault is 0"},
		{[]string{"run 5s"}, "expect event=vrrp.master within=1s", "the first vrrp.master event " +
			"occurred 3.414s after"},
		{[]string{"run 5s"}, "expect rejected=auth node=d1", "d1 has rejected 0 adverts with reason auth; " +
			`the scenario expects "count>=1"`},
		{[]string{"run 5s"}, "expect adverts=d2 gap<=1s", "d2 is not sending adverts"},
		{[]string{"run 10s"}, "expect adverts=d1 gap<=900ms", "d1 had a gap of 1.000s between " +
			"adverts for VRID 51"},
		{[]string{"run 5s", "pause d1", "run 3s"}, "expect adverts=d1 gap<=1s", "d1 had a gap of 3.585s " +
			"between adverts"},
		{[]string{"run 5s", "addr c1 add 10.0.0.100", "run 10s"}, "check", "S1 exclusive: VIOLATED"},
		{[]string{"run 5s"}, "check violated", "but all invariants hold:\nS1 exclusive: ok"},
		{[]string{"run 1s"}, "check", "VIOLATED: the VIP has no owner, although directors are reachable"},
	}
	for _, tt := range tests {
		t.Run(strings.Join(append(tt.verbs, tt.line), "; "), func(t *testing.T) {
			s := prepared(t, append([]string{"world nodes=(d1,d2) client=c1", "conf d1 d2"}, tt.verbs...)...)
			out, err := s.Exec(tt.line, "")
			if !errors.Is(err, scenario.ErrExpect) || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("printed %q, error %v\nwant %s", out, err, tt.want)
			}
		})
	}
}

func TestPcapNeedsAPlace(t *testing.T) {
	s := prepared(t, "world nodes=(d1)")
	s.Create = nil
	if _, err := s.Exec("pcap x.pcapng", ""); err == nil ||
		!strings.Contains(err.Error(), "no output directory") {
		t.Errorf("no Create: %v", err)
	}
	full := errors.New("no space left on device")
	s.Create = func(string) (io.Writer, error) { return failingWriter{full}, nil }
	if _, err := s.Exec("pcap x.pcapng", ""); !errors.Is(err, full) {
		t.Errorf("full disk: %v", err)
	}
}

type failingWriter struct{ err error }

func (f failingWriter) Write([]byte) (int, error) { return 0, f.err }

// An error names the file, the line and the column, and points at the place.
func TestMistakesHaveAPlace(t *testing.T) {
	const world = "world nodes=(d1) client=c1\n----\n\n"
	for text, want := range map[string]string{
		world + "crash d2\n----\n": "x.txt:4:7: crash: no host \"d2\": " +
			"expected one of d1 c1\n    crash d2\n          ^\nusage: crash HOST…",
		world + "crahs d1\n----\n": "x.txt:4:1: unknown verb",
		world + "run \\\n  5\n----\n": "x.txt:5:3: run: \"5\" is not a duration: " +
			"expected a number with a unit, such as 20ms, 1.5s or 2m\n      5\n      ^",
		world + "pause d1 5s\n----\n": "x.txt:4:7: pause: " +
			"no daemon is running on d1",
		world + "cut d1>c1 hard=1\n----\n": "x.txt:4:11: cut: " +
			"unexpected argument hard=1\n    cut d1>c1 hard=1\n              ^",
		world + "run\n----\n": "x.txt:4:1: run: " +
			"expected a duration",
		world + "conf d1\nvrrp_instance X {\n  interfase eth0\n}\n----\n": "interfase",
	} {
		sc, err := scenario.Parse("x.txt", text)
		if err != nil {
			t.Fatal(err)
		}
		s, _ := newSession()
		_, err = s.Play(sc, nil)
		var m *scenario.Mistake
		if !errors.As(err, &m) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot  %v\nwant %s", text, err, want)
		}
	}
}

// A mistake in a configuration is at its line of the scenario.
func TestMistakeInConf(t *testing.T) {
	sc, err := scenario.Parse("x.txt", "world nodes=(d1)\n----\n\nconf d1\n\n"+
		strings.Replace(oneVIP, "interface eth0",
			"interface eth0\n    garp_master_dilay 3", 1)+"\n----\n")
	if err != nil {
		t.Fatal(err)
	}
	s, _ := newSession()
	_, err = s.Play(sc, nil)
	var m *scenario.Mistake
	if !errors.As(err, &m) || m.Line != 8 || m.Column != 5 ||
		!strings.Contains(m.Source, "garp_master_dilay") {
		t.Errorf("got %v", err)
	}
}

func FuzzSession(f *testing.F) {
	for _, seed := range []string{
		"world nodes=(d1,d2) client=c1\n----\n\nconf d1 d2\n" + oneVIP +
			"\n----\n\nrun 5s\n----\n\ncrash d1\n----\n\nrun 4s\n----\n\ncheck\n----\n",
		"world nodes=(a,b) lans=2 shuffle\n----\n\nsplit {a}/{b}\n----\n\nloss *>* 1/2\n----\n\nnic a down eth1\n----\n",
		"world nodes=d1 net=1.2.3.0/24\n----\n----\nx\n----\n----\n",
		"world nodes=(x=(y),z)\n----\n\nexpect owner<=\n----\n",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		sc, err := scenario.Parse("fuzz", text)
		if err != nil {
			return
		}
		s, _ := newSession()
		for _, d := range sc.Directives {
			step, err := s.lang.Read(d.Text, d.Input)
			if err != nil || step.Verb == "run" || step.Verb == "load" {
				continue // time is the only thing that may take long
			}
			_, _ = s.Exec(d.Text, d.Input)
		}
	})
}

func TestRefusedMoveWithoutRemedy(t *testing.T) {
	t.Parallel()
	c := newSchedule(t, 1)
	c.do("world nodes=(d1,d2) client=c1 lans=2 real=(rs1@10.0.1.221,rs2@10.0.1.222,rs3)")
	c.do("push\n%s", twoArmedConf)
	c.do("run 10s")
	const want = "d1 already owns VI_1\n"
	if _, err := c.s.Exec("failover VI_1 d1", ""); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}
