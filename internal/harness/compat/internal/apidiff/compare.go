package main

import (
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// A flatModule is a module whose declarations all belong to one package.
type flatModule struct {
	path   string
	pkg    *types.Package  // its scope holds the exported names of the public packages
	public map[string]bool // import paths
}

// flatName returns the name of obj in the flat package. The first letter tells the library whether
// users can write the name. NUL is the separator because it cannot occur elsewhere in a message.
func flatName(obj types.Object) string {
	first := "x"
	if isPublic(obj) {
		first = "X"
	}
	return first + "\x00" + obj.Pkg().Path() + "\x00" + obj.Name()
}

var (
	// flatPrefix matches the part of a flat name before the identifier, and captures the import path.
	flatPrefix = regexp.MustCompile(`[Xx]\x00([^\x00]*)\x00`)
	// subject matches the start of a message: the package that the library prints before a method,
	// the "(*" of a pointer receiver, and a flatPrefix.
	subject = regexp.MustCompile(`^(?:[^\x00 ]*\.)?(\(\*)?` + flatPrefix.String())
)

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

func isPublic(obj types.Object) bool { return obj.Exported() && !isInternal(obj.Pkg().Path()) }

// flatten moves all types of m into one package. It modifies them, so m cannot be used afterwards.
func flatten(m *module) *flatModule {
	flat := &flatModule{path: m.path, pkg: types.NewPackage("", "flat"), public: map[string]bool{}}
	var exported []types.Object
	names := map[types.Object]string{}
	for _, path := range slices.Sorted(maps.Keys(m.packages)) {
		flat.public[path] = !isInternal(path)
		scope := m.packages[path].Scope()
		for _, name := range scope.Names() {
			obj := scope.Lookup(name)
			names[obj] = flatName(obj)
			if isPublic(obj) {
				exported = append(exported, obj)
			}
		}
	}

	// A type that users cannot name takes the name of its first public alias. Messages, and the
	// exceptions that quote them, then stay the same when a type moves to an internal package.
	renamed := map[types.Object]bool{}
	for _, obj := range exported {
		alias, ok := obj.(*types.TypeName)
		if !ok {
			continue
		}
		named, ok := types.Unalias(forwarded(alias.Type())).(*types.Named)
		if !ok || named.TypeArgs().Len() > 0 {
			continue
		}
		if target := named.Obj(); names[target] != "" && !isPublic(target) && !renamed[target] {
			names[target], renamed[target] = names[alias], true
		}
	}

	// go/types has no way to rename a type, so overwrite the object that holds its name.
	for obj, name := range names {
		t, ok := obj.(*types.TypeName)
		if !ok {
			continue
		}
		*t = *types.NewTypeName(t.Pos(), flat.pkg, name, forwarded(t.Type()))
		// go/types finds an unexported method only in the package of its type. Without this, no
		// type would implement a sealed interface in either version, and a break would go unseen.
		for _, f := range methods(t.Type()) {
			if !f.Exported() && m.packages[f.Pkg().Path()] != nil {
				*f = *types.NewFunc(f.Pos(), flat.pkg, flatName(f), f.Signature())
			}
		}
	}
	for _, obj := range exported {
		switch o := obj.(type) {
		case *types.Const:
			obj = types.NewConst(o.Pos(), flat.pkg, names[o], o.Type(), o.Val())
		case *types.Var:
			obj = types.NewVar(o.Pos(), flat.pkg, names[o], o.Type())
		case *types.Func:
			obj = types.NewFunc(o.Pos(), flat.pkg, names[o], o.Signature())
		}
		flat.pkg.Scope().Insert(obj)
	}
	return flat
}

// forwarded returns U if t is a generic alias of the form "T[P C] = U[P]" and U has the same
// constraints, because the library does not match such an alias with a type. Otherwise it returns t.
func forwarded(t types.Type) types.Type {
	alias, ok := t.(*types.Alias)
	if !ok || alias.TypeParams().Len() == 0 {
		return t
	}
	named, ok := types.Unalias(t).(*types.Named)
	if !ok || named.TypeArgs().Len() != alias.TypeParams().Len() {
		return t
	}
	for i := range alias.TypeParams().Len() {
		p := alias.TypeParams().At(i)
		if named.TypeArgs().At(i) != p || !types.Identical(p.Constraint(), named.TypeParams().At(i).Constraint()) {
			return t
		}
	}
	return named.Origin()
}

// methods returns the methods of an interface, or those declared on another named type.
func methods(t types.Type) []*types.Func {
	if iface, ok := t.Underlying().(*types.Interface); ok {
		return slices.Collect(iface.Methods())
	}
	if named, ok := t.(*types.Named); ok {
		return slices.Collect(named.Methods())
	}
	return nil
}

// incompatible returns the incompatible changes from release to current, sorted.
func incompatible(release, current *flatModule) []string {
	var changes []string
	removed := func(path string) bool { return release.public[path] && !current.public[path] }
	for path := range release.public {
		if removed(path) {
			changes = append(changes, "package "+path+": removed")
		}
	}
	for _, c := range apidiff.Changes(release.pkg, current.pkg).Changes {
		if c.Compatible {
			continue
		}
		if path, text := unflatten(c.Message, release.path); !removed(path) {
			changes = append(changes, text)
		}
	}
	slices.Sort(changes)
	return slices.Compact(changes)
}

// unflatten rewrites a message with ordinary names, as in "api.(*Client).Get: removed". It also
// returns the import path of the message's subject. Types of that package are left unqualified.
func unflatten(message, modulePath string) (path, text string) {
	if m := subject.FindStringSubmatch(message); m != nil {
		path = m[2]
		message = strings.TrimPrefix(path, modulePath+"/") + "." + m[1] + message[len(m[0]):]
	}
	return path, flatPrefix.ReplaceAllStringFunc(message, func(prefix string) string {
		if p := flatPrefix.FindStringSubmatch(prefix)[1]; p != path {
			return p + "."
		}
		return ""
	})
}
