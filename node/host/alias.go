package host

import (
	"net"
	"os"

	"quorate/internal/program/control"
	"quorate/node/host/internal/ctlsock"
	"quorate/node/host/internal/query"
)

// ReadNote parses the lock file in runDir. It returns zero values if no clusterd is running.
func ReadNote(runDir string) (pid int, file, stateDir string) { return control.ReadLock(runDir) }

// ListenControl listens on the control socket in dir.
func ListenControl(dir string) (net.Listener, error) { return ctlsock.Listen(dir) }

// BindControl creates the control socket in dir, without listening yet.
func BindControl(dir string) (*os.File, error) { return ctlsock.Bind(dir) }

// ShareControl gives the control socket to a group, or takes it back if group is empty.
func ShareControl(dir, group string) error { return ctlsock.Share(dir, group) }

// Asker sends queries to a worker and matches the replies. The zero value is ready.
type Asker = query.Client

// ErrNoAnswer means that the worker is dead, busy or was restarted.
var ErrNoAnswer = query.ErrNoAnswer
