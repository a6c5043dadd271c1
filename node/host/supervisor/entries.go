package supervisor

import (
	"bytes"
	"encoding/json"
	"sync"
)

// Connections are nearly all that the workers exchange under load, and base64 in JSON costs more than the
// rest of their way. So they follow the JSON as they are, after a NUL, once the other worker has said that it
// accepts that. During an upgrade it may be of a release that does not.

// envelope is a Message with what only the two Conns need.
type envelope struct {
	Message
	Raw bool `json:"raw,omitempty"` // the sender accepts raw connections
}

// packets are buffers for messages with connections.
var packets = sync.Pool{New: func() any { return new([]byte) }}

// encode may use a buffer, which it grows.
func (c *Conn) encode(buffer *[]byte, m Message) ([]byte, error) {
	var entries []byte
	if m.Flows != nil && c.raw.Load() {
		f := *m.Flows
		if m.Flows = &f; f.Heard != nil {
			f.Heard = new(*f.Heard)
			entries, f.Heard.Entries = f.Heard.Entries, nil
		} else if f.Inject != nil {
			f.Inject = new(*f.Inject)
			entries, f.Inject.Entries = f.Inject.Entries, nil
		}
	}
	b, err := json.Marshal(envelope{m, m.Flows != nil})
	if err != nil || len(entries) == 0 {
		return b, err
	}
	*buffer = append(append(append((*buffer)[:0], b...), 0), entries...)
	return *buffer, nil
}

// decode reports whether a packet is a message.
func (c *Conn) decode(packet []byte) (Message, bool) {
	text, entries, raw := bytes.Cut(packet, []byte{0})
	var e envelope
	if json.Unmarshal(text, &e) != nil || e.Kind == "" {
		return Message{}, false
	}
	if e.Flows != nil || e.Kind == KindHello {
		c.raw.Store(e.Raw)
	}
	switch f := e.Flows; {
	case !raw:
	case f != nil && f.Heard != nil:
		f.Heard.Entries = bytes.Clone(entries)
	case f != nil && f.Inject != nil:
		f.Inject.Entries = bytes.Clone(entries)
	default:
		return Message{}, false
	}
	return e.Message, true
}
