package agent

import (
	"quorate/config"
)

// noKeys refuses a configuration that needs them.
func noKeys(cfg *config.Config) config.Diagnostic {
	return config.Diagnostic{Severity: config.Error, Code: "no-key", Pos: cfg.Cluster.SignAdverts.Pos,
		Keyword: "sign_adverts", Message: "this director has no advert signing keys yet",
		Hint: "the keys are created a few seconds after all directors run this version: clusterctl status " +
			"shows the versions"}
}
