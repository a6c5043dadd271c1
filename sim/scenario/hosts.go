package scenario

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// Hosts is what a backend does with hosts and their programs.
type Hosts interface {
	Load(Load) error
	Run(Run) error
	Stop(hosts []string) error
	Kill(hosts []string) error
	Crash(hosts []string) error
	Start(hosts []string) error
	Restart(hosts []string) error
	Pause(Pause) error
	Resume(hosts []string) error
	Clock(Clock) error
	Move(Move) error
	Script(Script) error
	Track(Track) error
	Server(Server) error
	// Recover repairs and starts everything; the wires are whole already.
	Recover() error
}

// Load is a client that asks for an answer at a steady rate.
type Load struct {
	Client string
	VIP    netip.Addr
	Port   uint16 // of a connection for each question; 0: an echo
	Every  time.Duration
	Keep   bool // some connections that stay open, with a question on one of them each time
}

func (l *Load) check() error {
	if l.Keep && l.Port == 0 {
		return errors.New("\"keep\" needs a TCP port: expected VIP:PORT")
	}
	return nil
}

// Run lets time pass.
type Run struct{ For time.Duration }

// Pause stops a daemon between two instructions.
type Pause struct {
	Node string
	For  time.Duration // 0: until it is resumed
}

// Clock is a clock that goes wrong: a jump of the wall clock, or else a drift.
type Clock struct {
	Host string
	Step time.Duration
	PPM  int64 // how much faster it runs from now on, in parts per million
}

// Move is what an operator wants of virtual addresses, see clusterctl drain and failover.
type Move struct {
	Node     string // without an Instance it is drained
	Instance string // or a VIP
	Undo     bool
	Try      bool // a refusal is no mistake
}

// Script is what a vrrp_script returns from now on.
type Script struct {
	Node, Name string
	Exit       int
	Flap       time.Duration // if not 0: Exit and 0 in turn, each for that long
}

// Track is the number in a track_file, or how many processes of a vrrp_track_process run.
type Track struct {
	Node, Name    string
	Number, Count int // -1 is the one that is not meant
}

// Server is what a real server's program does with connections.
type Server struct {
	Name  string
	State string // up, down, hang or refuse
	Port  uint16 // 0: all
	Flap  time.Duration
}

// maxDrift is far beyond any quartz (some 100 ppm) and any NTP slew (500 ppm).
const maxDrift = 100_000

func parsePPM(s string) (int64, error) {
	text, ok := strings.CutSuffix(s, "ppm")
	ppm, err := strconv.ParseInt(text, 10, 64)
	if !ok || err != nil || ppm < -maxDrift || ppm > maxDrift {
		return 0, fmt.Errorf("%q: expected parts per million from -%d to %d, such as 200ppm or -50ppm", s,
			maxDrift, maxDrift)
	}
	return ppm, nil
}

func parseStep(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if err != nil || d == 0 {
		return 0, fmt.Errorf("%q: expected a duration other than 0, such as 1h or -30s", s)
	}
	return d, nil
}

// service reads VIP or VIP:PORT. An IPv6 address is asked by echoes only.
func (l *Load) service() value {
	return value{"VIP[:PORT]", func(_, text string) (err error) {
		host, port := text, ""
		if strings.Count(text, ":") == 1 {
			host, port, _ = strings.Cut(text, ":")
			n, err := parseNumber(port, 1, 65535)
			if err != nil {
				return fmt.Errorf("%q: expected a port from 1 to 65535 after the address", text)
			}
			l.Port = uint16(n)
		}
		l.VIP, err = ParseAddr(host)
		return err
	}}
}

func host(to *string) arg { return at("a host", text("HOST", to)) }

func hostList(show string, to *[]string) arg {
	return arg{what: "at least one host name", many: true, value: value{show, func(_, text string) error {
		*to = append(*to, text)
		return nil
	}}}
}

// onHosts makes a verb of something that happens to hosts, in one sentence for all of them.
func onHosts(name, show, help string, do func(Backend, []string) error, sentence string) verb {
	return fault(name, help, func(hosts *[]string) []arg { return []arg{hostList(show, hosts)} }, do,
		func(hosts []string) string { return strings.Replace(sentence, "HOSTS", names(hosts), 1) })
}

// nothing are the arguments of a verb without any.
type nothing struct{}

