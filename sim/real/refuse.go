package real

import (
	"strings"
	"time"

	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// longest is how much real time a verb run may take.
const longest = 2 * time.Minute

const stagedAlone = `the "stage" verb needs --backend sim; with real daemons, use "push"`

// Refuse says why a scenario cannot be played, with guests for its directors or without; nil if it
// can.
func Refuse(f *scenario.File, guests bool) error { return new(session).refuse(f, guests) }

// refuse finds out at once what would be found out only after a minute of playing, and what the
// scenario needs.
func (s *session) refuse(f *scenario.File, guests bool) error {
	steps, err := f.Steps()
	if err != nil {
		return err
	}
	for _, step := range steps {
		disk, ok := step.Args.(scenario.Disk)
		s.cluster = s.cluster || ok || step.Verb == "push" || step.Verb == "put"
		s.small = s.small || disk.Full
	}
	for _, step := range steps {
		if why := s.cannot(step, guests); why != "" {
			return step.Cannot("%s", why)
		}
	}
	return nil
}

// cannot says why a directive cannot be played.
func (s *session) cannot(step scenario.Step, guests bool) string {
	switch a := step.Args.(type) {
	case scenario.World:
		if len(a.Unfenced) > 0 && !guests {
			return "unfenced= needs --backend sim or uml: network namespaces share this machine's nftables support"
		}
	case scenario.Conf:
		if step.Verb == "stage" {
			return stagedAlone
		}
	case scenario.Run:
		if a.For > longest {
			return "a \"run\" step on real kernels can last at most two minutes"
		}
	case scenario.Clock:
		if !guests {
			return "the \"clock\" verb needs --backend sim or uml: network namespaces share this machine's clock"
		}
	case scenario.HostPause:
		return noHostPause
	case scenario.AddrFlush:
		return noAddrFlush
	case scenario.ARPCache:
		return noARPCache
	case scenario.NeverWorse:
		return noReplay
	case scenario.Push:
		if a.Once {
			return `"push once" needs --backend sim: real daemons cannot be interrupted at an exact point of a push`
		}
		if strings.Contains(a.Text, "track_file") || primaryLine.MatchString(a.Text) {
			return `pushing a configuration with track_file or "primary" needs --backend sim`
		}
	case scenario.Move:
		if !s.cluster {
			return `drain and failover need a cluster: load the configuration with "push" instead of "conf"`
		}
	case scenario.Disk:
		switch {
		case a.Crash == "lost":
			return "crash=lost needs --backend sim: this backend cannot simulate lost disk writes"
		case a.Slow > 0:
			return "a slow disk needs --backend sim"
		}
	case scenario.Cut:
		raft := a.Proto != wire.Everything && a.Proto&wire.ClassRaft != 0
		if s.cluster && raft && a.List[0] != (scenario.Path{From: "*", To: "*"}) {
			return "cutting raft traffic between chosen hosts needs --backend sim. A cut must block only " +
				"one direction, but real daemons run raft over TCP, so both directions would stall"
		}
	}
	return ""
}

// Reasons for skipping the verbs that only the simulator plays.
const (
	noHostPause = "the \"host-pause\" verb needs --backend sim: this backend cannot pause a host's kernel"
	noAddrFlush = "flushing an interface needs --backend sim, because a real kernel would also delete the " +
		"lab's routes"
	noARPCache = `the "arp-cache" verb needs --backend sim: this backend cannot change how clients cache ARP entries`
	noReplay   = "a comparison with plain VRRP needs --backend sim: real kernels cannot repeat a run with " +
		"the same timing"
)

func (s *session) HostPause(scenario.HostPause) error { return scenario.Cannot(noHostPause) }
func (s *session) AddrFlush(scenario.AddrFlush) error { return scenario.Cannot(noAddrFlush) }
func (s *session) ARPCache(scenario.ARPCache) error   { return scenario.Cannot(noARPCache) }

func (s *session) ExpectNeverWorse(scenario.NeverWorse) (string, error) {
	return "", scenario.Cannot(noReplay)
}
