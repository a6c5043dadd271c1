package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config/internal/splice"
)

// ServerEdit adds a real server to services, or removes it from them.
type ServerEdit struct {
	Selects func(*Config, *VirtualServer) bool // chooses the services
	// Server with port 0 matches every port. A new server then gets the port of its template.
	Server netip.AddrPort
	Remove bool

	// Like is the template: the real server whose block is copied. The default is the last one that
	// has a weight and is not a backup.
	Like   netip.AddrPort
	Weight *int // nil: the template's
	// Check replaces the template: tcp, http:/PATH, https:/PATH or none.
	Check string
	// KeepTargets accepts copied health checks that do not refer to the new server.
	KeepTargets bool

	// Draft, if set, gets the changed files before they are verified, to start other work on them.
	Draft func(Files)
}

// Edited is the result of a ServerEdit.
type Edited struct {
	Files   Files
	Changes []ServerChange // empty if the files already are as requested
	Notes   []string
}

// ServerChange is one real server that was added or removed.
type ServerChange struct {
	Service *VirtualServer // before the edit
	Server  netip.AddrPort
	Like    netip.AddrPort // the template, if there was one
}

// EditError says why an edit was refused, and what to do instead.
type EditError struct{ Message, Hint string }

func (e *EditError) Error() string { return e.Message }

const hintEditFile = "change the file with clusterctl edit"

func refuseEdit(at Pos, hint, format string, args ...any) error {
	return &EditError{fmt.Sprintf("%s:%d: ", at.File, at.Line) + fmt.Sprintf(format, args...), hint}
}

// serverEditor is the state of one edit.
type serverEditor struct {
	ServerEdit
	Edited
	text    splice.Editor
	plans   map[*VirtualServer]servicePlan
	listed  map[string]bool // keys of Changes and Notes, which directors mostly share
	first   Pos             // of the first block that is edited
	expands bool            // a copied or deleted block has variables or includes
}

// servicePlan is the intended change to one service.
type servicePlan struct {
	shift                   // from the service's positions to those in the files
	added    netip.AddrPort // invalid for a removal
	template *RealServer
}

// EditServer applies an edit to the text of valid files, and keeps their comments and layout. It
// verifies that each director reads the result as before, except for the one server. Errors are of type
// *EditError.
func (r *Renderer) EditServer(main string, files Files, nodes []string, edit ServerEdit) (Edited, error) {
	e := &serverEditor{ServerEdit: edit, text: splice.Editor{Files: files},
		plans: map[*VirtualServer]servicePlan{}, listed: map[string]bool{}}
	var before []reading
	for _, node := range nodes {
		was := r.reading(main, files, node)
		if was.found.HasErrors() {
			return Edited{}, &EditError{fmt.Sprintf("the configuration has errors on %s: %s", node,
				was.found.Errors()), hintEditFile}
		}
		before = append(before, was)
		plan := e.add
		if e.Remove {
			plan = e.remove
		}
		for i, v := range was.cfg.VirtualServers {
			if _, planned := e.plans[v]; planned || !e.Selects(was.cfg, v) {
				continue
			}
			if err := plan(v, was.services[i].shift); err != nil {
				return Edited{}, err
			}
		}
	}
	if e.Files = e.text.Result(); e.Draft != nil && len(e.Changes) > 0 {
		e.Draft(e.Files)
	}
	for _, was := range before {
		if err := e.verify(was, r.reading(main, e.Files, was.node)); err != nil {
			return Edited{}, err
		}
	}
	return e.Edited, nil
}

func (r *RealServer) endpoint() netip.AddrPort { return netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V)) }

func (r *RealServer) matches(a netip.AddrPort) bool {
	return r.Addr.V == a.Addr() && (a.Port() == 0 || r.Port.V == int(a.Port()))
}

func (e *serverEditor) note(format string, args ...any) {
	const maxNotes = 20
	if text := fmt.Sprintf(format, args...); !e.listed[text] && len(e.Notes) < maxNotes {
		e.listed[text], e.Notes = true, append(e.Notes, text)
	}
}

func (e *serverEditor) record(c ServerChange, p servicePlan, at Pos, text string) {
	e.plans[c.Service], e.first = p, cmp.Or(e.first, at)
	e.expands = e.expands || strings.Contains(text, "$") || strings.Contains(text, "include")
	if key := c.Service.Name() + " " + c.Server.String(); !e.listed[key] {
		e.listed[key], e.Changes = true, append(e.Changes, c)
	}
}

func (e *serverEditor) remove(v *VirtualServer, move shift) error {
	for _, r := range v.RealServers {
		if !r.matches(e.Server) {
			if r.Addr.V == e.Server.Addr() {
				e.note("%s still has %s", v.Name(), r.endpoint())
			}
			continue
		}
		b, err := e.text.Find(move.of(r.Pos), "real_server")
		if err != nil {
			return &EditError{err.Error(), hintEditFile}
		}
		e.text.Delete(b)
		e.record(ServerChange{Service: v, Server: r.endpoint()}, servicePlan{shift: move}, move.of(r.Pos), b.Text())
	}
	return nil
}

