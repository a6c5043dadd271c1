package config

import (
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"quorate/config/internal/splice"
)

// verify checks that a director reads the edited files as planned.
func (e *serverEditor) verify(was, is reading) error {
	for _, d := range is.found {
		if d.Severity == Error {
			return refuseEdit(e.first, "correct the request, or "+hintEditFile,
				"the edit would cause an error on %s: %s", is.node, d.Message)
		}
	}
	if len(was.cfg.VirtualServers) != len(is.cfg.VirtualServers) ||
		e.expands && !reflect.DeepEqual(was.otherStatements(), is.otherStatements()) {
		return refuseEdit(e.first, hintEditFile, "cannot edit this block automatically, because that "+
			"would also change other blocks in the configuration of %s", is.node)
	}
	for i, old := range was.cfg.VirtualServers {
		v := is.cfg.VirtualServers[i]
		p, planned := e.plans[old]
		if v == old && !planned {
			continue
		}
		want, got := slices.Clone(old.RealServers), slices.Clone(v.RealServers)
		if planned && e.Remove {
			want = slices.DeleteFunc(want, func(r *RealServer) bool { return r.matches(e.Server) })
		} else if planned {
			k := slices.IndexFunc(got, func(r *RealServer) bool { return r.endpoint() == p.added })
			if k < 0 {
				return refuseEdit(e.first, hintEditFile, "%s would still be missing on director %s "+
					"after the edit", p.added, is.node)
			}
			if err := e.verifyAdded(p, got[k]); err != nil {
				return err
			}
			got = slices.Delete(got, k, k+1)
		}
		if !sameService(*old, *v, planned) || !slices.EqualFunc(want, got, sameSettings) {
			return refuseEdit(e.first, hintEditFile, "the edit would also change %s on director %s, through a "+
				"shared include or variable", old.Name(), is.node)
		}
	}
	return nil
}

// otherStatements returns everything but the services.
func (r reading) otherStatements() []Statement {
	list, _ := Statements(r.main, r.files, Options{ConfigID: r.node}, PrintOptions{ShowSecrets: true})
	return slices.DeleteFunc(list, func(s Statement) bool { return s.Keyword == "virtual_server" })
}

// sameSettings compares two values without their positions.
func sameSettings[T any](a, b T) bool { return Identical(reflect.ValueOf(a), reflect.ValueOf(b)) }

// sameService compares two services without their real servers.
func sameService(a, b VirtualServer, resized bool) bool {
	a.RealServers, b.RealServers = nil, nil
	if resized { // both are capped by the total weight
		a.Quorum, a.Hysteresis = b.Quorum, b.Hysteresis
	}
	return sameSettings(a, b)
}

// verifyAdded checks a copy against its template. It works on the parsed blocks, so it also finds an
// address that comes from a variable or an include.
func (e *serverEditor) verifyAdded(p servicePlan, r *RealServer) error {
	t := p.template
	if t == nil {
		return nil
	}
	if e.Weight != nil && r.Weight.V != *e.Weight || len(r.Checks) != len(t.Checks) {
		return refuseEdit(p.of(t.Pos), "name a health check with --check, or "+hintEditFile,
			"cannot use real_server %s as a template for the new server: its weight or checks depend on "+
				"an @NAME prefix, a variable or an include", t)
	}
	for i, k := range r.Checks {
		if why := staleTarget(t.Checks[i], k, t.endpoint(), p.added); why != "" && !e.KeepTargets {
			return refuseEdit(p.of(t.Checks[i].Pos), "use --like to copy a different real server, --check "+
				"to choose a health check, or --keep-targets to copy "+
				"this check anyway", "cannot copy the %s of %s, because it might not test the new "+
				"server %s: %s", k.Kind, t.endpoint(), p.added, why)
		}
	}
	for _, c := range [][2]*Command{{t.NotifyUp, r.NotifyUp}, {t.NotifyDown, r.NotifyDown}} {
		if c[0] != nil && sameSettings(c[0], c[1]) {
			e.note("%s: the notify script was copied unchanged; check that its arguments are right for "+
				"the new server", p.of(c[0].Pos))
		}
	}
	return nil
}

// staleTarget says why k, a copy of the check old of the server from, may not test the server to.
func staleTarget(old, k *Check, from, to netip.AddrPort) string {
	switch {
	case k.Told():
		return "the copy would watch the same file or BFD session as the original"
	case k.Misc != nil:
		command := strings.Join(k.Misc.Command.Argv, " ")
		_, hasOld := splice.ReplaceEndpoint(command, from, from)
		_, hasNew := splice.ReplaceEndpoint(command, to, to)
		numbers := strings.FieldsFunc(command, func(c rune) bool { return c != '.' && (c < '0' || c > '9') })
		switch {
		case !hasNew || sameSettings(old.Misc, k.Misc):
			return "the script's arguments would not refer to the new server"
		case hasOld && from.Addr() != to.Addr(),
			from.Port() != to.Port() && slices.Contains(numbers, strconv.Itoa(int(from.Port()))):
			return "the script's arguments would still have the old address or port"
		}
	case k.ConnectIP.V != to.Addr() || k.Target() == old.Target(),
		from.Port() != to.Port() && k.Target().Port() == from.Port():
		return "it would connect to " + k.Target().String()
	case k.SMTP != nil:
		for _, h := range k.SMTP.Hosts {
			if h.IP.Set && h.IP.V != to.Addr() {
				return "it would connect to " + h.IP.V.String()
			}
		}
	}
	return ""
}
