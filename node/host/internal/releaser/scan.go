package releaser

import (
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
	var err error
	if a.Source == stranded.Sockets {
		err = conntable.Sockets(a.Flows, func(s conntable.Socket, p *conntable.Progress) {
			if local := s.Local(); a.Services.Has(local) {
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
			if a.Services.Has(t.Service) && targets.IsHere(t.Target.Addr()) {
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
