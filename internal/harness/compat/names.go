package compat

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const (
	namesDir     = "internal/harness/compat/testdata/names"
	newNamesFile = "internal/harness/compat/testdata/new-names.txt"
)

// NamesFile is the path of a release's frozen Go names. root is the top of the repository.
func NamesFile(root, commit string) string { return filepath.Join(root, namesDir, commit+".txt") }

// CheckNames returns an error unless new-names.txt lists exactly the Go names of the tree at root that
// no release had.
func CheckNames(root string) error {
	names, err := Names(root)
	if err != nil {
		return err
	}
	releases, err := os.ReadDir(filepath.Join(root, namesDir))
	if err != nil {
		return err
	}
	for _, release := range releases {
		frozen, err := ReadList(filepath.Join(root, namesDir, release.Name()))
		if err != nil {
			return err
		}
		names = Missing(names, frozen)
	}
	return checkListed(filepath.Join(root, newNamesFile), names, "these Go names are new, and every later "+
		"release would have to keep them; unexport them, move them to a package in an internal folder, or list "+
		"them below a comment that gives the reason in "+newNamesFile)
}

// Names returns the sorted Go names that another module can use from the source tree in dir:
//
//	package vrrp
//	vrrp.Instance
//	vrrp.Instance.Step
//
// Fields and methods appear under each public name of their type, aliases included. A type that has no
// public name, but that a public declaration exposes, has them under its own name, without a layer's folder.
//
// Names compiles nothing, and reads the files of all platforms and build tags.
func Names(dir string) ([]string, error) {
	tree, err := parseTree(dir)
	if err != nil {
		return nil, err
	}
	s := surface{names: list{}, seen: map[*types.Named]bool{}}
	var exposed []types.Type
	for name := range tree.files {
		if slices.Contains(strings.Split(name, "/"), "internal") {
			continue
		}
		s.names.add("package %s", name)
		scope := tree.check(name).Scope()
		for _, id := range scope.Names() {
			obj := scope.Lookup(id)
			if !obj.Exported() {
				continue
			}
			s.names.add("%s.%s", name, id)
			if _, isType := obj.(*types.TypeName); isType {
				exposed = append(exposed, s.addMembers(name+"."+id, obj.Type())...)
			} else {
				exposed = append(exposed, obj.Type())
			}
		}
	}
	for len(exposed) > 0 {
		exposed = append(exposed[1:], s.follow(exposed[0])...)
	}
	return slices.Sorted(maps.Keys(s.names)), nil
}

// surface collects the names that another module can use.
type surface struct {
	names list
	seen  map[*types.Named]bool // types whose members are in names
}

// addMembers adds the exported fields and methods of t under name. It returns the types that t exposes.
func (s surface) addMembers(name string, t types.Type) (exposed []types.Type) {
	if named, ok := types.Unalias(t).(*types.Named); ok {
		s.seen[named.Origin()] = true
		exposed = slices.Collect(named.TypeArgs().Types())
	}
	for _, m := range members(t) {
		if m.Exported() {
			s.names.add("%s.%s", name, m.Name())
		}
		exposed = append(exposed, m.Type())
	}
	return append(exposed, t.Underlying())
}

// follow returns the types that an exposed type consists of, and adds its members if it has no public name.
func (s surface) follow(t types.Type) (parts []types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if pkg := t.Obj().Pkg(); pkg != nil && !s.seen[t.Origin()] {
			return s.addMembers(withoutLayer(pkg.Path())+"."+t.Obj().Name(), t)
		}
		return slices.Collect(t.TypeArgs().Types())
	case *types.Map:
		return []types.Type{t.Key(), t.Elem()}
	case interface{ Elem() types.Type }:
		return []types.Type{t.Elem()}
	case *types.Signature:
		for _, v := range slices.AppendSeq(slices.Collect(t.Params().Variables()), t.Results().Variables()) {
			parts = append(parts, v.Type())
		}
	case *types.Struct:
		for _, m := range members(t) {
			parts = append(parts, m.Type())
		}
	}
	return parts
}

// members returns the exported fields and methods of a type, and its embedded fields, which promote theirs.
func members(t types.Type) (all []types.Object) {
	if named, ok := types.Unalias(t).(*types.Named); ok {
		for m := range named.Methods() {
			all = append(all, m)
		}
	}
	switch u := t.Underlying().(type) {
	case *types.Interface:
		for m := range u.Methods() {
			all = append(all, m)
		}
	case *types.Struct:
		for f := range u.Fields() {
			all = append(all, f)
		}
	}
	return slices.DeleteFunc(all, func(m types.Object) bool {
		field, isField := m.(*types.Var)
		return !m.Exported() && !(isField && field.Embedded())
	})
}

// parsedTree holds the importable packages of a module, by directory.
type parsedTree struct {
	fset    *token.FileSet
	files   map[string][]*ast.File
	checked map[string]*types.Package
}

func parseTree(dir string) (parsedTree, error) {
	t := parsedTree{token.NewFileSet(), map[string][]*ast.File{}, map[string]*types.Package{}}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		hidden := strings.HasPrefix(e.Name(), ".") || strings.HasPrefix(e.Name(), "_")
		if e.IsDir() {
			_, statErr := os.Stat(filepath.Join(dir, name, "go.mod"))
			otherModule, buildOutput := statErr == nil, name == "build" || name == "dist"
			if hidden || otherModule || buildOutput || e.Name() == "testdata" {
				return fs.SkipDir
			}
			return nil
		}
		if hidden || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(t.fset, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err == nil && f.Name.Name != "main" {
			t.files[path.Dir(name)] = append(t.files[path.Dir(name)], f)
		}
		return err
	})
	return t, err
}

// check resolves the declarations of a package. Other modules are not loaded, so type errors are expected.
func (t parsedTree) check(name string) *types.Package {
	if p := t.checked[name]; p != nil {
		return p
	}
	conf := types.Config{IgnoreFuncBodies: true, Error: func(error) {},
		Importer: importerFunc(func(imported string) (*types.Package, error) {
			if dir, own := strings.CutPrefix(imported, module); own {
				return t.check(dir), nil
			}
			return nil, fmt.Errorf("%s is in another module", imported)
		})}
	p := types.NewPackage(name, "")
	t.checked[name] = p // ends the recursion in an import cycle
	_ = types.NewChecker(&conf, t.fset, p, nil).Files(t.files[name])
	p.MarkComplete()
	return p
}
