package host

import (
	"context"
	"os"

	"quorate/internal/program/dropin"
	"quorate/ipvs/kernel"
	"quorate/node/host/internal/asynclog"
	"quorate/node/host/internal/loop"
	"quorate/node/host/supervisor"
)

// prepare sets up this process as a worker, and completes c. flush writes the queued log records.
func prepare(c *loop.Config) (flush func()) {
	supervisor.SealInherited()
	NameProcess(dropin.Current().ProcessName(c.Name))
	if c.OpenIPVS == nil {
		c.OpenIPVS = kernel.Open
	}
	c.Log, flush = asynclog.New(context.Background(), c.Log)
	return flush
}

// NameProcess sets the command name that ps shows. The kernel keeps 15 bytes.
func NameProcess(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) }
