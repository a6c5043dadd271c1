package balancer

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// notifier emits the scripts, FIFO lines, mail and traps of state changes, in keepalived's format.
type notifier struct {
	out    *outbox
	global *config.Global // nil before the first configuration

	suspended bool
	withheld  []event.Notify // the changes since the suspension began
}

// suspend withholds notifications while keepalived is stopped. Its start delivers those that still hold.
func (n *notifier) suspend(on bool) {
	if n.suspended = on; on {
		return
	}
	for _, a := range n.withheld {
		n.out.Emit(a)
	}
	n.withheld = nil
}

// withhold keeps a notification for later, or drops it together with the one that it reverses.
func (n *notifier) withhold(a event.Notify) {
	at := slices.IndexFunc(n.withheld, func(o event.Notify) bool { return o.Kind == a.Kind && o.Name == a.Name && o.Of == a.Of })
	if at < 0 {
		n.withheld = append(n.withheld, a)
	} else if n.withheld[at].State != a.State {
		n.withheld = slices.Delete(n.withheld, at, at+1)
	}
}

// server announces that a real server has gone up or down.
func (n *notifier) server(v *service, r *server, up bool, why string) {
	command := r.cfg.NotifyDown
	if up {
		command = r.cfg.NotifyUp
	}
	n.emit(v, up, command, event.Notify{Kind: "RS", Name: v.notifyEndpoint(r.cfg.Addr.V, r.cfg.Port.V),
		Of: v.notifyName(), Detail: why, Mail: n.global != nil && MailEnabled(n.global, r.cfg.SMTPAlert, true)})
}

// service announces that a virtual server has gained or lost its quorum.
func (n *notifier) service(v *service, up bool, why string) {
	command := v.cfg.QuorumDown
	if up {
		command = v.cfg.QuorumUp
	}
	n.emit(v, up, command, event.Notify{Kind: "VS", Name: v.notifyName(), Detail: why,
		Mail: n.global != nil && MailEnabled(n.global, v.cfg.SMTPAlert, false)})
}

// emit completes a notification, and drops it if it has no recipient.
func (n *notifier) emit(v *service, up bool, command *config.Command, a event.Notify) {
	if v.left {
		return
	}
	g := n.global
	event.AddCommands(&a, command, nil)
	a.Fifo = g != nil && (g.NotifyFifo.Path.V != "" || g.LVSNotifyFifo.Path.V != "")
	traps := g != nil && g.SNMP.Traps.V
	if !a.Fifo && !a.Mail && !traps && len(a.Commands) == 0 {
		return
	}
	a.State, a.Total, a.Quorum = "DOWN", len(v.servers), v.cfg.Quorum.V
	if up {
		a.State = "UP"
	}
	for k := range v.servers { // v.up is not updated yet
		if v.pool.Up(k) {
			a.Up++
		}
	}
	if n.suspended {
		n.withhold(a)
	} else {
		n.out.Emit(a)
	}
}

// starting implements rs_init_notifies.
func (n *notifier) starting(services []*service) {
	if n.global.RSInitNotifies.V {
		for _, v := range services {
			n.liveServers(v, true, "in service at startup")
		}
	}
}

// stopping implements omega. With lvs_flush_on_stop, keepalived notifies only for the virtual servers.
func (n *notifier) stopping(services []*service) {
	for _, v := range services {
		if !v.cfg.Omega {
			continue
		}
		if !n.global.LVSFlushOnStop.Set {
			n.liveServers(v, false, "stopping")
		}
		if v.pool.Held() {
			n.service(v, false, "stopping")
		}
	}
}

func (n *notifier) liveServers(v *service, up bool, why string) {
	for k, r := range each(v.servers) {
		if v.pool.Up(k) {
			n.server(v, r, up, why)
		}
	}
}

// MailEnabled reports whether a change is mailed. The first that is set decides: the block's smtp_alert,
// smtp_alert_checker, the global smtp_alert. keepalived's default is true only for real servers.
func MailEnabled(g *config.Global, block config.Value[bool], byDefault bool) bool {
	if len(g.NotificationEmail) == 0 || g.SMTPServer.V == "" || g.NoCheckerEmails.V {
		return false
	}
	for _, v := range []config.Value[bool]{block, g.SMTPAlertChecker, g.SMTPAlert} {
		if v.Set {
			return v.V
		}
	}
	return byDefault
}

// notifyName is keepalived's name for a virtual server: "[10.0.0.100]:tcp:80", "FWM 7" or "[GROUP]".
func (v *service) notifyName() string {
	switch {
	case v.cfg.FWMark.Set:
		return fmt.Sprintf("FWM %d", v.cfg.FWMark.V)
	case v.cfg.Group.Set:
		return "[" + v.cfg.Group.V + "]"
	}
	return v.notifyEndpoint(v.cfg.Addr.V, v.cfg.Port.V)
}

func (v *service) notifyEndpoint(addr netip.Addr, port int) string {
	return fmt.Sprintf("[%s]:%s:%d", addr, vserver.Protocol(v.cfg.Protocol.V), port)
}
