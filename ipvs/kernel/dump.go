package kernel

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// dumpBurst is how long Dump works before it rests.
const dumpBurst = 10 * time.Millisecond

// Dump hands over all connections that the calling thread's network namespace has already, in
// pieces that are as in a message. /proc does not tell their forwarding method, nor their firewall
// mark. Each piece follows its read at once, so that it does not overtake a later report.
//
// Kernels before 6.14 look through all connections again for each page that is read: 100,000 take
// them five seconds, and 200,000 a minute. So it rests as long as it works.
func Dump(ctx context.Context, take func(entries []byte, count int)) error {
	var entries []byte
	count, began := 0, time.Now()
	return connPages(ctx, func(c ipvs.Conn) {
		if e, ok := EntryOf(c); ok {
			entries, count = connsync.AppendEntry(entries, e), count+1
		}
	}, func() {
		worked := time.Since(began)
		if count > 0 {
			take(entries, count)
		}
		if entries, count = entries[:0], 0; worked < dumpBurst {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(worked):
		}
		began = time.Now()
	})
}

// States as /proc names them, by their numbers.
var (
	statesTCP = []string{"NONE", "ESTABLISHED", "SYN_SENT", "SYN_RECV", "FIN_WAIT", "TIME_WAIT", "CLOSE",
		"CLOSE_WAIT", "LAST_ACK", "LISTEN", "SYNACK"}
	statesSCTP = []string{"NONE", "INIT1", "INIT", "C-SENT", "C-REPLIED", "C-WAIT", "COOKIE", "C-ECHOED",
		"ESTABLISHED", "S-SENT", "S-RECEIVED", "S-ACK-SENT", "REJECTED", "CLOSED"}
	statesTemplate = []string{"NONE", "ASSURED"}
)

// EntryOf returns a connection as in a message, or false if it cannot be told: the data of a
// persistence engine are not in /proc.
func EntryOf(c ipvs.Conn) (connsync.Entry, bool) {
	e := connsync.Conn{Client: c.Client, Virtual: c.Virtual, Server: c.Server,
		Timeout: max(uint32(c.Expires/time.Second), 1)} // 0 would be a full period
	states := []string{c.State}
	switch c.Protocol {
	case "TCP":
		e.Protocol, states = unix.IPPROTO_TCP, statesTCP
	case "UDP":
		e.Protocol = unix.IPPROTO_UDP
	case "SCTP":
		e.Protocol, states = unix.IPPROTO_SCTP, statesSCTP
	case "IP":
	default:
		return nil, false
	}
	if c.Client.Port() == 0 {
		e.Flags, states = connsync.Template, statesTemplate
	} else if c.State != "ESTABLISHED" {
		e.Flags = connsync.Inactive
	}
	state := slices.Index(states, c.State)
	if c.Engine != "" || state < 0 {
		return nil, false
	}
	e.State = uint16(state)
	entry, err := e.Entry()
	return entry, err == nil
}
