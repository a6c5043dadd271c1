package prometheus

import (
	_ "embed"
	"fmt"
	"strings"

	"quorate/agent/identity"
	"quorate/api/remote"
)

// Rules are the alerts.
//
//go:embed quorate.rules.yml
var Rules string

// Script is the end of Setup.Script: it has Prometheus read the files.
//
//go:embed install.sh
var install string

// refresh is run on the host of Prometheus every minute. http_sd_configs would not do: they bring no
// keys, and Prometheus keeps for ever what a director that is gone has said last.
//
//go:embed refresh.sh
var refresh string

// File is one of the files, in a directory of their own beside prometheus.yml.
type File struct{ Name, Text string }

// Setup is what is made for a cluster.
type Setup struct {
	Name  string // of the directory, and of the job
	Files []File
}

// ScrapeConfig is the part of prometheus.yml, an element of scrape_configs.
const ScrapeConfig = "scrape_config.yml"

const scrapeConfig = `- job_name: NAME
  scheme: https
  tls_config:
    server_name: ` + identity.ServerName + `
    ca_file: NAME/` + identity.KnownFile + `
    cert_file: NAME/user.pem
    key_file: NAME/user.key
  file_sd_configs:
    - files: [NAME/` + identity.TargetsFile + `]
`

// New makes the files for a user of the cluster, who is a viewer.
func New(c *remote.Context) (*Setup, error) {
	s := &Setup{Name: "quorate"}
	if name := word(c.Cluster.Name); name != s.Name {
		s.Name += "-" + name
	}
	targets, known, err := identity.Directors(c.Cluster.Name, c.Members)
	if err != nil {
		return nil, err
	}
	cert, key, err := c.PEM()
	if err != nil {
		return nil, err
	}
	s.Files = []File{{identity.TargetsFile, string(targets)}, {identity.KnownFile, string(known)},
		{"user.pem", string(cert)}, {"user.key", string(key)}, {"quorate.rules.yml", Rules},
		{ScrapeConfig, strings.ReplaceAll(scrapeConfig, "NAME", s.Name)}, {"refresh", refresh}}
	return s, nil
}

// word makes a name of a cluster fit for a path.
func word(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' {
			return r
		}
		return '_'
	}, name)
}

// Script is for a shell of root on the host of Prometheus. It can be pasted there.
func (s *Setup) Script() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Configures Prometheus on this host to scrape the directors.\n"+
		"# Pipe or paste the whole script into a root shell.\n(\nset -eu\nname=%s\n", s.Name)
	b.WriteString("conf=${PROMETHEUS_YML:-/etc/prometheus/prometheus.yml}\ndir=$(dirname \"$conf\")/$name\numask 027\nmkdir -p \"$dir\"\n")
	// It may be there, and belong to Prometheus: nobody else puts a link in the way of what root writes.
	b.WriteString("if [ -L \"$dir\" ]; then echo \"$dir is a link: remove it\" >&2; exit 1; fi\n")
	b.WriteString("chown root: \"$dir\"\nchmod go-w \"$dir\"\nrm -f \"$dir/part\" \"$dir/rule_files\"\n")
	for _, f := range s.Files {
		fmt.Fprintf(&b, "rm -f \"$dir/%[1]s\"\ncat >\"$dir/%[1]s\" <<'END_OF_FILE'\n%[2]sEND_OF_FILE\n", f.Name,
			f.Text)
	}
	return b.String() + install + ")\n"
}
