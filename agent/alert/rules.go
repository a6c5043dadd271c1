package alert

import (
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// Rules say whom to tell of what, by the configuration of the director that sends.
type Rules struct {
	Global   config.Global
	Webhooks []config.Webhook
	mail     bool              // this mail is the cluster's: "mail each" has every director write
	own      map[string]mailed // by instance
	services map[string][]own  // whose smtp_alert differs from the general one
	general  bool              // of services and real servers
}

// mailed says which alerts of an instance are mailed.
type mailed struct {
	moved, fault bool // as keepalived would
	critical     bool // also if the file has no smtp_alert line for the instance
}

// own is a real server, or without a name the service, with an smtp_alert of its own.
type own struct {
	server netip.Addr
	mailed bool
}

// RulesOf reads them. It keeps little of the configuration, which may be large.
func RulesOf(c *config.Config) Rules {
	g := &c.Global
	r := Rules{Global: c.Global, Webhooks: slices.Clone(c.Cluster.Webhooks),
		mail: c.Cluster.Mail.V != config.MailEach && len(g.NotificationEmail) > 0 && g.SMTPServer.V != "",
		own:  map[string]mailed{}, services: map[string][]own{},
		general: node.MailedService(g, config.Value[bool]{}, true)}
	for _, i := range c.Instances {
		m := mailed{moved: node.MailedState(i.SMTPAlert, g, "MASTER"),
			fault: node.MailedState(i.SMTPAlert, g, "FAULT")}
		decided := i.SMTPAlert.Set || g.SMTPAlertVRRP.Set || g.SMTPAlert.Set
		for _, s := range c.SyncGroups { // which keepalived writes of as well
			if slices.ContainsFunc(s.Members, func(v config.Value[string]) bool { return v.V == i.Name }) {
				m.moved = m.moved || node.MailedState(s.SMTPAlert, g, "MASTER")
				m.fault = m.fault || node.MailedState(s.SMTPAlert, g, "FAULT")
				decided = decided || s.SMTPAlert.Set
			}
		}
		m.critical = m.moved || !decided // no_email_faults is about one director's state, not about an outage
		r.own[i.Name] = m
	}
	for _, v := range c.VirtualServers {
		name := node.ServiceName(v)
		add := func(server netip.Addr, alert config.Value[bool]) {
			if m := node.MailedService(g, alert, true); m != r.general {
				r.services[name] = append(r.services[name], own{server, m})
			}
		}
		add(netip.Addr{}, v.SMTPAlert)
		for _, s := range v.RealServers {
			add(s.Addr.V, s.SMTPAlert)
		}
	}
	return r
}

// Any says whether there is anybody to tell.
func (r *Rules) Any() bool { return r.mail || len(r.Webhooks) > 0 }

// HasMail says whether the cluster writes mail.
func (r *Rules) HasMail() bool { return r.mail }

// Mails says whether an alert is for those who get mail. What keepalived has no word for, such as a
// director that does not answer, is, unless smtp_alert or smtp_alert_vrrp is off. A critical problem is
// mailed unless the smtp_alert that applies to its subject is off.
func (r *Rules) Mails(a Alert) bool {
	m, known := r.own[a.Subject]
	switch {
	case !r.mail:
		return false
	case a.Kind == Server || a.Kind == Service || a.Code == string(problem.NoServers):
		server, _ := netip.ParseAddrPort(a.Server) // none: the service itself
		for _, o := range r.services[a.Subject] {
			if o.server == server.Addr() {
				return o.mailed
			}
		}
		return r.general
	case known && a.Kind == Moved:
		return m.moved
	case known && a.canBeCritical():
		return m.critical
	case known:
		return m.fault
	}
	for _, v := range []config.Value[bool]{r.Global.SMTPAlertVRRP, r.Global.SMTPAlert} {
		if v.Set {
			return v.V
		}
	}
	return true
}

// canBeCritical also holds while such a problem is only a warning. It may end as one, and the mail about
// its end must not be missing.
func (a Alert) canBeCritical() bool {
	return a.Severity == config.SeverityCritical ||
		a.Code != "" && problem.Lookup(problem.Code(a.Code)).Worst == problem.Critical
}
