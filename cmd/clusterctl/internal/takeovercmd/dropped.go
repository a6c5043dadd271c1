package takeovercmd

import (
	"os/user"
	"slices"

	"quorate/api"
	"quorate/config"
	"quorate/node/host/proc"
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

// lacksScriptUser reports whether keepalived has no account for some script of a configuration.
func lacksScriptUser(cfg *config.Config) bool {
	if !cfg.Global.EnableScriptSecurity.V || cfg.Global.ScriptUser.Set {
		return false
	}
	_, err := user.Lookup("keepalived_script")
	return err != nil && slices.ContainsFunc(cfg.Programs(), func(p config.Program) bool { return p.User == "" })
}