func none(*nothing) []arg { return nil }

func names(list []string) string { return strings.Join(list, ", ") }

// maybe is a part of a sentence that is there if its word is.
func maybe(before, word string) string {
	if word == "" {
		return ""
	}
	return before + word
}

func hostVerbs() []verb {
	return []verb{
		act("load", "makes a client send requests to a VIP at a steady rate: pings by default, or one TCP "+
			"connection per request if a port is given; 'keep' uses long-lived connections",
			func(l *Load) []arg {
				l.Every = 20 * time.Millisecond
				return []arg{
					at("a client", text("CLIENT", &l.Client)),
					at("a VIP", l.service()),
					opt(key("every", duration("20ms", &l.Every, time.Millisecond))),
					opt(flag("keep", &l.Keep)),
				}
			},
			Backend.Load,
			func(l Load) string {
				at := l.VIP.String()
				if l.Port > 0 {
					at = netip.AddrPortFrom(l.VIP, l.Port).String()
				}
				if l.Keep {
					return l.Client + " keeps connections to " + at +
						" open and sends requests on them continuously."
				}
				return l.Client + " sends requests to " + at + " at a steady rate."
			}),
		act("run", "advances time and prints what happens",
			func(r *Run) []arg { return []arg{at("a duration", duration("3s", &r.For, 0))} },
			Backend.Run, nil),
		onHosts("stop", "NODE", "stops daemons cleanly, as SIGTERM does",
			Backend.Stop, "The daemon on HOSTS is stopped cleanly."),
		onHosts("kill", "NODE", "kills daemons, as SIGKILL does: the VIPs stay on the host, which still answers ARP",
			Backend.Kill, "The daemon on HOSTS is killed; its addresses stay in the kernel."),
		onHosts("crash", "HOST", "cuts the power to hosts",
			Backend.Crash, "Power fails on HOSTS."),
		onHosts("start", "HOST", "boots a crashed host, or starts the daemon on a running host",
			Backend.Start, "An operator starts HOSTS."),
		onHosts("respawn", "NODE", "restarts a killed daemon as if it had crashed repeatedly: it does not "+
			"preempt for one minute",
			respawn, "The daemon on HOSTS restarts as if it had crashed repeatedly, so it does not "+
				"preempt for one minute."),
		onHosts("restart", "NODE", "stops and starts daemons",
			Backend.Restart, "The daemon on HOSTS is restarted."),
		fault("pause", "freezes a daemon, as SIGSTOP does; the kernel keeps running",
			func(p *Pause) []arg {
				return []arg{node(&p.Node), opt(at("a duration", duration("5s", &p.For, time.Millisecond)))}
			},
			Backend.Pause,
			func(p Pause) string {
				if p.For > 0 {
					return fmt.Sprintf("The daemon on %s hangs for %v.", p.Node, p.For)
				}
				return "The daemon on " + p.Node + " hangs."
			}),
		onHosts("resume", "NODE", "resumes a paused daemon",
			Backend.Resume, "The daemon on HOSTS resumes."),
		fault("recover", "ends the faults: repairs the network and cables, makes scripts succeed, and "+
			"resumes or starts all configured hosts",
			none, func(b Backend, _ nothing) error { return errors.Join(heal(b), b.Recover()) },
			func(nothing) string {
				return "Network and script faults end, and all configured hosts are " +
					"started or resumed."
			}),
		fault("drain", "drains a director, as 'clusterctl drain' does: its VIPs move to the "+
			"next backup in line until an 'undrain' step. With 'try', the scenario continues even if "+
			"the cluster refuses the drain",
			func(m *Move) []arg { return []arg{node(&m.Node), opt(flag("try", &m.Try))} }, Backend.Move,
			func(m Move) string { return "An operator drains " + m.Node + "." }),
		fault("undrain", "ends a drain",
			func(m *Move) []arg {
				m.Undo = true
				return []arg{node(&m.Node), opt(flag("try", &m.Try))}
			}, Backend.Move,
			func(m Move) string { return m.Node + " is no longer drained." }),
		fault("failover", "moves an instance to the named director, or to the next in line; "+
			"'undo' returns to the configured priorities",
			func(m *Move) []arg {
				return []arg{at("an instance or VIP", text("INSTANCE", &m.Instance)),
					opt(flag("undo", &m.Undo)), opt(flag("try", &m.Try)),
					opt(at("a director", text("NODE", &m.Node)))}
			}, Backend.Move,
			func(m Move) string {
				if m.Undo {
					return "An operator undoes the failover of " + m.Instance + "."
				}
				return "An operator moves " + m.Instance + maybe(" to ", m.Node) + "."
			}),
		fault("clock", "changes the speed of a host's monotonic clock (a negative value slows it down); "+
			"'step' makes the wall clock jump",
			func(c *Clock) []arg {
				return []arg{host(&c.Host), oneOf(
					at("a clock drift", parsed("200ppm", &c.PPM, parsePPM)),
					key("step", parsed("1h", &c.Step, parseStep)),
				)}
			},
			Backend.Clock,
			func(c Clock) string {
				if c.Step != 0 {
					by := strings.Replace(c.Step.String(), "h0m0s", "h", 1)
					return fmt.Sprintf("The wall clock of %s jumps by %s.", c.Host, by)
				}
				if c.PPM < 0 {
					return fmt.Sprintf("The clock of %s runs %dppm slow.", c.Host, -c.PPM)
				}
				return fmt.Sprintf("The clock of %s runs %dppm fast.", c.Host, c.PPM)
			}),
		fault("script", "sets a vrrp_script's exit code from now on; with 'flap', the exit code alternates "+
			"between that value and 0",
			func(s *Script) []arg {
				return []arg{
					node(&s.Node),
					at("the name of a vrrp_script", text("NAME", &s.Name)),
					key("exit", number("1", &s.Exit, 0, 255)),
					opt(key("flap", duration("1s", &s.Flap, 0))),
				}
			},
			Backend.Script,
			func(s Script) string {
				if s.Flap > 0 {
					return fmt.Sprintf("The script %s on %s alternates between exit codes %d and 0, each for %v.", s.Name,
						s.Node, s.Exit, s.Flap)
				}
				return fmt.Sprintf("The script %s on %s exits with %d from now on.", s.Name, s.Node, s.Exit)
			}),
		fault("track", "sets the number in a track_file, or the number of running processes for a "+
			"vrrp_track_process",
			func(t *Track) []arg {
				t.Number, t.Count = -1, -1
				return []arg{
					node(&t.Node),
					at("the name of a track_file or vrrp_track_process", text("NAME", &t.Name)),
					oneOf(key("number", number("7", &t.Number, 0, 1000)),
						key("count", number("0", &t.Count, 0, 1000))),
				}
			},
			Backend.Track,
			func(t Track) string {
				if t.Count >= 0 {
					return fmt.Sprintf(`From now on, the number of "%s" processes on %s is %d.`, t.Name, t.Node,
						t.Count)
				}
				return fmt.Sprintf("The file %s on %s contains %d from now on.", t.Name, t.Node,
					t.Number)
			}),
		fault("server", "sets a real server's state: 'up' answers connections, 'down' drops them, 'hang' "+
			"accepts them but never answers, and 'refuse' rejects them. With 'flap', the server "+
			"alternates between that state and 'up'",
			func(s *Server) []arg {
				return []arg{
					at("a real server", text("RS", &s.Name)),
					at("up, down, hang or refuse", choice(&s.State, "up", "down", "hang", "refuse")),
					opt(key("port", number("80", &s.Port, 0, 65535))),
					opt(key("flap", duration("2s", &s.Flap, 0))),
				}
			},
			Backend.Server,
			func(s Server) string {
				does := map[string]string{
					"up": "answers", "down": "does not answer connections",
					"hang": "accepts connections but does not answer", "refuse": "refuses connections",
				}[s.State]
				if s.Port > 0 {
					does += fmt.Sprintf(" on port %d", s.Port)
				}
				if s.Flap > 0 {
					does += ", alternating with normal operation every " + s.Flap.String()
				}
				return "The real server " + s.Name + " " + does + "."
			}),
		fault("mark", "resets the counters and timers that 'expect' lines check; every fault also resets them",
			none, func(Backend, nothing) error { return nil }, nil),
	}
}

// Supervisor is a backend that can start daemons as if they were in a crash loop.
type Supervisor interface {
	Respawn(nodes []string) error
}

func respawn(b Backend, nodes []string) error {
	s, err := extension[Supervisor](b)
	if err != nil {
		return err
	}
	return s.Respawn(nodes)
}
