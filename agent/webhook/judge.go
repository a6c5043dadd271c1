package webhook

import (
	"errors"
	"fmt"

	"quorate/config"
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
			Message: fmt.Sprintf("%s would not be able to call this webhook: %v", node, err),
			Hint: "on " + node + ", put the URL into the webhook's file:/PATH file, and make that file "+
				"readable by the group \"quorate\""}
		var f *notify.Forbidden
		if errors.As(err, &f) {
			d.Severity, d.Code = config.Error, judge.CodeForbidden
			d.Message = fmt.Sprintf("the script policy on %s does not let pushed "+
				"configurations %s", node, f.What)
			d.Hint = fmt.Sprintf("as root there, add to %s: %s", f.By, f.Line)
		}
		out = append(out, d)
	}
	return out
}