func (e *serverEditor) add(v *VirtualServer, move shift) error {
	for _, r := range v.RealServers {
		if r.matches(e.Server) {
			if e.Weight != nil && *e.Weight != r.Weight.V {
				e.note("%[1]s is already a real server of %[3]s, so its weight stays at %[2]d; to "+
					"override the weight, run clusterctl rs weight", r.endpoint(), r.Weight.V,
					v.Name())
			}
			return nil
		}
	}
	at := move.of(v.Pos)
	parent, err := e.text.Find(at, "virtual_server")
	if err != nil {
		return &EditError{err.Error(), hintEditFile}
	}
	var last, original splice.Block
	p, c := servicePlan{shift: move}, ServerChange{Service: v}
	port, method := v.Port.V, v.LBKind.V
	if n := len(v.RealServers); n > 0 {
		port = v.RealServers[n-1].Port.V
		last, _ = e.text.Find(move.of(v.RealServers[n-1].Pos), "real_server") // optional, see Insert
	}
	if e.Check == "" {
		if p.template, original, err = e.template(v, move); err != nil {
			return err
		}
		port, method, c.Like = p.template.Port.V, p.template.LBKind.V, p.template.endpoint()
	}
	port = cmp.Or(int(e.Server.Port()), port)
	if method != "NAT" && v.Addr.Set && port != v.Port.V {
		return refuseEdit(at, "omit the port", "%s uses %s forwarding, which cannot change the "+
			"destination port to %d", v.Name(), method, port)
	}
	p.added = netip.AddrPortFrom(e.Server.Addr(), uint16(port))
	var text string
	if p.template != nil {
		text = original.CopyServer(c.Like, p.added, e.Weight)
	} else if text, err = e.newBlock(p.added, strings.TrimPrefix(parent.InnerIndent(), parent.Indent())); err != nil {
		return err
	}
	e.text.Insert(parent, last, text)
	c.Server = p.added
	e.record(c, p, at, text)
	return nil
}

// template chooses the real server to copy.
func (e *serverEditor) template(v *VirtualServer, move shift) (*RealServer, splice.Block, error) {
	const hint = "name a server to copy with --like, or a health check with --check"
	var refusal error
	for _, r := range slices.Backward(v.RealServers) {
		usual := !r.Backup && (r.Weight.V > 0 || e.Weight != nil)
		if e.Like.IsValid() && !r.matches(e.Like) || !e.Like.IsValid() && !usual ||
			r.Addr.V.Is4() != e.Server.Addr().Is4() {
			continue
		}
		b, err := e.text.Find(move.of(r.Pos), "real_server")
		if err == nil {
			return r, b, nil
		}
		refusal = &EditError{err.Error() + ", so it cannot be copied", hint}
	}
	family := "IPv6"
	if e.Server.Addr().Is4() {
		family = "IPv4"
	}
	wanted := "to copy settings from (backup servers and servers with weight 0 are not copied)"
	if e.Like.IsValid() {
		wanted = "that matches " + strings.TrimSuffix(e.Like.String(), ":0")
	}
	return nil, splice.Block{}, cmp.Or(refusal,
		refuseEdit(move.of(v.Pos), hint, "%s has no %s real server %s", v.Name(), family, wanted))
}

// newBlock writes a real_server block for ServerEdit.Check.
func (e *serverEditor) newBlock(server netip.AddrPort, indent string) (string, error) {
	const maxPath = 512
	text := fmt.Sprintf("real_server %s %d {\n", server.Addr(), server.Port())
	if e.Weight != nil {
		text += fmt.Sprintf("\tweight %d\n", *e.Weight)
	}
	scheme, path, _ := strings.Cut(e.Check, ":")
	special := func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`"'#!${}\`, c) }
	switch kind := map[string]string{"http": "HTTP_GET", "https": "SSL_GET"}[scheme]; {
	case e.Check == "none":
	case e.Check == "tcp":
		text += "\tTCP_CHECK {\n\t}\n"
	case kind != "" && strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//") && len(path) <= maxPath &&
		!strings.ContainsFunc(path, special):
		text += "\t" + kind + " {\n\t\turl {\n\t\t\tpath " + path + "\n\t\t}\n\t}\n"
	default:
		return "", &EditError{fmt.Sprintf("invalid health check %.80q", e.Check),
			fmt.Sprintf("use tcp, http:/PATH, https:/PATH or none, for example http:/health (no host "+
				"name). PATH must be percent-encoded and at most %d characters long", maxPath)}
	}
	return strings.ReplaceAll(text, "\t", indent) + "}", nil
}
