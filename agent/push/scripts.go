package push

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/config"
	"quorate/node/host/judge"
)

// CodeScriptDiffers is the diagnostic code for a script whose content differs between directors.
const CodeScriptDiffers = "script-differs"

// CompareScripts warns of each script that directors run with the same command, but with different content.
// results are their answers for the configuration in main and files, by name.
func CompareScripts(results map[string]*api.CheckResult, main string, files map[string]string) (out config.Diagnostics) {
	type use struct{ path, command string }
	variants := map[use]map[string][]string{} // the directors of each digest
	for _, name := range slices.Sorted(maps.Keys(results)) {
		for path, commands := range results[name].Scripts {
			for command, sum := range commands {
				u := use{path, command}
				if variants[u] == nil {
					variants[u] = map[string][]string{}
				}
				variants[u][sum] = append(variants[u][sum], name)
			}
		}
	}
	programs := map[string][]config.Program{} // by director; parsed without a cache, for exact line numbers
	for u, bySum := range variants {
		if len(bySum) < 2 {
			continue
		}
		groups := slices.SortedFunc(maps.Values(bySum), slices.Compare)
		first := groups[0][0]
		if _, parsed := programs[first]; !parsed {
			programs[first] = nil
			if cfg, _ := config.Parse(main, config.Files(files), config.Options{ConfigID: first}); cfg != nil {
				programs[first] = cfg.Programs()
			}
		}
		at := slices.IndexFunc(programs[first], func(p config.Program) bool { return judge.CommandID(p.Argv) == u.command })
		if at >= 0 {
			out = append(out, differs(programs[first][at], u.path, groups))
		}
	}
	out.Sort()
	said := map[string]bool{} // several commands may run one script
	return slices.DeleteFunc(out, func(d config.Diagnostic) bool {
		was := said[d.Message]
		said[d.Message] = true
		return was
	})
}

func differs(p config.Program, path string, groups [][]string) config.Diagnostic {
	var versions []string
	for _, names := range groups {
		versions = append(versions, "on "+strings.Join(names, ", "))
	}
	path = api.OneLine(path, 4096)
	return config.Diagnostic{Severity: config.Warning, Code: CodeScriptDiffers, Pos: p.Pos, Keyword: p.Block,
		Nodes: slices.Sorted(slices.Values(slices.Concat(groups...))),
		Message: fmt.Sprintf("script %s differs between directors: one version is %s", path,
			strings.Join(versions, "; another is ")),
		Hint: fmt.Sprintf("copy the correct version to the other directors (compare with sha256sum %s). If the "+
			"difference is intended, give each director its own file name or argument on an @DIRECTOR line",
			shellescape.Quote(path))}
}

// compareScripts is CompareScripts for the directors that have answered.
func (p *push) compareScripts() config.Diagnostics {
	results := map[string]*api.CheckResult{}
	for _, o := range p.opinions {
		if o.result != nil {
			results[o.name] = o.result
		}
	}
	return CompareScripts(results, p.req.Main, p.req.Files)
}
