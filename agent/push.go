package agent

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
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
	"quorate/vrrp"
)

// diagNoList: the interfaces of this host cannot be listed.
const diagNoList = "no-such-interface"

// handleCheck reads a configuration as this director would and looks whether this host has what it
// needs.
func (s *Server) handleCheck(r *http.Request) (any, error) {
	var req api.CheckRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	var err error
	if req.Known, err = api.Unbundle(req.Packed, &req.Main, &req.Files); err != nil {
		return nil, err
	}
	return s.check(req), nil
}

func (s *Server) check(req api.CheckRequest) *api.CheckResult {
	name := s.self.Name()
	cfg, diags := s.renderer.Parse(req.Main, req.Files, name)
	namespace := ""
	if cfg != nil {
		namespace = cfg.Global.NetNamespace.V
	}
	st := s.nodeStatus()
	ifs, err := s.cfg.Interfaces(namespace)
	if err != nil {
		diags = append(diags, config.Diagnostic{Severity: config.Warning, Code: diagNoList,
			Message: "cannot list this host's interfaces: " + err.Error()})
	}
	if cfg != nil {
		found := s.judge(cfg, ifs)
		if len(found) > 0 { // whose lines must be right
			cfg, diags = config.Parse(req.Main, config.Files(req.Files), config.Options{ConfigID: name})
			found = s.judge(cfg, ifs)
		}
		for _, d := range found {
			if d.Code == judge.CodeNoSource && lacksSource(cfg, st.Instances, d.Pos) {
				// it is in FAULT for that already: no reason to refuse all other changes
				d.Severity = config.Warning
			}
			if d.Code == judge.CodeNoCheckSource && !s.lacksAlready(d, ifs) {
				d.Severity = config.Error
			}
			d.Nodes = []string{name}
			diags = append(diags, d)
		}
		diags = append(diags, push.CheckVRIDs(cfg, st.Heard, st.Instances, s.peers.IsMemberSource, name,
			req.ForceVRID)...)
		diags = append(diags, push.CheckReachable(cfg, s.self.Members(), name)...)
		for _, d := range webhook.Judge(cfg, s.self.Gens.Policy, name) {
			d.Nodes = []string{name}
			diags = append(diags, d)
		}
		if d, is := node.JudgeFlows(cfg, len(s.self.Members())); is {
			d.Severity = config.Warning
			diags = append(diags, d)
		}
	}
	err = s.self.CheckWritable(bundleSize(req))
	if err != nil {
		d := config.Diagnostic{Severity: config.Warning, Code: push.CannotSave,
			Pos: config.At(req.Main, 0, 0), Nodes: []string{name},
			Message: fmt.Sprintf("%s cannot save a configuration: %v", name, err),
			Hint:    fmt.Sprintf("on %s: %s", name, identity.Remedy(err, s.self.Dir))}
		if slices.ContainsFunc(s.nodeStatus().Instances,
			func(in node.InstanceStatus) bool { return in.State == "MASTER" }) {
			d.Severity = config.Error
			d.Hint += "; that director owns VIPs and would keep the old configuration. To push " +
				"anyway, use --force"
		}
		diags = append(diags, d)
	}
	diags.Sort()
	if req.Stage > 0 && !diags.HasErrors() {
		g := cluster.Generation{Number: req.Stage, ID: "staged", Author: req.Author, Time: s.self.Now().UTC(),
			Message: api.OneLine(req.Message, rules.MaxMessage), Main: req.Main, Files: req.Files}
		g.Recall(req.Known)
		if err := g.Seal(); err != nil {
			s.self.Log.Warn("cannot stage a generation", "generation", g.Number, "error", err)
		} else {
			s.follower.Step(rollout.Offered{Generation: g})
		}
	}
	res := &api.CheckResult{Node: name, Diagnostics: diags}
	if cfg != nil {
		res.Addresses = push.OwnAddresses(cfg, ifs)
	}
	return res
}

