package main

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"os"
	"slices"

	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"
)

// A module holds all packages of one version of a module, including the internal ones.
// A type is the same object in every package that refers to it.
type module struct {
	path     string
	fset     *token.FileSet
	packages map[string]*types.Package // by import path
}

// savedModule is the file format of a module.
type savedModule struct {
	Path       string
	ExportData map[string][]byte // by import path
}

// load compiles the module in dir.
func load(dir string) (*module, error) {
	m := &module{fset: token.NewFileSet(), packages: map[string]*types.Package{}}
	mode := packages.NeedName | packages.NeedTypes | packages.NeedModule
	loaded, err := packages.Load(&packages.Config{Dir: dir, Fset: m.fset, Mode: mode}, "./...")
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, p := range loaded {
		for _, e := range p.Errors {
			errs = append(errs, e)
		}
		m.packages[p.PkgPath] = p.Types
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	if len(loaded) == 0 || loaded[0].Module == nil {
		return nil, fmt.Errorf("no packages of a module in %s", dir)
	}
	m.path = loaded[0].Module.Path
	return m, nil
}

func (m *module) save(file string) error {
	saved := savedModule{Path: m.path, ExportData: map[string][]byte{}}
	for path, p := range m.packages {
		var data bytes.Buffer
		if err := gcexportdata.Write(&data, m.fset, p); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		saved.ExportData[path] = data.Bytes()
	}
	var data bytes.Buffer
	if err := gob.NewEncoder(&data).Encode(saved); err != nil {
		return err
	}
	return os.WriteFile(file, data.Bytes(), 0o644)
}

// read reads a file that save wrote.
func read(file string) (*module, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var saved savedModule
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&saved); err != nil {
		return nil, err
	}
	m := &module{path: saved.Path, fset: token.NewFileSet(), packages: map[string]*types.Package{}}
	imports := map[string]*types.Package{}
	for _, path := range slices.Sorted(maps.Keys(saved.ExportData)) {
		m.packages[path], err = gcexportdata.Read(bytes.NewReader(saved.ExportData[path]), m.fset, imports, path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return m, nil
}
