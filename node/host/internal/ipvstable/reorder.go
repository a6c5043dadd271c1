package ipvstable

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"quorate/ipvs"
	"quorate/node"
)

const expireNoDest = "net.ipv4.vs.expire_nodest_conn"

// expiryScan is the time allowed for the kernel's scan of its connection table after a destination
// was deleted (Linux 5.9 and later). The scan closes the connections of every destination that is
// out of its service at that moment, whatever expire_nodest_conn says by then.
const expiryScan = time.Second

// reorder implements node.OrderDestinations. It runs in the table queue's goroutine.
func (q *Queue) reorder(b ipvs.Backend, want ipvs.Table, t *tuning) (node.Event, error) {
	keys := make([]ipvs.Key, len(want))
	for i, e := range want {
		keys[i] = e.Service.Key
	}
	have, err := b.Entries(keys)
	if err != nil {
		return nil, err
	}
	moves := ipvs.Reorder(want, have)
	if len(moves) == 0 {
		return nil, nil
	}
	if time.Since(q.lastScan) < expiryScan {
		return node.OrderPostponed{}, nil
	}
	// A wrong order is better than closed connections, so nothing moves if expiry stays on.
	const what = "sorting of real servers in IPVS"
	if err := t.pauseExpiry(); err != nil {
		q.cfg.SetError(what, fmt.Errorf("%w, so clusterd cannot safely sort the real servers into the same "+
			"order as on the other directors. After a failover, clients may be sent to different real servers", err))
		return nil, nil
	}
	err = b.Apply(moves)
	q.cfg.SetError(what, t.resumeExpiry())
	if err != nil {
		return node.OpsFailed(err), nil
	}
	return nil, nil
}

// expires reports whether expire_nodest_conn is on.
func (t *tuning) expires() (on bool) {
	_ = t.in(func() error {
		b, err := os.ReadFile(t.file(expireNoDest))
		on = err == nil && strings.TrimSpace(string(b)) != "0"
		return nil
	})
	return on
}

// pauseExpiry switches expire_nodest_conn off until resumeExpiry. The previous value is saved first,
// so that the next worker restores it if this one is killed.
func (t *tuning) pauseExpiry() error {
	return t.in(func() error {
		b, err := os.ReadFile(t.file(expireNoDest))
		value := strings.TrimSpace(string(b))
		if errors.Is(err, os.ErrNotExist) || value == "0" { // a user namespace may not have the sysctl
			return nil
		}
		if err == nil {
			t.kept.PausedExpiry = value
			err = t.save()
		}
		if err == nil {
			err = os.WriteFile(t.file(expireNoDest), []byte("0"), 0)
		}
		if err != nil {
			t.kept.PausedExpiry = ""
			return errors.Join(fmt.Errorf("cannot turn off %s (%w)", expireNoDest, err), t.save())
		}
		return nil
	})
}

func (t *tuning) resumeExpiry() error {
	if t.kept.PausedExpiry == "" {
		return nil
	}
	err := t.in(func() error { return os.WriteFile(t.file(expireNoDest), []byte(t.kept.PausedExpiry), 0) })
	if err != nil {
		return fmt.Errorf("cannot set %s back to %s: %w", expireNoDest, t.kept.PausedExpiry, err)
	}
	t.kept.PausedExpiry = ""
	return t.save()
}
