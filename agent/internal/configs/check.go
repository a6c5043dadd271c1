package configs

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"quorate/agent/identity"
	"quorate/agent/push"
	"quorate/agent/rules"
	"quorate/agent/webhook"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/judge"
	"quorate/node/host/stopscan"
	"quorate/vrrp"
)

// codeNoInterfaces is the diagnostic code for a failure to list the interfaces.
const codeNoInterfaces = "no-such-interface"

// HandleCheck serves Check to the director that runs a push.
func (s *Service) HandleCheck(_ *http.Request, req api.CheckRequest) (any, error) {
	var err error
	if req.Known, err = api.Unbundle(req.Packed, &req.Main, &req.Files); err != nil {
		return nil, err
	}
	return s.Check(req), nil
}

// Check parses a configuration for this director and checks that this host can run it. If the
// request asks for it and there are no errors, the configuration is staged.
func (s *Service) Check(req api.CheckRequest) *api.CheckResult {
	name := s.Self.Name()
	writable := make(chan error, 1)
	go func() { writable <- s.Self.CheckWritable(bundleSize(req)) }()
	cfg, diags := s.Pushes.Renderer.Parse(req.Main, req.Files, name)
	namespace := ""
	if cfg != nil {
		namespace = cfg.Global.NetNamespace.V
	}
	st := s.Peers.Fleet.Own()
	ifs, err := s.Interfaces(namespace)
	if err != nil {
		diags = append(diags, config.Diagnostic{Severity: config.Warning, Code: codeNoInterfaces,
			Message: "cannot list this host's interfaces: " + err.Error()})
	}
	var scripts map[string]map[string]string
	if cfg != nil {
		found := s.checkHost(cfg, ifs)
		scripts = s.Workers.Digests(cfg)
		if len(found) > 0 { // parse again without the cache, for exact line numbers
			cfg, diags = config.Parse(req.Main, config.Files(req.Files), config.Options{ConfigID: name})
			found = s.checkHost(cfg, ifs)
		}
		for _, d := range found {
			if slices.ContainsFunc(diags, func(o config.Diagnostic) bool { return o.Code == d.Code && o.Pos == d.Pos && o.Nodes == nil }) {
				continue // the parser has said so
			}
			if d.Code == judge.CodeNoSource && lacksSource(cfg, st.Instances, d.Pos) {
				// The instance is already in FAULT for this reason, which must not block other
				// changes.
				d.Severity = config.Warning
			}
			if d.Code == judge.CodeNoCheckSource && !s.lacksAlready(d, ifs) {
				d.Severity = config.Error
			}
			d.Nodes = []string{name}
			diags = append(diags, d)
		}
		member := func(a netip.Addr) bool { return s.Peers.IsMemberSource(a) || s.Store.IsLostAt(a) }
		diags = append(diags, push.CheckVRIDs(cfg, st.Heard, st.Instances, member, name,
			req.ForceVRID)...)
		diags = append(diags, push.CheckReachable(cfg, s.Self.Members(), name)...)
		for _, d := range webhook.Judge(cfg, s.Self.Gens.Policy, name) {
			d.Nodes = []string{name}
			diags = append(diags, d)
		}
		if d, is := node.JudgeFlows(cfg, len(s.Self.Members())); is {
			d.Severity = config.Warning
			diags = append(diags, d)
		}
	}
	if err := <-writable; err != nil {
		d := config.Diagnostic{Severity: config.Warning, Code: push.CannotSave,
			Pos: config.At(req.Main, 0, 0), Nodes: []string{name},
			Message: fmt.Sprintf("%s cannot save a configuration: %v", name, err),
			Hint:    fmt.Sprintf("on %s: %s", name, identity.Remedy(err, s.Self.Dir))}
		if slices.ContainsFunc(s.Peers.Fleet.Own().Instances,
			func(in node.InstanceStatus) bool { return in.State == "MASTER" }) {
			d.Severity = config.Error
			d.Hint = fmt.Sprintf("the push is blocked because %[1]s owns VIPs and would keep serving them "+
				"with its old configuration. To push anyway, add --force. To fix the problem %[2]s", name, d.Hint)
		}
		diags = append(diags, d)
	}
	diags = append(diags, s.checkLocal(req)...)
	diags.Sort()
	res := &api.CheckResult{Node: name, Diagnostics: diags}
	if cfg != nil && !diags.HasErrors() {
		res.Tried = s.Workers.Try(cfg, req.Try)
	}
	if req.Stage > 0 && !diags.HasErrors() {
		g := cluster.Generation{Number: req.Stage, ID: "staged", Author: req.Author, Time: s.Self.Now().UTC(),
			Message: api.OneLine(req.Message, rules.MaxMessage), Main: req.Main, Files: req.Files}
		g.Recall(req.Known)
		if err := g.Seal(); err != nil {
			s.Self.Log.Warn("cannot stage a generation", "generation", g.Number, "error", err)
		} else {
			s.Self.Gens.Cache.Put(g)
			s.Follower.Step(rollout.Offered{Generation: g})
		}
	}
	if cfg != nil {
		res.Addresses, res.Scripts = push.OwnAddresses(cfg, ifs), scripts
	}
	return res
}

