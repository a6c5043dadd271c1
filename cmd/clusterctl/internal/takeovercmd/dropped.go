package takeovercmd

import (
	"os/user"
	"slices"

	"quorate/api"
	"quorate/config"
	"quorate/node/host/judge"
	"quorate/node/host/proc"
	"quorate/node/host/stopscan"
)

// refuseDropped fails if keepalived and quorate would act on different lines of keepalived's file. No comparison
// of the two daemons would show a lost notify script or tracker.
func refuseDropped(k proc.Keepalived, theirs *config.Config) error {
	if _, standsIn := noteOf(k.PID); standsIn {
		return nil
	}
	if dropped := theirs.Dropped(); len(dropped) > 0 {
		return api.Errorf(api.CodeInvalid, "keepalived (pid %d) keeps running, because it may obey a line that "+
			"quorate cannot use: %s", k.PID, dropped.Errors()).
			WithHint("%s. Then reload keepalived, and try again", dropped[0].Hint)
	}
	if ContainerRoot(k) == "" && lacksScriptUser(theirs) {
		return api.Errorf(api.CodeInvalid, "keepalived (pid %d) keeps running: %s: with enable_script_security and "+
			"no keepalived_script account, it skips the scripts that name no user, but quorate would run them as root",
			k.PID, theirs.Global.EnableScriptSecurity.Pos).
			WithHint(`add "script_user root" to global_defs, or delete those scripts. Then reload keepalived, ` +
				"and try again")
	}
	return nil
}

// refuseDependentChecks fails if a check of cfg cannot pass once k has ended, or moves the VIPs by stopping k. The two
// daemons agree until then, so no comparison shows it. daemon is clusterd's command line. then is the rest of the remedy.
func refuseDependentChecks(k proc.Keepalived, cfg *config.Config, daemon []string, then string) error {
	e := judge.ErrandsOf(cfg)
	found := stopscan.NeedKeepalived(e.Tracked, e.Programs, e.Processes, daemon)
	for _, stop := range stopscan.Find(e.Tracked, stopscan.Here) {
		found = append(found, stop.Diagnostic())
	}
	if len(found) == 0 {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "keepalived (pid %d) keeps running: %s: %s", k.PID, found[0].Pos, found[0].Message).
		WithHint("%s. %s", found[0].Hint, then)
}

// lacksScriptUser reports whether keepalived has no account for some script of a configuration.
func lacksScriptUser(cfg *config.Config) bool {
	if !cfg.Global.EnableScriptSecurity.V || cfg.Global.ScriptUser.Set {
		return false
	}
	_, err := user.Lookup("keepalived_script")
	return err != nil && slices.ContainsFunc(cfg.Programs(), func(p config.Program) bool { return p.User == "" })
}
