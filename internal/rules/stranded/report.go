package stranded

import (
	"fmt"

	"quorate/node"
)

// Entry returns the report as an event of the journal.
func (r Report) Entry() node.Entry {
	detail := "reset " + node.Plural(r.Released, "connection") + " to the former owner, so that the clients can reconnect"
	if r.Released == 0 {
		detail = "no client of the former owner has confirmed a reset"
	}
	if r.Unanswered > 0 {
		detail += "; " + node.Plural(r.Unanswered, "connection") + " unconfirmed: such a client may still wait, " +
			"or it has gone, was reset by the former owner, or is behind a firewall that drops its answer"
	}
	if r.OverLimit > 0 {
		detail += fmt.Sprintf("; did not know %s beyond the limit of %d", node.Plural(r.OverLimit, "connection"), MaxConns)
	}
	return node.Entry{Event: node.EventClientsReleased, Instance: r.Instance, Detail: detail,
		Facts: node.Facts{Released: r.Released, Unanswered: r.Unanswered, OverLimit: r.OverLimit}}
}
