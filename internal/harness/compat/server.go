package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var routePattern = regexp.MustCompile(`^(GET|POST|PUT|PATCH|DELETE) /\S*$`)

// routes finds each pattern that is followed by a handler, in a call, a table row or a map.
func (s *source) routes(l list) {
	files := slices.Concat(s.files["api"], s.files["agent"], s.files["agent/internal/httpapi"], s.files["web"])
	for n := range nodes[ast.Expr](files...) {
		var parts []ast.Expr
		switch n := n.(type) {
		case *ast.CallExpr:
			parts = n.Args
		case *ast.CompositeLit:
			parts = n.Elts
		case *ast.KeyValueExpr:
			parts = []ast.Expr{n.Key, n.Value}
		}
		if len(parts) < 2 || !routePattern.MatchString(s.text(parts[0])) {
			continue
		}
		pattern, handler := s.text(parts[0]), parts[len(parts)-1]
		if _, ok := s.info.TypeOf(handler).Underlying().(*types.Signature); !ok {
			continue
		}
		l.add("route %s", pattern)
		if call, ok := handler.(*ast.CallExpr); ok {
			if f := s.function(call.Fun); f != nil && f.FullName() == module+"agent/internal/httpreq.JSON" {
				handler = call.Args[0] // it takes the decoded body
				s.request(l, pattern, s.info.TypeOf(handler).(*types.Signature).Params().At(1).Type())
			}
		}
		if body := s.body(handler); body != nil {
			s.exchange(l, pattern, body, map[*ast.BlockStmt]bool{})
		}
	}
}

// exchange adds what a handler reads from a request, returns and streams. It follows the calls whose
// result the handler returns, if their type does not say what the response is.
func (s *source) exchange(l list, route string, body *ast.BlockStmt, seen map[*ast.BlockStmt]bool) {
	if body == nil || seen[body] {
		return
	}
	seen[body] = true
	ast.Inspect(body, func(n ast.Node) bool {
		if ret, ok := n.(*ast.ReturnStmt); ok && len(ret.Results) > 0 {
			t := s.info.TypeOf(ret.Results[0])
			results, forwarded := t.(*types.Tuple)
			if forwarded {
				t = results.At(0).Type()
			}
			_, streams := t.Underlying().(*types.Signature)
			if call, ok := ret.Results[0].(*ast.CallExpr); ok && (streams || types.IsInterface(t)) {
				s.exchange(l, route, s.body(call.Fun), seen)
			} else if forwarded || len(ret.Results) == 2 {
				s.addValue(l, "json "+route, ret.Results[0], t)
			}
		}
		_, nested := n.(*ast.FuncLit)
		return !nested
	})
	s.input(l, route, body, map[*ast.BlockStmt]bool{})
	for call := range nodes[*ast.CallExpr](body) {
		if f := s.function(call.Fun); f != nil && isPrinter(f) {
			s.addValue(l, "json "+route, call.Args[0], s.info.TypeOf(call.Args[0]))
		}
	}
}

// input adds the query parameters and the request body that a handler and its helpers read.
func (s *source) input(l list, route string, body *ast.BlockStmt, seen map[*ast.BlockStmt]bool) {
	if body == nil || seen[body] {
		return
	}
	seen[body] = true
	for call := range nodes[*ast.CallExpr](body) {
		f := s.function(call.Fun)
		if f == nil || len(call.Args) == 0 {
			continue
		}
		switch name := f.FullName(); {
		case name == "(net/url.Values).Get", name == "(net/url.Values).Has":
			if key := s.text(call.Args[0]); key != "" {
				l.add("route %s parameter %s", route, key)
			}
		case f.Name() == "ReadJSON", f.Name() == "readJSON": // the second in older releases
			s.request(l, route, s.info.TypeOf(call.Args[1]))
		case slices.ContainsFunc(call.Args, func(arg ast.Expr) bool {
			t := s.info.TypeOf(arg).String()
			return t == "*net/http.Request" || t == "net/url.Values"
		}):
			s.input(l, route, s.bodies[f], seen)
		}
	}
}

// request adds the fields of a request body of type t.
func (s *source) request(l list, route string, t types.Type) {
	fields := list{}
	s.addType(fields, "json "+route+" request", "", t, false, nil)
	for line := range fields { // whether Go omits a field says nothing about what is accepted
		l[strings.TrimSuffix(line, " always")] = true
	}
}

// addParameters adds the query parameters in the OpenAPI description, if the tree has one. It names
// those that handlers read in a loop.
func addParameters(l list, dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, "agent", "openapi.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var doc struct {
		Paths map[string]map[string]struct{ Parameters []struct{ In, Name string } }
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		return fmt.Errorf("openapi.json: %w", err)
	}
	for path, methods := range doc.Paths {
		for method, op := range methods {
			for _, p := range op.Parameters {
				if p.In == "query" {
					l.add("route %s %s parameter %s", strings.ToUpper(method), path, p.Name)
				}
			}
		}
	}
	return nil
}

// webhook adds the fields of the message that a generic webhook receives.
func (s *source) webhook(l list) {
	if alert := s.packages[module+"agent/alert"]; alert != nil {
		s.addType(l, "json webhook", "", alert.Scope().Lookup("Message").Type(), false, nil)
	}
}

// metrics reads the tables of metric families.
func (s *source) metrics(l list) {
	for row := range nodes[*ast.CompositeLit](s.files["agent/metrics"]...) {
		family, ok := s.info.TypeOf(row).Underlying().(*types.Struct)
		if !ok || s.info.TypeOf(row).String() != module+"agent/metrics.family" {
			continue
		}
		fields := map[string]ast.Expr{}
		for i, e := range row.Elts {
			if kv, ok := e.(*ast.KeyValueExpr); ok {
				fields[types.ExprString(kv.Key)] = kv.Value
			} else {
				fields[family.Field(i).Name()] = e
			}
		}
		name := s.text(fields["name"])
		l.add("metric %s %s", name, types.ExprString(fields["kind"]))
		for label := range strings.FieldsSeq(s.text(fields["labels"])) {
			l.add("metric %s label %s", name, label)
		}
	}
}

var (
	eventPattern = regexp.MustCompile(`^[a-z]+\.[a-z-]+$`)
	dumpFile     = regexp.MustCompile(`^keepalived\.`)
)

// events reads the constants of node.EventKind. The first release has no such type: it writes the
// kinds as literals, or appends the name of a vrrp.NoteKind to "vrrp.".
func (s *source) events(l list) {
	kinds := s.constants("node", "EventKind")
	if len(kinds) == 0 {
		for lit := range nodes[*ast.BasicLit](slices.Concat(s.files["node"], s.files["node/host"])...) {
			if text := s.text(lit); eventPattern.MatchString(text) && !dumpFile.MatchString(text) {
				kinds = append(kinds, text)
			}
		}
		for f, body := range s.bodies {
			if f.FullName() != "("+module+"vrrp.NoteKind).String" {
				continue
			}
			for ret := range nodes[*ast.ReturnStmt](body) {
				if name := s.text(ret.Results[0]); name != "" {
					kinds = append(kinds, "vrrp."+name)
				}
			}
		}
	}
	for _, kind := range kinds {
		l.add("event %s", kind)
	}
}
