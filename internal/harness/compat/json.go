package compat

import (
	"cmp"
	"go/ast"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
)

// printed adds the JSON that a command prints. It follows every function of the same program that
// the command refers to.
func (s *source) printed(l list, command string, body *ast.BlockStmt, seen map[*ast.BlockStmt]bool) {
	if seen[body] {
		return
	}
	seen[body] = true
	for call := range nodes[*ast.CallExpr](body) {
		switch f := s.function(call.Fun); {
		case f == nil:
		case isPrinter(f):
			s.addValue(l, "json "+command, call.Args[0], s.info.TypeOf(call.Args[0]))
		case f.FullName() == streaming+".printObject":
			value := s.initialValue(body, call.Args[1])
			s.addValue(l, "json "+command, value, s.info.TypeOf(value))
		}
	}
	for id := range nodes[*ast.Ident](body) {
		if id.Name == "root" { // a command that runs other commands does not own their output
			continue
		}
		if next := s.body(id); next != nil && sameProgram(s.directory(next.Pos()), s.directory(body.Pos())) {
			s.printed(l, command, next, seen)
		}
	}
}

// sameProgram reports whether two directories are one package, or siblings in an internal folder.
func sameProgram(a, b string) bool {
	return a == b || filepath.Dir(a) == filepath.Dir(b) && filepath.Base(filepath.Dir(a)) == "internal"
}

// initialValue returns the map literal with which body declares the variable e, and otherwise e.
func (s *source) initialValue(body *ast.BlockStmt, e ast.Expr) ast.Expr {
	use, ok := e.(*ast.Ident)
	if !ok {
		return e
	}
	for assign := range nodes[*ast.AssignStmt](body) {
		name, named := assign.Lhs[0].(*ast.Ident)
		lit, literal := assign.Rhs[0].(*ast.CompositeLit)
		if named && literal && name.Pos() == s.info.Uses[use].Pos() && jsonKind(s.info.TypeOf(lit)) == "map" {
			return lit
		}
	}
	return e
}

// streaming is the package that prints large JSON objects piece by piece.
const streaming = module + "cmd/clusterctl/internal/configcmd"

// fieldType is the type of what is printed for a value in a map literal.
func (s *source) fieldType(e ast.Expr) types.Type {
	t := s.info.TypeOf(e)
	switch t.String() {
	case streaming + ".pieces":
		return types.Typ[types.String]
	case streaming + ".later":
		for ret := range nodes[*ast.ReturnStmt](e) {
			return s.info.TypeOf(ret.Results[0])
		}
	}
	return t
}

// printers are the functions that commands and handlers pass their JSON output to.
var printers = []string{
	"(*" + module + "internal/console.Console).Print",
	"(*" + module + "internal/console.Console).JSON",
	"(*encoding/json.Encoder).Encode",
	"encoding/json.Marshal",
}

func isPrinter(f *types.Func) bool { return slices.Contains(printers, withoutLayer(f.FullName())) }

// addValue adds the fields of the expression e, which has type t. The constant keys of a map literal
// count as fields.
func (s *source) addValue(l list, prefix string, e ast.Expr, t types.Type) {
	lit, literal := e.(*ast.CompositeLit)
	if _, isMap := t.Underlying().(*types.Map); !literal || !isMap {
		s.addType(l, prefix, "", t, false, nil)
		return
	}
	for _, elt := range lit.Elts {
		if kv, ok := elt.(*ast.KeyValueExpr); ok && s.text(kv.Key) != "" {
			s.addType(l, prefix, "."+s.text(kv.Key), s.fieldType(kv.Value), true, nil)
		}
	}
}

// addType adds the value at path and everything in it, as encoding/json writes type t. outer are the
// types that contain it, so that recursive types end.
func (s *source) addType(l list, prefix, path string, t types.Type, always bool, outer []types.Type) {
	t = pointee(t)
	kind := jsonKind(t)
	if kind == "custom" {
		if encoded := s.marshaled(t); encoded != nil {
			t, kind = encoded, jsonKind(encoded)
		}
	}
	if kind == "" || path == "" && kind != "object" && kind != "array" && kind != "map" ||
		path == ".*" && kind == "any" {
		return
	}
	if always {
		l.add("%s %s %s always", prefix, path, kind)
	} else if path != "" {
		l.add("%s %s %s", prefix, path, kind)
	}
	if slices.ContainsFunc(outer, func(o types.Type) bool { return types.Identical(o, t) }) {
		return
	}
	outer = append(outer, t)
	switch u := t.Underlying(); kind {
	case "array":
		s.addType(l, prefix, path+"[]", u.(interface{ Elem() types.Type }).Elem(), false, outer)
	case "map":
		s.addType(l, prefix, path+".*", u.(*types.Map).Elem(), false, outer)
	case "object":
		s.addFields(l, prefix, path, u.(*types.Struct), nil, outer)
	}
}

// addFields adds a struct's fields, except those that fields of an embedding struct hide.
func (s *source) addFields(l list, prefix, path string, st *types.Struct, hidden []string, outer []types.Type) {
	var embedded []*types.Struct
	for i := range st.NumFields() {
		f := st.Field(i)
		name, options, _ := strings.Cut(reflect.StructTag(st.Tag(i)).Get("json"), ",")
		if inner, ok := pointee(f.Type()).Underlying().(*types.Struct); ok && f.Embedded() && name == "" {
			embedded = append(embedded, inner)
			continue
		}
		if name = cmp.Or(name, f.Name()); name == "-" || !f.Exported() || slices.Contains(hidden, name) {
			continue
		}
		hidden = append(hidden, name)
		t := f.Type()
		if slices.Contains(strings.Split(options, ","), "string") {
			t = types.Typ[types.String]
		}
		s.addType(l, prefix, path+"."+name, t, !strings.Contains(options, "omit"), outer)
	}
	for _, inner := range embedded {
		s.addFields(l, prefix, path, inner, hidden, outer)
	}
}

// marshaled is the type that the MarshalJSON method of t passes to json.Marshal, or nil.
func (s *source) marshaled(t types.Type) types.Type {
	obj, _, _ := types.LookupFieldOrMethod(t, true, nil, "MarshalJSON")
	if method, ok := obj.(*types.Func); ok && s.bodies[method] != nil {
		for call := range nodes[*ast.CallExpr](s.bodies[method]) {
			if f := s.function(call.Fun); f != nil && f.FullName() == "encoding/json.Marshal" {
				return s.info.TypeOf(call.Args[0])
			}
		}
	}
	return nil
}

func pointee(t types.Type) types.Type {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		return pointee(p.Elem())
	}
	return t
}

// jsonKind is the JSON type of a Go type: "custom" if it encodes itself, empty if it has no encoding.
func jsonKind(t types.Type) string {
	has := func(method string) bool {
		obj, _, _ := types.LookupFieldOrMethod(t, true, nil, method)
		return obj != nil
	}
	switch {
	case has("MarshalText"):
		return "string"
	case has("MarshalJSON"):
		return "custom"
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		switch info := u.Info(); {
		case info&types.IsBoolean != 0:
			return "boolean"
		case info&types.IsInteger != 0:
			return "integer"
		case info&types.IsFloat != 0:
			return "number"
		case info&types.IsString != 0:
			return "string"
		}
	case *types.Slice:
		if types.Identical(u.Elem(), types.Typ[types.Byte]) {
			return "string"
		}
		return "array"
	case *types.Array:
		return "array"
	case *types.Map:
		return "map"
	case *types.Struct:
		return "object"
	case *types.Interface:
		return "any"
	}
	return ""
}
