package probe

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/miekg/dns"

	"quorate/checker"
	"quorate/config"
)

var _ = register("DNS_CHECK", query)

// query asks a name server over UDP. As in keepalived, only the header of the response counts: the check passes if
// its code is NOERROR, even if the rest is truncated or malformed.
func query(ctx context.Context, _ Host, c *config.Check) checker.Result {
	name := dns.Fqdn(c.DNS.Name.V)
	about := c.DNS.Type.V + " " + name
	code, answers, err := exchange(ctx, c, new(dns.Msg).SetQuestion(name, dns.StringToType[c.DNS.Type.V]))
	switch {
	case err != nil:
		return failure(ctx, c, about+": ", err)
	case code != dns.RcodeSuccess:
		return failed("%s: the server answered %s", about, rcode(code))
	case answers == 1:
		return good(about + ": 1 answer")
	}
	return good(fmt.Sprintf("%s: %d answers", about, answers))
}

// exchange sends a query and waits for a response with a whole header and the query's ID (RFC 1035, section 4.1.1).
// It skips other datagrams.
func exchange(ctx context.Context, c *config.Check, m *dns.Msg) (code, answers int, err error) {
	question, err := m.Pack()
	if err != nil {
		return 0, 0, err
	}
	conn, hangUp, err := sendDatagram(ctx, dialer(c, "udp"), c, question)
	if err != nil {
		return 0, 0, err
	}
	defer hangUp()
	var head [12]byte // ID, flags, and the numbers of questions, answers and other records
	for {
		n, err := conn.Read(head[:])
		if err != nil {
			return 0, 0, err
		}
		if n == len(head) && binary.BigEndian.Uint16(head[:]) == m.Id && head[2]&0x80 != 0 {
			return int(head[3] & 0x0f), int(binary.BigEndian.Uint16(head[6:])), nil
		}
	}
}

// rcode is the name of an answer's code, which a server may invent.
func rcode(n int) string {
	if name, known := dns.RcodeToString[n]; known {
		return name
	}
	return fmt.Sprintf("code %d", n)
}
