package demo

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/internal/harness/lab"
)

// maintenance is what the clients saw of a drain, a reboot and an undrain.
type maintenance struct {
	from      string
	skipped   string        // why this machine cannot show it
	undrained time.Duration // since the demo began
	downloads []download
	requests  []lab.Exchange
}

// failures returns the errors of all downloads and requests.
func (m *maintenance) failures() (errs []error) {
	for _, d := range m.downloads {
		errs = append(errs, d.err)
	}
	for _, r := range m.requests {
		errs = append(errs, r.Err)
	}
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// finishedLate counts the downloads that the former owner completed after another director had answered a
// new client.
func (m *maintenance) finishedLate() (count int) {
	for _, d := range m.downloads {
		movedBefore := slices.ContainsFunc(m.requests, func(r lab.Exchange) bool {
			return r.Err == nil && r.Server != m.from && r.Done.Before(d.ended)
		})
		if d.err == nil && d.server == m.from && movedBefore {
			count++
		}
	}
	return count
}

func (m *maintenance) count() string {
	return fmt.Sprintf("%d broken connections among %d downloads and %d requests", len(m.failures()),
		len(m.downloads), len(m.requests))
}

// write adds the lines of the report. A demo without maintenance names the one that has it.
func (m *maintenance) write(b *strings.Builder) {
	switch {
	case m == nil:
		b.WriteString("see also   clusterctl demo --level vip: " +
			"reboot a web server's host without a broken connection\n")
	case m.skipped != "":
		fmt.Fprintf(b, "drain      not shown: %s\n", m.skipped)
	default:
		var slowest time.Duration
		for _, r := range m.requests {
			slowest = max(slowest, r.Done.Sub(r.Sent))
		}
		fmt.Fprintf(b, "drain      before the fault, %s was drained, rebooted and undrained: %s\n",
			m.from, m.count())
		fmt.Fprintf(b, "           %s finished %d downloads after the VIP had left; "+
			"the slowest request took %.2f s\n",
			m.from, m.finishedLate(), slowest.Seconds())
	}
}

// problem is nil unless a client has seen an error.
func (m *maintenance) problem() error {
	if m == nil || len(m.failures()) == 0 {
		return nil
	}
	return fmt.Errorf("the maintenance of %s caused %s: %w", m.from, m.count(), m.failures()[0])
}
