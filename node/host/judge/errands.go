package judge

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/conffile"
	"quorate/node/host/internal/nft"
	"quorate/node/host/netns"
	"quorate/node/host/stopscan"
	"quorate/node/host/supervisor"
)

// Errands is what a configuration has the workers of this host run, write and read. The cluster
// worker, which is not root, cannot see whether they could, and asks one of them.
type Errands struct {
	Global     config.Global
	Programs   []config.Program
	TrackFiles []*config.TrackFile
	SSL        *config.TLSFiles
	KeyFiles   []config.Value[string] // of auth_hmac
	SSLUsed    bool                   // by an SSL_GET
	Tracked    []*config.Script
	Processes  []*config.TrackProcess `json:",omitempty"` // the tracked ones
	// Digests asks for the answer of Digests instead of that of Lacking.
	Digests bool `json:",omitempty"`
	// Try asks instead for one run of each of these scripts. The answer is a list of node.TrackerStatus.
	Try []*config.Script `json:",omitempty"`
}

// ErrandsOf gathers those of a configuration.
func ErrandsOf(cfg *config.Config) Errands {
	return Errands{cfg.Global, cfg.Programs(), cfg.TrackFiles, cfg.SSL, cfg.KeyFiles(), cfg.UsedSSL() != nil,
		cfg.TrackedScripts(), trackedProcesses(cfg), false, nil}
}

// Check refuses what no configuration has.
func (e *Errands) Check() error {
	if slices.ContainsFunc(e.Programs, func(p config.Program) bool { return len(p.Argv) == 0 }) ||
		slices.Contains(e.TrackFiles, nil) || slices.Contains(e.Processes, nil) ||
		slices.ContainsFunc(e.Try,
			func(s *config.Script) bool { return s == nil || s.Check == nil && len(s.Command.Argv) == 0 }) ||
		slices.ContainsFunc(e.Tracked, func(s *config.Script) bool { return s == nil || len(s.Command.Argv) == 0 }) {
		return errors.New("internal error: a query between workers contains an empty program or file name")
	}
	return nil
}

// Lacking finds what this host lacks for them, and what its policy forbids.
func Lacking(e Errands, p *scriptpolicy.Policy, node string) config.Diagnostics {
	forbidden := Forbidden(e, p, node)
	at := map[config.Pos]bool{}
	for _, d := range forbidden {
		at[d.Pos] = true
	}
	// of a file that is none of the pusher's business he is not told whether it exists
	e.Programs = slices.DeleteFunc(slices.Clone(e.Programs), func(c config.Program) bool { return at[c.Pos] })
	e.KeyFiles = slices.DeleteFunc(slices.Clone(e.KeyFiles),
		func(f config.Value[string]) bool { return at[f.Pos] })
	found := slices.Concat(programs(e, node), stops(e, p), firstRefusals(forbidden), firewall(e, node), keys(e, node))
	if !hasStandIn() {
		e.Tracked = slices.DeleteFunc(slices.Clone(e.Tracked), func(s *config.Script) bool { return at[s.Command.Pos] })
		found = append(found, stopscan.NeedKeepalived(e.Tracked, e.Programs, e.Processes, nil)...)
	}
	if e.SSL != nil && e.SSLUsed && !at[e.SSL.Certificate.Pos] && !at[e.SSL.Key.Pos] {
		files := *e.SSL
		files.CA = config.Value[string]{} // the policy may forbid it, and it causes no finding
		found = append(found, probe.JudgeSSL(&files)...)
	}
	return found
}

// Scripts is the part of Lacking that concerns the programs. It is cheap enough to be repeated, and lists every refusal.
func Scripts(e Errands, p *scriptpolicy.Policy) config.Diagnostics {
	return append(Forbidden(e, p, AnyDirector), programs(e, AnyDirector)...)
}

// maxRefusals limits the listed refusals, because every real server may have a command of its own.
const maxRefusals = 50

// firstRefusals replaces the refusals beyond maxRefusals with a summary.
func firstRefusals(all config.Diagnostics) config.Diagnostics {
	if len(all) <= maxRefusals {
		return all
	}
	rest := all[maxRefusals]
	rest.Message = fmt.Sprintf("the script policy refuses %d more commands or files", len(all)-maxRefusals)
	rest.Hint = "to allow many similar commands with one line, write * for the argument that varies"
	return append(all[:maxRefusals:maxRefusals], rest)
}

// CodeForeignTable: nftables names a table with rules of somebody else.
const CodeForeignTable = "foreign-table"

// firewall finds that the table for no_accept could not be made.
func firewall(e Errands, node string) config.Diagnostics {
	table, namespace := e.Global.Nftables, e.Global.NetNamespace.V
	if !table.Set {
		return nil
	}
	if !config.NamespaceName(namespace) {
		namespace = ""
	}
	err := netns.Do(namespace,
		func() error { return nft.CheckTable(nft.TableStyleOf(e.Global).Name) })
	var theirs *nft.ForeignTableError
	if !errors.As(err, &theirs) {
		return nil // without nf_tables there is none
	}
	return config.Diagnostics{{Severity: config.Error, Code: CodeForeignTable, Pos: table.Pos,
		Keyword: "nftables", Message: fmt.Sprintf("on %s: %v", node, err),
		Hint: "choose a table name that is not in use. If keepalived left this table behind, delete it: " +
			"nft delete table inet " + theirs.Name}}
}

// Question is what Lacking answers, as the cluster worker asks it.
func Question(e Errands) (q supervisor.Question, err error) {
	q.Errands, err = json.Marshal(e)
	return q, err
}

// keys finds files of keys that this host lacks, or that everybody may read.
func keys(e Errands, node string) (out config.Diagnostics) {
	for _, f := range e.KeyFiles {
		d := config.Diagnostic{Severity: config.Error, Code: "no-key", Pos: f.Pos, Keyword: "key",
			Hint: `create the key file with mode 0600. Write "hex:" into it, followed by the output of ` +
				`openssl rand -hex 32. Use the same file on all directors`}
		if _, err := conffile.Key(f.V); err != nil {
			d.Message = fmt.Sprintf("the auth_hmac key cannot be used on %s: %v", node, err)
			out = append(out, d)
			continue
		}
		if st, err := os.Stat(f.V); err == nil && st.Mode()&0o077 != 0 {
			d.Severity, d.Code, d.Hint = config.Warning, "readable-secret", "chmod 600 "+
				shellescape.Quote(f.V)
			d.Message = fmt.Sprintf("on %s, users other than root can read the key in %s", node, f.V)
			out = append(out, d)
		}
	}
	return out
}
