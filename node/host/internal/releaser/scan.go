package releaser

import (
	"net/netip"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/conntable"
)

func (r *Releaser) scan(a stranded.Scan, targets *conntable.Targets) stranded.Scanned {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began, result := threadTime(), stranded.Scanned{Source: a.Source}
	wanted := func(service, client netip.AddrPort) bool {
		return a.Services.Has(service) && !stranded.IsTestPort(client.Port())
	}
	var err error
	if a.Source == stranded.Sockets {
		err = conntable.Sockets(a.Flows, func(s conntable.Socket, p *conntable.Progress) {
			if local := s.Local(); wanted(local, s.Remote()) {
				c := stranded.ConnOf(local, s.Remote())
				result.Add(c)
				if p != nil {
					result.Count(c, p.Retransmits, p.Quiet)
				}
			}
		})
		r.remarks.failed(listingSockets, err)
	} else {
		err = conntable.Published(func(t conntable.Translated) {
			if wanted(t.Service, t.Client) && targets.IsHere(t.Target.Addr()) {
				result.Add(stranded.ConnOf(t.Service, t.Client))
			}
		})
		r.remarks.failed(listingPublished, err)
	}
	result.Failed, result.Cost = err != nil, threadTime()-began
	return result
}

// threadTime returns the CPU time of the calling thread, which a busy host does not stretch.
func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t)
	return time.Duration(t.Nano())
}
