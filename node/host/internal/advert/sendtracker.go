package advert

import (
	"errors"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"quorate/node"
)

// SendTracker turns the send results of one batch of actions into node.Mute events. An instance with
// unicast peers is mute only if every advert fails.
type SendTracker struct {
	sent   node.Mute   // the last router in this batch that sent successfully
	unsent []node.Mute // routers in this batch with only failures
	mute   []node.Mute // routers reported as mute, without Why
}

// Record records the result of sending one advert.
func (s *SendTracker) Record(a node.SendAdvert, err error) {
	vrid, _, _ := a.Packet.VRID()
	of := node.Mute{Interface: a.Interface, VRID: vrid, IPv6: a.Packet.Src.Is6()}
	same := func(m node.Mute) bool { m.Why, m.Blocked = "", false; return m == of }
	switch {
	case err == nil:
		s.sent = of
		if len(s.unsent) > 0 {
			s.unsent = slices.DeleteFunc(s.unsent, same)
		}
	case s.sent == of, Transient(err), slices.ContainsFunc(s.unsent, same):
	default:
		of.Why, of.Blocked = whyUnsent(err), errors.Is(err, os.ErrPermission)
		s.unsent = append(s.unsent, of)
	}
	if err == nil && len(s.mute) > 0 && slices.Contains(s.mute, of) {
		s.mute = slices.DeleteFunc(s.mute, same)
		s.unsent = append(s.unsent, of)
	}
}

// Events ends a batch and returns the events for the machine.
func (s *SendTracker) Events() []node.Event {
	s.sent = node.Mute{}
	if len(s.unsent) == 0 {
		return nil
	}
	var out []node.Event
	for _, m := range s.unsent {
		out = append(out, m)
		if m.Why != "" {
			if m.Why, m.Blocked = "", false; !slices.Contains(s.mute, m) {
				s.mute = append(s.mute, m)
			}
		}
	}
	s.unsent = nil
	return out
}

// Transient reports whether a send failed because of a full queue, or because of a link change that
// the machine is about to learn of.
func Transient(err error) bool {
	return slices.ContainsFunc([]error{unix.ENOBUFS, unix.EAGAIN, unix.ENOMEM, unix.ENETDOWN, unix.ENODEV},
		func(e error) bool { return errors.Is(err, e) })
}

func whyUnsent(err error) string {
	if errors.Is(err, os.ErrPermission) {
		return "a packet filter drops the adverts (operation not permitted)"
	}
	return strings.TrimPrefix(err.Error(), cannotSend) // the condition says that itself
}
