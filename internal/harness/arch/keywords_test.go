package arch

import (
	"go/ast"
	"go/build"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// actors are the packages that act on a configuration. Comparing, validating or dumping a setting is not using it.
var actors = []string{"node", "node/netstate", "node/directors", "node/host", "node/host/bfd", "node/host/conffile",
	"node/host/frame", "node/host/generations", "node/host/netns", "node/host/notify", "node/host/numbers", "node/host/proc",
	"node/host/rtnetlink", "node/announce", "node/host/internal/routing",
	"node/host/internal/advert", "node/host/internal/checkworker", "node/host/internal/fencing",
	"node/host/internal/loop", "node/host/internal/neigh", "node/host/internal/nft",
	"node/host/internal/spawn", "node/host/internal/vrrpworker",
	"checker/probe", "internal/program/daemon", "agent", "agent/alert", "agent/messenger",
	"agent/webhook", "internal/rules/advertauth"}

// notActing are functions of package config that read fields without giving them an effect.
var notActing = []string{"read", "ParseAsKeepalived", "SameAs", "sameAs", "Same", "Question", "Masked", "Mask", "mask"}

// resolvedByParser are fields that take effect inside package config. The value is the field that carries the effect.
var resolvedByParser = map[string]string{
	"AuthHMAC.AntiReplay":   "AuthHMAC.TimeWindow",
	"Cluster.DeadInterval":  "Instance.AdvertInt", // with DeadIntervals, in Config.Timing
	"Cluster.DeadIntervals": "Instance.AdvertInt",
	"Global.GARPExtraAll":   "Instance.GARPExtraAll",
	"Instance.Family":       "Instance.Version",
	"Instance.State":        "Instance.Priority",
	"Global.MinGARP":        "Instance.GARPMasterRepeat",
}

// unsupported are fields without an effect. The value is the keyword, which docs/reference/keywords.md must not list as
// supported. Package config tests that such a keyword causes a warning.
var unsupported = map[string]string{
	"BFD.ForChecker":         "checker",
	"BFD.ForVRRP":            "vrrp",
	"HTTPCheck.FastRecovery": "fast_recovery",
	"HTTPCheck.TLSCompliant": "tls_compliant",
	"URL.Stack":              "regex_stack",
	"VMAC.Netlink":           "netlink_notify_msg",
}

// A keyword that is parsed into a field which nothing reads is silently ignored.
func TestSupportedKeywordsAreUsed(t *testing.T) {
	doc, err := os.ReadFile(filepath.Join(root(t), "docs/reference/keywords.md"))
	if err != nil {
		t.Fatal(err)
	}
	unused := unusedFields(t)
	for _, field := range unused {
		keyword, carrier := unsupported[field], resolvedByParser[field]
		switch {
		case field == "Config.Settings" || strings.HasPrefix(field, "Setting."): // see TestSupportedKeywordsHaveRules
		case field == "Global.JSONVersion": // its whole effect is the format of a dump
		case keyword != "":
			rows := regexp.MustCompile("(?m)^\\| `"+keyword+"` .*$").FindAllString(string(doc), -1)
			if rows == nil || slices.ContainsFunc(rows, func(row string) bool { return !strings.Contains(row, "ignored") }) {
				t.Errorf("nothing reads config.%s, but docs/reference/keywords.md does not list %s as ignored: %q", field, keyword, rows)
			}
		case carrier == "" || slices.Contains(unused, carrier):
			t.Errorf("nothing acts on config.%s: implement its keyword, or mark it as unsupported in config/internal/schema/values.tsv", field)
		}
	}
	for _, listed := range []map[string]string{resolvedByParser, unsupported} {
		for field := range listed {
			if !slices.Contains(unused, field) {
				t.Errorf("config.%s is used or gone: remove it from this test's table", field)
			}
		}
	}
}

// unusedFields returns the exported fields of the configuration model, as Type.Field, that no actor reads, either
// itself, through a function of package config, or through a field that inherits its value.
func unusedFields(t *testing.T) []string {
	all, compiled := sources(t), compiledImports(t, actorPackages(t)...)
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
	for _, pkg := range actorPackages(t) {
		_, info, files := check(pkg)
		for _, f := range files {
			visit(f, info)
		}
	}
	field := func(e ast.Expr) string {
		if address, ok := e.(*ast.UnaryExpr); ok {
			e = address.X
		}
		if s, ok := e.(*ast.SelectorExpr); ok && s.Sel.Name == "V" { // of a Value
			e = s.X
		}
		if s, ok := e.(*ast.SelectorExpr); ok {
			return names[modelInfo.Uses[s.Sel]]
		}
		return ""
	}
	for before := -1; before != len(used); {
		before = len(used)
		for _, f := range modelFiles {
			ast.Inspect(f, func(n ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "inherit" &&
					field(call.Args[0]) != "" && used[field(call.Args[0])] {
					for _, parent := range call.Args[1:] {
						used[field(parent)] = true
					}
				}
				return true
			})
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

// actorPackages returns the actors and their internal sub-packages.
func actorPackages(t *testing.T) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(sources(t))), func(pkg string) bool {
		return !slices.Contains(actors, owner(pkg))
	})
}
