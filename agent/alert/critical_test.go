package alert

import (
	"fmt"
	"testing"

	"quorate/config"
	"quorate/internal/rules/problem"
)

// mailSettings has the smtp_alert line of each place that can have one: "", "on" or "off".
type mailSettings struct {
	global, vrrp, checker, instance, group, service string
	noFaults                                        bool
}

func allMailSettings() (list []mailSettings) {
	for n := range 3 * 3 * 3 * 3 * 3 * 3 * 2 {
		var s mailSettings
		for _, place := range []*string{&s.global, &s.vrrp, &s.checker, &s.instance, &s.group, &s.service} {
			*place, n = []string{"", "on", "off"}[n%3], n/3
		}
		s.noFaults = n == 1
		list = append(list, s)
	}
	return list
}

func (s mailSettings) rules(t *testing.T) Rules {
	line := func(keyword, value string) string {
		if value == "" {
			return ""
		}
		return keyword + " " + value + "\n"
	}
	global := line("smtp_alert", s.global) + line("smtp_alert_vrrp", s.vrrp) +
		line("smtp_alert_checker", s.checker)
	if s.noFaults {
		global += "no_email_faults\n"
	}
	text := fmt.Sprintf("global_defs {\nnotification_email { ops@example.com }\nsmtp_server 192.0.2.25\n%s}\n"+
		"vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\n%s}\n"+
		"vrrp_sync_group G {\ngroup { VI_1 }\n%s}\n"+
		"virtual_server 10.0.0.1 80 {\nprotocol TCP\n%sreal_server 10.0.1.1 80 {\n}\n}\n",
		global, line("smtp_alert", s.instance), line("smtp_alert", s.group), line("smtp_alert", s.service))
	c, ds := config.Parse("k", config.Files{"k": text}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	return RulesOf(c)
}

// turnedOff reports whether the first of the settings that has a value is off.
func turnedOff(settings ...string) bool {
	for _, s := range settings {
		if s != "" {
			return s == "off"
		}
	}
	return false
}

// Every critical problem is mailed unless the file turns that off, and so is its end, which may come after it has
// become a warning.
func TestCriticalProblemsAreMailed(t *testing.T) {
	const service = "tcp 10.0.0.1:80"
	for _, s := range allMailSettings() {
		r := s.rules(t)
		expect := func(a Alert, off bool) {
			a.Severity = config.SeverityCritical
			end := a
			if end.Over = true; a.Kind == Problem {
				end.Severity = config.SeverityWarning
			}
			if r.Mails(a) == off || r.Mails(end) == off {
				t.Fatalf("%+v: %s %s of %s is mailed: %v; its end: %v", s, a.Kind, a.Code, a.Subject,
					r.Mails(a), r.Mails(end))
			}
		}
		// keepalived mails for an instance and for its group, so either can ask for mail.
		asked := func(own string) bool {
			return own+s.vrrp+s.global != "" && !turnedOff(own, s.vrrp, s.global)
		}
		instanceOff := turnedOff(s.instance, s.group, s.vrrp, s.global) &&
			!asked(s.instance) && !asked(s.group)
		serviceOff := turnedOff(s.service, s.checker, s.global)
		expect(Alert{Kind: Service, Subject: service}, serviceOff)
		for _, spec := range problem.All() {
			a := Alert{Kind: Problem, Code: string(spec.Code)}
			about := func(subject string) Alert { a.Subject = subject; return a }
			switch {
			case spec.Worst != problem.Critical:
			case !spec.Notifies():
				t.Fatalf("%s can be critical, but causes no alert", spec.Code)
			case spec.AsService():
				expect(about(service), serviceOff)
			default:
				expect(about("VI_1"), instanceOff)
				expect(about("d1"), turnedOff(s.vrrp, s.global))
			}
		}
	}
}

// Without smtp_alert, an instance's moves and lesser problems are not mailed, as in keepalived.
func TestLesserProblemsNeedSMTPAlert(t *testing.T) {
	r := mailSettings{}.rules(t)
	list := []Alert{{Kind: Moved}}
	for _, spec := range problem.All() {
		if spec.Worst != problem.Critical {
			list = append(list, Alert{Kind: Problem, Code: string(spec.Code)})
		}
	}
	for _, a := range list {
		if a.Subject, a.Severity = "VI_1", config.SeverityWarning; r.Mails(a) {
			t.Errorf("%s %s is mailed", a.Kind, a.Code)
		}
	}
}
