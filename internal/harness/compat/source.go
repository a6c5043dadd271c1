package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strings"
)

const module = "quorate/"

// source is the type-checked code of a tree's programs.
type source struct {
	dir      string
	fset     *token.FileSet
	info     *types.Info
	packages map[string]*types.Package // by import path
	files    map[string][]*ast.File    // by directory, relative to dir
	bodies   map[*types.Func]*ast.BlockStmt
}

// loadSource checks the module's packages from source, and their dependencies from the build cache.
func loadSource(dir string) (*source, error) {
	out, err := output(dir, nil, "go", "list", "-trimpath", "-export", "-deps",
		"-json=ImportPath,Dir,GoFiles,Export", "./cmd/...")
	if err != nil {
		return nil, err
	}
	s := &source{dir: dir, fset: token.NewFileSet(), packages: map[string]*types.Package{},
		files: map[string][]*ast.File{}, bodies: map[*types.Func]*ast.BlockStmt{},
		info: &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{},
			Uses: map[*ast.Ident]types.Object{}}}
	exports := map[string]string{}
	compiled := importer.ForCompiler(s.fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	conf := types.Config{Importer: importerFunc(func(path string) (*types.Package, error) {
		if p := s.packages[path]; p != nil {
			return p, nil
		}
		return compiled.Import(path)
	})}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); { // dependencies come first
		var p struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
		}
		if err := dec.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		exports[p.ImportPath] = p.Export
		name, own := strings.CutPrefix(p.ImportPath, module)
		if !own {
			continue
		}
		for _, file := range p.GoFiles {
			f, err := parser.ParseFile(s.fset, filepath.Join(p.Dir, file), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			s.files[name] = append(s.files[name], f)
		}
		if s.packages[p.ImportPath], err = conf.Check(p.ImportPath, s.fset, s.files[name], s.info); err != nil {
			return nil, err
		}
		for decl := range nodes[*ast.FuncDecl](s.files[name]...) {
			if f, ok := s.info.Defs[decl.Name].(*types.Func); ok && decl.Body != nil {
				s.bodies[f] = decl.Body
			}
		}
	}
	return s, nil
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// nodes yields the nodes of type N in some syntax trees.
func nodes[N, R ast.Node](roots ...R) iter.Seq[N] {
	return func(yield func(N) bool) {
		for _, root := range roots {
			for n := range ast.Preorder(root) {
				if n, ok := n.(N); ok && !yield(n) {
					return
				}
			}
		}
	}
}

// text is the value of a constant string expression, and empty for any other expression.
func (s *source) text(e ast.Expr) string {
	if v := s.info.Types[e].Value; v != nil && v.Kind() == constant.String {
		return constant.StringVal(v)
	}
	return ""
}

// constants returns the values of a package's string constants that have the named type.
func (s *source) constants(pkg, typeName string) (values []string) {
	scope := s.packages[module+pkg].Scope()
	typ := scope.Lookup(typeName)
	if typ == nil {
		return nil
	}
	for _, name := range scope.Names() {
		if c, ok := scope.Lookup(name).(*types.Const); ok && types.Identical(c.Type(), typ.Type()) {
			values = append(values, constant.StringVal(c.Val()))
		}
	}
	return values
}

// function is the function or method that an expression names, or nil.
func (s *source) function(e ast.Expr) *types.Func {
	switch e := e.(type) {
	case *ast.SelectorExpr:
		return s.function(e.Sel)
	case *ast.Ident:
		if f, ok := s.info.Uses[e].(*types.Func); ok {
			return f.Origin()
		}
	}
	return nil
}

// body is the body of a function literal or of a named function in the module, or nil.
func (s *source) body(e ast.Expr) *ast.BlockStmt {
	if lit, ok := e.(*ast.FuncLit); ok {
		return lit.Body
	}
	return s.bodies[s.function(e)]
}

// directory is the directory of the file that contains pos.
func (s *source) directory(pos token.Pos) string { return filepath.Dir(s.fset.File(pos).Name()) }
