package arch

import (
	"go/ast"
	"go/build"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"testing"
)

// actors are the packages that act on a configuration. Comparing, validating or dumping a setting is not using it.
var actors = []string{"node", "node/netstate", "node/directors", "node/host", "node/host/bfd", "node/host/conffile",
	"node/host/frame", "node/host/generations", "node/host/netns", "node/host/notify", "node/host/numbers", "node/host/proc",
	"node/host/rtnetlink", "checker/probe", "internal/daemon", "agent", "agent/alert", "agent/messenger",
	"agent/webhook"}

// notActing are functions of package config that read fields without giving them an effect.
var notActing = []string{"read", "SameAs", "sameAs", "Same", "Question", "Masked", "Mask", "mask"}

func TestSupportedKeywordsAreUsed(t *testing.T) {
	unused := unusedFields(t)
	for _, name := range unused {
		t.Errorf("%s", name)
	}
}

// unusedFields returns the exported fields of the configuration model, as Type.Field, that no actor reads, either
// itself or through a function of package config.
func unusedFields(t *testing.T) []string {
	all, compiled := sources(t), compiledImports(t, actors...)
	check := func(pkg string) (*types.Package, *types.Info, []*ast.File) {
		info := &types.Info{Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{}}
		var files []*ast.File
		for _, f := range all[pkg] {
			if ok, err := build.Default.MatchFile(filepath.Split(f.set.File(f.ast.Pos()).Name())); ok && err == nil {
				files = append(files, f.ast)
			}
		}
		p, err := (&types.Config{Importer: compiled}).Check(module+"/"+pkg, all[pkg][0].set, files, info)
		if err != nil {
			t.Fatal(err)
		}
		return p, info, files
	}
	model, modelInfo, modelFiles := check("config")
	imported, err := compiled.Import(module + "/config")
	if err != nil {
		t.Fatal(err)
	}
	names := modelFields(model)
	maps.Copy(names, modelFields(imported))
	bodies := map[string]*ast.FuncDecl{}
	for _, f := range modelFiles {
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && !slices.Contains(notActing, fn.Name.Name) {
				bodies[modelInfo.Defs[fn.Name].(*types.Func).FullName()] = fn
			}
		}
	}

	used := map[string]bool{}
	var visit func(ast.Node, *types.Info)
	visit = func(root ast.Node, info *types.Info) {
		ast.Inspect(root, func(n ast.Node) bool {
			var object types.Object
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if field := names[info.Uses[n.Sel]]; field != "" {
					used[field] = true
				}
			case *ast.Ident:
				object = info.Uses[n]
			}
			if fn, ok := object.(*types.Func); ok {
				if body := bodies[fn.Origin().FullName()]; body != nil {
					delete(bodies, fn.Origin().FullName())
					visit(body, modelInfo)
				}
			}
			return true
		})
	}
	for _, pkg := range actors {
		_, info, files := check(pkg)
		for _, f := range files {
			visit(f, info)
		}
	}
	return slices.DeleteFunc(slices.Compact(slices.Sorted(maps.Values(names))), func(n string) bool { return used[n] })
}

// modelFields names the exported fields of all structs that config.Config contains, except for positions.
func modelFields(config *types.Package) map[types.Object]string {
	names, seen := map[types.Object]string{}, map[types.Type]bool{}
	var walk func(owner string, t types.Type)
	walk = func(owner string, t types.Type) {
		if seen[t] {
			return
		}
		seen[t] = true
		switch t := types.Unalias(t).(type) {
		case *types.Named:
			if t.TypeArgs().Len() > 0 { // Value[T]
				walk(owner, t.TypeArgs().At(0))
			} else if t.Obj().Pkg() == config {
				walk(t.Obj().Name(), t.Underlying())
			}
		case *types.Struct:
			for f := range t.Fields() {
				if f.Exported() && f.Type() != config.Scope().Lookup("Pos").Type() {
					if !f.Embedded() {
						names[f] = owner + "." + f.Name()
					}
					walk(owner+"."+f.Name(), f.Type())
				}
			}
		case interface{ Elem() types.Type }:
			walk(owner, t.Elem())
		}
	}
	walk("", config.Scope().Lookup("Config").Type())
	return names
}
