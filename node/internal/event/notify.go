package event

import (
	"fmt"
	"strings"

	"quorate/config"
)

// AddCommands appends the specific script and then the generic one, which gets the transition as its
// arguments. That is keepalived's order.
func AddCommands(n *Notify, specific, generic *config.Command) {
	if specific != nil {
		n.Commands = append(n.Commands, NotifyCommand{Command: *specific})
	}
	if generic != nil {
		args := []string{n.Kind, n.Name, n.State, fmt.Sprint(n.Priority)}
		n.Commands = append(n.Commands, NotifyCommand{Command: *generic, Extra: args})
	}
}

// Notify reports a state change once through each channel: the commands in order (specific, then generic),
// the FIFOs and mail. The driver runs those of one instance one at a time.
type Notify struct {
	Kind string // INSTANCE, GROUP, VS or RS
	Name string
	Of   string // the virtual server of an RS
	// MASTER BACKUP FAULT STOP DELETED MASTER_RX_LOWER_PRI MASTER_PRIORITY BACKUP_PRIORITY; UP DOWN
	// of VS and RS
	State    string
	Priority uint8  // 0 of all but an INSTANCE
	Detail   string // why, of VS and RS
	// Of a virtual server, or that of an RS: the real servers that are up, all of them, and its
	// quorum.
	Up, Total, Quorum int
	Commands          []NotifyCommand
	Fifo              bool // write Line to notify_fifo and vrrp_notify_fifo
	Mail              bool
}

// Subject returns INSTANCE NAME, GROUP NAME, VS NAME or RS NAME OF.
func (n Notify) Subject() string { return strings.TrimSpace(n.Kind + " " + n.Name + " " + n.Of) }

// Line is what keepalived writes to a notify_fifo.
func (n Notify) Line() string {
	if n.Kind == "VS" || n.Kind == "RS" {
		return n.Subject() + " " + n.State + "\n"
	}
	return fmt.Sprintf("%s \"%s\" %s %d\n", n.Kind, n.Name, n.State, n.Priority)
}

// NotifyCommand is one script of a Notify.
type NotifyCommand struct {
	Command config.Command
	// Extra words appended to a generic notify script: INSTANCE NAME STATE PRIORITY.
	Extra []string
}

func (Notify) action() {}
