package configs

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"quorate/agent/internal/httpreq"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/program/hostconf"
	"quorate/node/host/generations"
)

// HandlePushLocal validates a configuration and runs it on this director only.
func (s *Service) HandlePushLocal(r *http.Request, q api.LocalPushRequest) (any, error) {
	httpreq.Describe(r, "push --local %s", strings.TrimSpace(q.Path+" "+q.Message))
	if _, removed := s.Store.State(); removed || s.Self.ID().Witness {
		return nil, api.Errorf(api.CodeConflict, "%s runs no configuration: it is a witness, or was "+
			"removed from the cluster",
			s.Self.Name()).WithHint("run the command on a director")
	}
	if _, err := api.Unbundle(q.Packed, &q.Main, &q.Files); err != nil {
		return nil, err
	}
	if _, ok := q.Files[q.Main]; !ok || len(q.Path) > 4096 {
		return nil, api.Errorf(api.CodeUsage, "push: main file %.100q was not sent, or its path is longer "+
			"than 4096 characters", q.Main)
	}
	q.Files, q.Author = config.Files(q.Files).Decoded(), s.Auth.Author(r, q.Author)
	if config.HasMasks(q.Files) {
		var err error
		if q.Files, err = s.restoreSecrets(r.Context(), q.Main, q.Files); err != nil {
			return nil, err
		}
	}
	found := slices.DeleteFunc(config.Diagnostics(s.Check(api.CheckRequest{Main: q.Main, Files: q.Files,
		ForceVRID: q.ForceVRID}).Diagnostics), func(d config.Diagnostic) bool { return d.Code == codeLocal })
	if found.RejectNew(); found.HasErrors() || q.Strict && found.Count(config.Warning) > 0 {
		return nil, refusal(found)
	}
	summary, err := s.Overrides.PushLocal(r.Context(), q)
	return api.LocalPushResult{Node: s.Self.Name(), Config: summary, Diagnostics: found}, err
}

const codeLocal = "local-configuration"

// checkLocal refuses a cluster-wide push that this director would not run because of its local
// configuration.
func (s *Service) checkLocal(req api.CheckRequest) config.Diagnostics {
	local, _ := s.Self.Gens.LocalConfig() // the workers ignore an unreadable one, and the status reports it
	if local == nil || api.SameContent(local.Content, cluster.Generation{Main: req.Main, Files: req.Files}) {
		return nil
	}
	name := s.Self.Name()
	// The next reload merges its edit with the new generation. A refusal would block two directors that both have one.
	if local.Path == hostconf.SourcePath && s.keepsOwnPart(req) {
		return nil
	}
	return config.Diagnostics{{Severity: config.Error, Code: codeLocal, Pos: config.At(req.Main, 0, 0),
		Nodes: []string{name}, Message: name + " runs a local configuration that differs from this file",
		Hint: "on " + name + ", review the local configuration with clusterctl local show. Then either " +
			"push it with clusterctl local adopt, or drop it with clusterctl local discard. If several " +
			"directors have local configurations, see docs/directors.md"}}
}

// keepsOwnPart reports whether a push means the same for this director as the active generation.
func (s *Service) keepsOwnPart(req api.CheckRequest) bool {
	active, _ := s.Self.Gens.Active()
	own := config.Options{ConfigID: s.Self.Name()}
	was, found := config.Parse(active.Main, config.Files(active.Files), own)
	next, more := config.Parse(req.Main, config.Files(req.Files), own)
	return !found.HasErrors() && !more.HasErrors() && len(diff.Of(was, next)) == 0
}

func (s *Service) localConfig() (*generations.LocalConfig, error) {
	local, err := s.Self.Gens.LocalConfig()
	if err == nil && local == nil {
		err = api.Errorf(api.CodeNotFound, "%s has no local configuration", s.Self.Name()).
			WithHint("clusterctl get prints the cluster's configuration")
	}
	return local, err
}

// fillFromLocal makes q a push of the local configuration. It fails if that would undo other pushes.
func (s *Service) fillFromLocal(q *api.PushRequest) error {
	local, err := s.localConfig()
	if err != nil {
		return err
	}
	g := local.Content
	q.Main, q.Files, q.Path, q.Message = g.Main, g.Files, local.Path, cmp.Or(q.Message, g.Message)
	if q.IfRev != nil {
		return nil
	}
	active, _ := s.Self.Gens.Active()
	if active.Hash != local.Base.Hash && !api.SameContent(active, g) {
		return api.Errorf(api.CodeConflict, "nothing was changed: the local configuration is based on generation %d, "+
			"but %s has since pushed generation %d", local.Base.Number, active.Author, active.Number).
			WithHint("review the differences with clusterctl local show, and merge them with clusterctl "+
				"edit --local. Then run clusterctl local adopt --if-rev %d", active.Number)
	}
	q.IfRev = &active.Number
	return nil
}
