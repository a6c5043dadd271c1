package notify

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
)

// Probe makes one attempt of a check. If the policy forbids its files or its address, it is skipped and changes
// nothing.
func (s *Scripts) Probe(ctx context.Context, c *config.Check) checker.Result {
	p := s.Spawn.Policy
	err := p.Checks(c.ConnectIP.V)
	if c.HTTP != nil && c.HTTP.TLS != nil {
		for _, f := range c.HTTP.TLS.Read() {
			err = cmp.Or(err, p.Reads(f.V))
		}
		if ca := c.HTTP.TLS.CA.V; ca != "" && p.Reads(ca) != nil {
			c = c.WithoutCA() // it only completes the client's chain, so the check can run without it
		}
	}
	if err != nil {
		return checker.Result{OK: true, Skipped: true, Silent: true, Detail: scriptpolicy.WithRemedy(err).Error(),
			Refusal: checker.RefusalOf(err)}
	}
	return probe.Run(ctx, probe.Host{Run: s.Run}, c)
}

// checkOnce runs the built-in check of a vrrp_script.
func (s *Scripts) checkOnce(ctx context.Context, a node.RunScript) (result node.ScriptResult) {
	defer func() { // a server's response must not be able to end the elections
		if v := recover(); v != nil {
			s.log.Error("A built-in check has crashed; please report this", "script", a.Script, "error", v,
				"stack", string(debug.Stack()))
			result = node.ScriptResult{Script: a.Script, ExitCode: -1, Skipped: true,
				Detail: fmt.Sprint("internal error: ", v)}
		}
	}()
	if readsContent(a.Check) {
		defer s.pace(ctx, a.Script)()
		ctx = probe.WithRegexLimit(ctx, regexLimit)
	}
	ctx, cancel := probe.WithTimeout(ctx, a.Check, a.Timeout)
	defer cancel()
	r := s.Probe(ctx, a.Check)
	result = node.ScriptResult{Script: a.Script, Detail: r.Detail, Skipped: r.Skipped, Refusal: r.Refusal,
		Unanswered: r.Unanswered}
	if !r.OK || r.Skipped {
		result.ExitCode, result.Detail = 1, (&config.Script{Check: a.Check}).Describe()+": "+r.Detail
	}
	return result
}
