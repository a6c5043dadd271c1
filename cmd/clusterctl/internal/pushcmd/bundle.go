package pushcmd

import (
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/node/host/conffile"
)

// readBundle reads a configuration and its includes as each of nodes.
func readBundle(c *cli.Session, path string, nodes []string) (main string, files config.Files,
	read map[string]*config.Config, ds config.Diagnostics, err error) {
	rec := &config.Recorder{Source: conffile.Source{}, Files: config.Files{}}
	main = path
	if path == "-" {
		b, err := conffile.ReadAll(c.In, 0)
		if err != nil {
			return "", nil, nil, nil, console.Usagef("cannot read the configuration: standard input: %v", err)
		}
		main = lint.Stdin
		rec.Source = lint.Overlay{Files: config.Files{main: string(b)}, Source: conffile.Source{}}
	}
	if _, err := rec.ReadFile(main); err != nil {
		return "", nil, nil, nil, console.Usagef("cannot read the configuration: %v", err)
	}
	if len(nodes) == 0 {
		ds = config.Lint(main, rec, config.Options{ConfigID: lint.ShortHost()})
		ds.RejectNew()
		return main, rec.Files.Decoded(), nil, ds, nil
	}
	if read = outlines(main, rec, nodes); read == nil {
		read, ds = (&config.Renderer{ShareChecks: true}).RenderOn(main, rec, nodes, nil)
	}
	ds.RejectNew()
	return main, rec.Files.Decoded(), read, ds, nil
}

// largeBundle is the size from which only the director validates a file's services. It has parsed them
// before, so it is much faster with the unchanged ones.
const largeBundle = 256 << 10

// outlines parses a large file without its services. It returns nil if the file is small or has errors.
func outlines(main string, rec *config.Recorder, nodes []string) map[string]*config.Config {
	read, memo := map[string]*config.Config{}, &config.Memo{}
	for _, n := range nodes {
		cfg, ds := config.Parse(main, rec, config.Options{ConfigID: n, Outline: true, Memo: memo})
		if read[n] = cfg; ds.HasErrors() {
			return nil
		}
	}
	size := 0
	for _, text := range rec.Files {
		size += len(text)
	}
	if size < largeBundle {
		return nil
	}
	return read
}
