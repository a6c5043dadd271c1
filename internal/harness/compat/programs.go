package compat

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

//go:embed testdata/probe.go.tmpl
var probe string

var programs = []string{"clusterctl", "clusterd", "clusterlab"}

// describePrograms builds the programs with the probe, and adds what they report and how they exit.
func describePrograms(l list, src *source, scratch string) error {
	if err := build(src, scratch); err != nil {
		return err
	}
	for _, program := range programs {
		out, err := output(scratch, nil, filepath.Join(scratch, program),
			append([]string{"compat-probe"}, src.constants("api", "Code")...)...)
		if err != nil {
			return err
		}
		bodies := map[string]*ast.BlockStmt{}
		for pkg := range src.files {
			if pkg == "cmd/"+program || strings.HasPrefix(pkg, "cmd/"+program+"/internal/") {
				maps.Copy(bodies, src.bodiesByLine(pkg))
			}
		}
		for line := range strings.SplitSeq(strings.TrimSpace(string(out)), "\n") {
			run, ok := strings.CutPrefix(line, "run ")
			if !ok {
				l[line] = true
			} else if at, command, _ := strings.Cut(run, " "); bodies[at] != nil {
				src.printed(l, command, bodies[at], map[*ast.BlockStmt]bool{})
			}
		}
	}
	verbs, err := output(scratch, nil, filepath.Join(scratch, "clusterlab"), "sim", "verbs")
	if err != nil {
		return err
	}
	addVerbs(l, string(verbs))
	return addExitCodes(l, scratch)
}

// build compiles the programs into scratch, each with the probe as an additional file.
func build(src *source, scratch string) error {
	replace := map[string]string{}
	for _, program := range programs {
		root, imports := src.rootCommand(program)
		text := strings.NewReplacer("$PROGRAM", program, "$ROOT", root, "$IMPORT", imports).Replace(probe)
		file := filepath.Join(scratch, program+".go")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			return err
		}
		replace[filepath.Join(src.dir, "cmd", program, "zz_probe.go")] = file
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	file := filepath.Join(scratch, "overlay.json")
	if err := os.WriteFile(file, overlay, 0o644); err != nil {
		return err
	}
	args := []string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-overlay", file, "-o", scratch}
	for _, program := range programs {
		args = append(args, "./cmd/"+program)
	}
	_, err = output(src.dir, nil, "go", args...)
	return err
}

// rootCommand returns an expression for a program's root command, and the import that it needs.
func (s *source) rootCommand(program string) (expr, imports string) {
	if program == "clusterd" {
		for dir := range s.files {
			if withoutLayer(dir) == "internal/daemon" {
				return "daemon.Command()", `"` + module + dir + `"`
			}
		}
		return "command()", ""
	}
	main := s.packages[module+"cmd/"+program]
	if main.Scope().Lookup("newRoot") != nil && program == "clusterctl" {
		return "newRoot(new(cli.Session))", `"` + module + `cmd/clusterctl/internal/cli"`
	}
	if root, _, _ := types.LookupFieldOrMethod(main.Scope().Lookup("cli").Type(), true, main, "root"); root != nil {
		return "new(cli).root()", ""
	}
	// The first release's clusterlab makes its root command in the function that executes it.
	return "func() *cobra.Command { c, r := new(cli), new(cobra.Command); c.Flags(r, nil); " +
		"r.AddCommand(c.demoCmd(), c.simCmd(), c.vrrpCmd()); return r }()", ""
}

// bodiesByLine returns a package's functions and function literals by FILE:LINE, as the runtime
// reports their positions.
func (s *source) bodiesByLine(pkg string) map[string]*ast.BlockStmt {
	bodies := map[string]*ast.BlockStmt{}
	for n := range nodes[ast.Node](s.files[pkg]...) {
		var body *ast.BlockStmt
		switch n := n.(type) {
		case *ast.FuncDecl:
			body = n.Body
		case *ast.FuncLit:
			body = n.Body
		default:
			continue
		}
		pos := s.fset.Position(n.Pos())
		if at := fmt.Sprintf("%s%s/%s:%d", module, pkg, filepath.Base(pos.Filename), pos.Line); bodies[at] == nil {
			bodies[at] = body
		}
	}
	return bodies
}

var (
	examples = regexp.MustCompile(`\([^)]*\)|\{[^}]*\}`)
	argument = regexp.MustCompile(`^[a-z][a-z0-9-]*([<>]?=|$)`)
)

// addVerbs reads the usage lines of "sim verbs". An argument is a lower-case word or a KEY=.
func addVerbs(l list, help string) {
	for line := range strings.Lines(help) {
		words := strings.FieldsFunc(examples.ReplaceAllString(line, "X"), func(r rune) bool {
			return strings.ContainsRune(" []|\n", r)
		})
		if len(words) == 0 || line[0] == ' ' {
			continue
		}
		l.add("scenario %s", words[0])
		for _, w := range words[1:] {
			if arg := argument.FindString(w); arg != "" && arg != words[0] && arg != "eth0" {
				l.add("scenario %s %s", words[0], arg)
			}
		}
	}
}

// exitInputs are the files that exitCases read.
var exitInputs = map[string]string{
	"good.conf": "vrrp_instance A {\n    interface lo\n    virtual_router_id 1\n    @a priority 150\n" +
		"    @b priority 100\n    virtual_ipaddress {\n        127.0.0.100\n    }\n}\n",
	"bad.conf":    "vrrp_instance A {\n    interface lo\n    virtual_router_id 999\n}\n",
	"ragged.conf": "global_defs {\n router_id a\n}\n",
	"pass.txt":    "world nodes=(d1)\n----\n",
	"fail.txt":    "world nodes=(d1)\n----\n\nexpect event=vrrp.master\n----\n",
	"invalid.txt": "no-such-verb\n----\n",
}

// exitCases are command lines whose exit status does not depend on the host. None reaches a daemon.
var exitCases = []string{
	"clusterctl version", "clusterctl no-such-command", "clusterctl status --no-such-flag",
	"clusterctl status", "clusterctl history", "clusterctl push good.conf",
	"clusterctl check good.conf", "clusterctl check bad.conf", "clusterctl check absent.conf",
	"clusterctl render good.conf", "clusterctl render --node a good.conf", "clusterctl render bad.conf",
	"clusterctl diff good.conf good.conf", "clusterctl diff good.conf ragged.conf",
	"clusterctl fmt --check good.conf", "clusterctl fmt --check ragged.conf",
	"clusterctl sim run pass.txt", "clusterctl sim run fail.txt", "clusterctl sim run invalid.txt",
	"clusterctl sim run --conf bad.conf",
	"clusterd --version", "clusterd --no-such-flag",
	"clusterd -t -f ragged.conf", "clusterd -t -f bad.conf", "clusterd -t -f absent.conf",
}

// addExitCodes runs exitCases with the programs in dir.
func addExitCodes(l list, dir string) error {
	for name, text := range exitInputs {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	env := []string{"QUORATE_SOCKET=" + filepath.Join(dir, "absent"), "QUORATE_CONTEXT="}
	for _, line := range exitCases {
		args := strings.Fields(line)
		if args[0] == "clusterd" {
			args = append(args, "--state-dir", dir, "--run-dir", dir)
		}
		code := 0
		_, err := output(dir, env, filepath.Join(dir, args[0]), args[1:]...)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			code = exit.ExitCode()
		} else if err != nil {
			return err
		}
		l.add("exit %d %s", code, line)
	}
	return nil
}
