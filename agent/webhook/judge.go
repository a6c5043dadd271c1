package webhook

import (
	"errors"
	"fmt"

	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/judge"
	"quorate/node/host/notify"
)

// Judge finds webhooks that a director could not use, or that its policy does not allow.
func Judge(c *config.Config, p *notify.Policy, node string) (out config.Diagnostics) {
	for _, h := range c.Cluster.Webhooks {
		_, err := Open(h, p)
		if err == nil {
			continue
		}
		d := config.Diagnostic{Severity: config.Warning, Code: "webhook", Pos: h.Pos, Keyword: "webhook",
			Message: fmt.Sprintf("%s would not be able to call this webhook: %v", node, err)}
		if h.File != "" {
			d.Hint = fmt.Sprintf("on %s, put the URL into %s, and make that file readable by the group "+
				"\"quorate\"", node, h.File)
		}
		var f *scriptpolicy.Forbidden
		if errors.As(err, &f) {
			d.Severity, d.Code = config.Error, judge.CodeForbidden
			d.Message = fmt.Sprintf("the script policy on %s does not allow a pushed "+
				"configuration to %s", node, f.What)
			d.Hint = fmt.Sprintf("as root on %s, add this line to %s: %s", node, f.By, f.Line)
		}
		out = append(out, d)
	}
	return out
}
