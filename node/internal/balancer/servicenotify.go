package balancer

import (
	"fmt"
	"strings"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// tellServer notifies of a real server that goes up or down, in keepalived's words.
func (s *Services) tellServer(v *service, r *server, up bool, why string) {
	n := event.Notify{Kind: "RS", Name: trio(r.cfg.Addr.V.String(), v, r.cfg.Port.V), Of: v.frontName(),
		State: upWord(up), Detail: why, Up: v.live(), Total: len(v.servers), Quorum: v.cfg.Quorum.V,
		Fifo: s.hasFifo(), Mail: s.mailed(r.cfg.SMTPAlert, true)}
	command := r.cfg.NotifyUp
	if !up {
		command = r.cfg.NotifyDown
	}
	s.tell(n, command)
}

// tellService notifies of a virtual server that has gained or lost its quorum.
func (s *Services) tellService(v *service, up bool, why string) {
	n := event.Notify{Kind: "VS", Name: v.frontName(), State: upWord(up), Detail: why, Fifo: s.hasFifo(),
		Up: v.live(), Total: len(v.servers), Quorum: v.cfg.Quorum.V,
		Mail: s.mailed(v.cfg.SMTPAlert, false)}
	command := v.cfg.QuorumUp
	if !up {
		command = v.cfg.QuorumDown
	}
	s.tell(n, command)
}

func (s *Services) tell(n event.Notify, command *config.Command) {
	n.Add(command, nil)
	if n.Fifo || n.Mail || len(n.Commands) > 0 || s.global != nil && s.global.SNMP.Traps.V {
		s.emit(n)
	}
}

// live is how many real servers are up at this moment.
func (s *service) live() (n int) {
	for k := range s.servers {
		if s.pool.Up(k) {
			n++
		}
	}
	return n
}

func upWord(up bool) string {
	if up {
		return "UP"
	}
	return "DOWN"
}

func (s *Services) hasFifo() bool {
	return s.global != nil && (s.global.NotifyFifo.Path.V != "" || s.global.LVSNotifyFifo.Path.V != "")
}

func (s *Services) mailed(own config.Value[bool], otherwise bool) bool {
	return s.global != nil && MailedService(s.global, own, otherwise)
}

// MailedService says whether a change is worth a mail: smtp_alert of the block, else
// smtp_alert_checker, else smtp_alert, else what keepalived does without any of them: it writes of
// real servers and not of virtual ones.
func MailedService(g *config.Global, own config.Value[bool], otherwise bool) bool {
	if len(g.NotificationEmail) == 0 || g.SMTPServer.V == "" || g.NoCheckerEmails.V {
		return false
	}
	for _, v := range []config.Value[bool]{own, g.SMTPAlertChecker, g.SMTPAlert} {
		if v.Set {
			return v.V
		}
	}
	return otherwise
}

// frontName is what keepalived calls a virtual server in pipes and mails: "[10.0.0.100]:tcp:80",
// "FWM 7", or the name of its group.
func (s *service) frontName() string {
	switch v := s.cfg; {
	case v.FWMark.Set:
		return fmt.Sprintf("FWM %d", v.FWMark.V)
	case v.Group.Set:
		return "[" + v.Group.V + "]"
	default:
		return trio(v.Addr.V.String(), s, v.Port.V)
	}
}

func trio(addr string, s *service, port int) string {
	return fmt.Sprintf("[%s]:%s:%d", addr, vserver.Protocol(s.cfg.Protocol.V), port)
}

// checkWords is the line of a mail about a real server: "TCP CHECK failed on service".
func checkWords(c *config.Check, up bool) string {
	what := strings.ReplaceAll(c.Kind, "_", " ")
	if up {
		return what + " succeeded on service"
	}
	return what + " failed on service"
}

// greet tells of the real servers that are in service from the start, if the file asks for it
// (rs_init_notifies).
func (s *Services) greet() {
	if !s.global.RSInitNotifies.V {
		return
	}
	for _, v := range s.services {
		for k, r := range v.servers {
			if v.pool.Up(k) {
				s.tellServer(v, r, true, "in service at startup")
			}
		}
	}
}

// farewell tells of everything that ends with this process, for the services that want it (omega).
func (s *Services) farewell() {
	for _, v := range s.services {
		if !v.cfg.Omega {
			continue
		}
		for k, r := range v.servers {
			if v.pool.Up(k) {
				s.tellServer(v, r, false, "stopping")
			}
		}
		if v.pool.Held() {
			s.tellService(v, false, "stopping")
		}
	}
}