// lacksSource says whether the instance whose line is meant runs here, in FAULT for want of a
// source address.
func lacksSource(cfg *config.Config, running []node.InstanceStatus, line config.Pos) bool {
	return slices.ContainsFunc(cfg.Instances, func(in *config.Instance) bool {
		set, _ := node.SourceLine(in)
		return set.Pos == line && slices.ContainsFunc(running, func(r node.InstanceStatus) bool {
			return r.Name == in.Name && r.State == vrrp.Fault.String() &&
				r.Reason == vrrp.ReasonNoAddress.String()
		})
	})
}

// lacksAlready says whether the active configuration has the same finding.
func (s *Server) lacksAlready(d config.Diagnostic, ifs map[string][]netip.Prefix) bool {
	name := s.self.Name()
	active, _, _ := generations.LoadActive(s.self.Gens, config.Options{ConfigID: name})()
	return active != nil && slices.ContainsFunc(judge.Networks(active, ifs, judge.AnyDirector),
		func(o config.Diagnostic) bool { return o.Code == d.Code && o.Message == d.Message })
}

// bundleSize is more than a generation usually takes on the disk, compressed.
func bundleSize(req api.CheckRequest) int {
	n := 64 << 10
	for _, text := range req.Files {
		n += len(text) / 4
	}
	return n
}

// handleWithdraw hears that the push which staged some files has changed nothing.
func (s *Server) handleWithdraw(r *http.Request) (any, error) {
	var req push.WithdrawRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	s.follower.Step(rollout.Withdrawn{Hash: req.Hash})
	return struct{}{}, nil
}

// handlePush streams how a push goes as PushEvents, one JSON object per line, once the file has
// passed what this director can check by itself. Else it is refused with 422.
func (s *Server) handlePush(r *http.Request) (any, error) {
	var q api.PushRequest
	if err := httpreq.ReadJSON(r, &q); err != nil {
		return nil, err
	}
	var err error
	if q.Known, err = api.Unbundle(q.Packed, &q.Main, &q.Files); err != nil {
		return nil, err
	}
	q.Packed = nil
	if len(q.Path) > 4096 {
		return nil, api.Errorf(api.CodeUsage, "push: the path is too long (%d characters)", len(q.Path))
	}
	if q.ID == "" || len(q.ID) > 64 {
		return nil, api.Errorf(api.CodeUsage,
			"push: an id of 1 to 64 characters is required, so that a retried push can be matched to the "+
				"earlier attempt")
	}
	if q.Again > 0 {
		g, err := s.generation(r.Context(), strconv.FormatInt(q.Again, 10))
		if err != nil {
			return nil, err
		}
		q.Main, q.Files, q.Again = g.Main, g.Files, cmp.Or(g.Again, g.Number)
	} else {
		q.Files = config.Files(q.Files).Decoded() // for clients other than clusterctl
	}
	if _, ok := q.Files[q.Main]; !ok {
		return nil, api.Errorf(api.CodeUsage, "push: main file %q is not among the %d files sent", q.Main,
			len(q.Files))
	}
	q.Author = s.auth.Author(r, q.Author)
	httpreq.Describe(r, "push %s", strings.TrimSpace(q.Path+" "+q.Message))
	run, err := s.pushes.Begin(r.Context(), q)
	if err != nil {
		return nil, err
	}
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		enc, rc := json.NewEncoder(w), http.NewResponseController(w)
		run(func(e api.PushEvent) {
			_ = enc.Encode(e) // a pusher who went away cannot be told
			_ = rc.Flush()
		})
	}, nil
}

// handleConfirm has the generation stay that waits for it.
func (s *Server) handleConfirm(r *http.Request) (any, error) {
	var q api.ConfirmRequest
	if err := httpreq.ReadJSON(r, &q); err != nil {
		return nil, err
	}
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	return push.Confirm(r.Context(), st, q)
}
