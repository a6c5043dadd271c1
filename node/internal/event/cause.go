package event

import (
	"fmt"
	"strings"
	"time"
)

// Causes numbers the events of a machine, so that all entries of one Step share a Cause and a Trigger. A
// number is the event's instant in milliseconds, or one more than the last, so it is unique on a host.
type Causes struct {
	Last    uint64
	Event   Event
	adverts uint64
	First   bool  // see Entry.First
	begun   bool  // there was a Configure
	ran     int64 // its generation
}

// Begin starts the handling of an event.
func (c *Causes) Begin(now time.Duration, ev Event) {
	c.Last = max(c.Last+1, uint64(now/time.Millisecond))
	c.Event, c.First = ev, false
	switch ev := ev.(type) {
	case Received:
		c.adverts++
	case Configure:
		// The cluster worker repeats the running generation after each start.
		c.First = !c.begun || ev.Generation > 0 && ev.Generation == c.ran
		c.begun, c.ran = true, ev.Generation
	}
}

// Timer attributes what follows to a timer instead of the event.
func (c *Causes) Timer(now time.Duration) {
	if _, is := c.Event.(Tick); !is {
		c.Begin(now, Tick{})
	}
}

// Mark writes the cause into an entry.
func (c *Causes) Mark(e *Entry) { e.Cause, e.Trigger, e.First = c.Last, c.Trigger(), c.First }

// Trigger describes the event. It is formatted only on demand, because most packets cause no entry.
func (c *Causes) Trigger() string {
	switch ev := c.Event.(type) {
	case Tick:
		return "timer"
	case Configure:
		return ev.String()
	case Stage:
		return "staging of a new configuration"
	case Former:
		return "loading of the previous configuration"
	case Link:
		return "link " + ev.Name + " " + LinkWord(ev)
	case Uplinks:
		return "link state update for the interfaces that lead to real servers"
	case NotListening:
		if ev.Why == "" {
			return fmt.Sprintf("socket (%v) on %s is open", ev.Socket, ev.Interface)
		}
		return fmt.Sprintf("socket (%v) on %s cannot be opened", ev.Socket, ev.Interface)
	case Mute:
		if ev.Why == "" {
			return fmt.Sprintf("adverts of VRID %d can be sent on %s again", ev.VRID, ev.Interface)
		}
		return fmt.Sprintf("adverts of VRID %d cannot be sent on %s", ev.VRID, ev.Interface)
	case Received:
		return fmt.Sprintf("packet %d from %s on %s", c.adverts, ev.Packet.Src, ev.Interface)
	case Heard:
		return fmt.Sprintf("advert of VRID %d from %s on %s", ev.VRID, ev.Src, ev.Interface)
	case Claimed:
		mac := strings.ReplaceAll(fmt.Sprintf("% x", ev.MAC), " ", ":")
		return fmt.Sprintf("%s from %s for %s on %s", ev.What, mac, ev.Addr, ev.Interface)
	case Looped:
		return fmt.Sprintf("looped-back frame on %s", ev.Interface)
	case ScriptResult:
		return "script " + ev.Script + " " + ScriptOutcome(ev)
	case FileNumber:
		return fmt.Sprintf("file %s %d", ev.File, ev.Number)
	case ProcessCount:
		return fmt.Sprintf("process %s: %d running", ev.Process, ev.Running)
	case BFDSession:
		return fmt.Sprintf("BFD session %s: %s", ev.Name, ev.Why)
	case Reached:
		return "service " + ev.Service + " is " + ReachedOutcome(ev)
	case ProbeResult:
		return "probe " + string(ev.ID)
	case Members, Neighbours:
		return "cluster membership"
	case Published:
		return "check results from " + ev.Member
	case TableRead, TableFailed:
		return "kernel IPVS table"
	case Probation:
		return "earlier worker crashes"
	case CatchUp, Caught:
		return "connection sync"
	case Fitness:
		return "fitness of this director"
	case OwnHostAdvert:
		return fmt.Sprintf("advert from another daemon on this host, priority %d", ev.Priority)
	case Shared:
		return "update to the list of other VRRP or IPVS daemons on this host"
	case ChangeFailed:
		return "refused: " + ev.Op.String()
	case Missing, PathsChanged:
		return "host routes and rules"
	case AdvertKeys:
		return "advert signing keys"
	case VIPOrders:
		if n := len(ev.List); n > 0 && ev.List[n-1].Kind() == OverrideHealing { // the newest is the last
			return "automatic failover"
		}
		return "administrative override"
	case Leases:
		return "VIP leases"
	case PeerReply:
		return "reply from " + ev.From
	case Claims:
		return "query from another director"
	case PingReply, OwnerSilent:
		return "ping of the owner"
	case Answered:
		return "reply from a host on " + ev.Interface
	case Shutdown:
		return "stop"
	}
	return ""
}
