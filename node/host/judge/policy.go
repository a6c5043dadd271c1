package judge

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/agentx"
	"quorate/node/host/internal/spawn"
)

// CodeForbidden: root of this host does not let pushed configurations do that.
const CodeForbidden = "policy"

// Forbidden finds what the workers of this host would refuse to run, to write or to read.
func Forbidden(e Errands, p *scriptpolicy.Policy, node string) (out config.Diagnostics) {
	refusals(e, p, func(pos config.Pos, keyword string, err error) {
		d := config.Diagnostic{Severity: config.Error, Code: CodeForbidden, Pos: pos, Keyword: keyword,
			Message: fmt.Sprintf("on %s: %v", node, err), Hint: "fix this error on " + node}
		var f *scriptpolicy.Forbidden
		if errors.As(err, &f) {
			d.Message = fmt.Sprintf("the script policy on %s does not allow a pushed "+
				"configuration to %s", node, f.What)
			d.Hint = "put the command into a script in /etc/keepalived/"
			if f.Line != "" {
				d.Hint = fmt.Sprintf("change the configuration, or add this line to %s as root on that "+
					"director: %s", f.By, f.Line)
			}
		}
		out = append(out, d)
	})
	return out
}

// MissingRules returns the policy lines that would allow what Forbidden finds, as far as there are safe ones.
func MissingRules(e Errands, p *scriptpolicy.Policy) (lines []string) {
	seen := map[string]bool{"": true}
	refusals(e, p, func(_ config.Pos, _ string, err error) {
		if f := (*scriptpolicy.Forbidden)(nil); errors.As(err, &f) && !seen[f.ExactLine()] {
			seen[f.ExactLine()], lines = true, append(lines, f.ExactLine())
		}
	})
	return lines
}

// refusals calls refuse for each line of the configuration that the policy forbids.
func refusals(e Errands, p *scriptpolicy.Policy, refuse func(pos config.Pos, keyword string, err error)) {
	p.Refresh()
	add := func(pos config.Pos, keyword string, err error) {
		if err != nil {
			refuse(pos, keyword, err)
		}
	}
	id := spawn.IdentityOf(e.Global)
	for _, c := range e.Programs {
		cred, err := spawn.Credential(c.Command, id)
		if err != nil {
			cred = nil // programs says so, if it may look at the program
		}
		_, err = p.Admit(c.Argv, c.Extra, cred)
		add(c.Pos, c.Block, err)
	}
	writes := func(v config.Value[string], keyword string) {
		if v.V != "" {
			_, err := p.Writes(v.V)
			add(v.Pos, keyword, err)
		}
	}
	g := &e.Global
	writes(g.NotifyFifo.Path, "notify_fifo")
	writes(g.VRRPNotifyFifo.Path, "vrrp_notify_fifo")
	writes(g.LVSNotifyFifo.Path, "lvs_notify_fifo")
	if g.StateDumpFile.Set {
		writes(config.Value[string]{V: g.StateDumpPath("/tmp"), Pos: g.StateDumpFile.Pos}, "state_dump_file")
	}
	if g.SNMP.Socket.V != "" {
		add(g.SNMP.Socket.Pos, "snmp_socket", SNMPSocket(g.SNMP.Socket.V, p))
	}
	for _, t := range e.TrackFiles {
		if t.Init != nil {
			writes(t.File, "init_file")
		} else {
			add(t.File.Pos, "track_file", p.Reads(t.File.V))
		}
	}
	for _, f := range e.KeyFiles {
		add(f.Pos, "key", p.Reads(f.V))
	}
	if e.SSL != nil {
		for _, f := range e.SSL.Read() {
			add(f.Pos, "SSL", p.Reads(f.V))
		}
	}
}

// SNMPSocket keeps a pushed file from having root speak with whom it names: where there is a
// policy, agents elsewhere than usual need a line in it.
func SNMPSocket(socket string, p *scriptpolicy.Policy) error {
	if socket == agentx.DefaultAddress || socket == strings.TrimPrefix(agentx.DefaultAddress, "unix:") {
		return nil
	}
	network, address := agentx.Split(socket)
	if network == "unix" {
		_, err := p.Writes(address)
		return err
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("snmp_socket: %w", err)
	}
	if port == "705" && (host == "localhost" || host == "127.0.0.1" || host == "::1") {
		return nil
	}
	named, err := p.Connects(host, port)
	if err == nil && !named {
		err = &scriptpolicy.Forbidden{What: "connect to the SNMP agent at " + address, Line: "connect " + address,
			By: p.String()}
	}
	return err
}
