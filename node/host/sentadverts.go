package host

import (
	"errors"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"quorate/node"
)

// sending keeps what became of the adverts of a batch of actions, until the machine is told. An
// instance with unicast peers sends one to each: it is heard as long as one gets out.
type sending struct {
	sent   node.Mute   // of whom an advert has left last, in this batch
	unsent []node.Mute // who got none out, in this batch
	mute   []node.Mute // of whom the machine was told so, without the reason
}

// took notes one advert.
func (s *sending) took(a node.SendAdvert, err error) {
	vrid, _, _ := a.Packet.VRID()
	of := node.Mute{Interface: a.Interface, VRID: vrid, IPv6: a.Packet.Src.Is6()}
	same := func(m node.Mute) bool { m.Why = ""; return m == of }
	switch {
	case err == nil:
		s.sent = of
		if len(s.unsent) > 0 {
			s.unsent = slices.DeleteFunc(s.unsent, same)
		}
	case s.sent == of, passing(err), slices.ContainsFunc(s.unsent, same):
	default:
		of.Why = whyUnsent(err)
		s.unsent = append(s.unsent, of)
	}
	if err == nil && len(s.mute) > 0 && slices.Contains(s.mute, of) {
		s.mute = slices.DeleteFunc(s.mute, same)
		s.unsent = append(s.unsent, of)
	}
}

// news are what the machine is to hear after a batch.
func (s *sending) news() []node.Event {
	s.sent = node.Mute{}
	if len(s.unsent) == 0 {
		return nil
	}
	var out []node.Event
	for _, m := range s.unsent {
		out = append(out, m)
		if m.Why != "" {
			if m.Why = ""; !slices.Contains(s.mute, m) {
				s.mute = append(s.mute, m)
			}
		}
	}
	s.unsent = nil
	return out
}

// passing says that an advert was lost to a full queue, and the next one may well get out, or to an
// interface of which the machine is about to hear.
func passing(err error) bool {
	return slices.ContainsFunc([]error{unix.ENOBUFS, unix.EAGAIN, unix.ENOMEM, unix.ENETDOWN, unix.ENODEV},
		func(e error) bool { return errors.Is(err, e) })
}

// whyUnsent is in words what an error says of all adverts.
func whyUnsent(err error) string {
	if errors.Is(err, os.ErrPermission) {
		return "a packet filter drops the adverts (operation not permitted)"
	}
	return err.Error()
}