// checkHost finds what this host lacks or forbids for a configuration. Interfaces are not checked
// if ifs is nil.
func (s *Service) checkHost(cfg *config.Config, ifs map[string][]netip.Prefix) (found config.Diagnostics) {
	found = s.Workers.Lacking(cfg)
	// clusterd -t reports this one; repeating it on every push would be noise.
	found = slices.DeleteFunc(found, func(d config.Diagnostic) bool { return d.Code == judge.CodeNoSecurity })
	if judge.StopWorks(s.Self.Gens) {
		found = slices.DeleteFunc(found, stopscan.PackageCures)
	}
	if slices.ContainsFunc(found, needsKeepalived) && s.runsCheckThatNeedsKeepalived() {
		for k, d := range found {
			if needsKeepalived(d) { // it must not block other changes, or the way back to keepalived
				found[k].Severity = config.Warning
			}
		}
	}
	if keys, err := s.Self.Gens.AdvertKeys(); cfg.SignsForCluster() && (err != nil || keys.Number == 0) {
		found = append(found, noKeys(cfg))
	}
	if ifs != nil {
		found = append(found, judge.Networks(cfg, ifs, judge.AnyDirector)...)
	}
	return append(found, s.checkOverrides(cfg)...)
}

func needsKeepalived(d config.Diagnostic) bool { return d.Code == stopscan.CodeNeeds }

func (s *Service) runsCheckThatNeedsKeepalived() bool {
	active, _, _ := generations.LoadActive(s.Self.Gens, config.Options{ConfigID: s.Self.Name()})()
	return active != nil && slices.ContainsFunc(s.Workers.Lacking(active), needsKeepalived)
}

// noKeys is the error for a configuration that signs adverts before there are keys.
func noKeys(cfg *config.Config) config.Diagnostic {
	return config.Diagnostic{Severity: config.Error, Code: "no-key", Pos: cfg.Cluster.SignAdverts.Pos,
		Keyword: "sign_adverts", Message: "this director has no advert signing keys yet",
		Hint: "the keys are created a few seconds after the last director is upgraded; check the versions " +
			"with clusterctl status"}
}

// checkOverrides reports how a new configuration affects the real server overrides.
func (s *Service) checkOverrides(cfg *config.Config) config.Diagnostics {
	list, err := s.Self.Gens.Orders()
	if err != nil || !slices.ContainsFunc(list, func(o node.ServerOrder) bool { return o.Service != "" }) {
		return nil
	}
	g, _ := s.Self.Gens.Active() // a fallback generation comes with an error
	if g.Number == 0 {
		return nil
	}
	active, ds := s.Pushes.Renderer.Parse(g.Main, g.Files, s.Self.Name())
	if ds.HasErrors() {
		return nil
	}
	return node.JudgeOrders(active, cfg, list)
}

// lacksSource reports whether the instance at line is running here, in FAULT for lack of a source
// address.
func lacksSource(cfg *config.Config, running []node.InstanceStatus, line config.Pos) bool {
	return slices.ContainsFunc(cfg.Instances, func(in *config.Instance) bool {
		set, _ := node.SourceLine(in)
		return set.Pos == line && slices.ContainsFunc(running, func(r node.InstanceStatus) bool {
			return r.Name == in.Name && r.State == vrrp.Fault.String() &&
				r.Reason == vrrp.ReasonNoAddress.String()
		})
	})
}

// lacksAlready reports whether the active configuration has the same diagnostic.
func (s *Service) lacksAlready(d config.Diagnostic, ifs map[string][]netip.Prefix) bool {
	name := s.Self.Name()
	active, _, _ := generations.LoadActive(s.Self.Gens, config.Options{ConfigID: name})()
	return active != nil && slices.ContainsFunc(judge.Networks(active, ifs, judge.AnyDirector),
		func(o config.Diagnostic) bool { return o.Code == d.Code && o.Message == d.Message })
}

// bundleSize is a generous estimate of a generation's compressed size on disk.
func bundleSize(req api.CheckRequest) int {
	n := 64 << 10
	if req.Known.Number > 0 { // already compressed
		if b, err := req.Known.Pack(nil); err == nil {
			return n + 4*len(b) // staged, in the store, active and spare
		}
	}
	for _, text := range req.Files {
		n += len(text) / 4
	}
	return n
}
