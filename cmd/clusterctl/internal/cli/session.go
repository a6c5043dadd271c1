package cli

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/api/remote"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
)

// Session holds the streams and global flags of one command line.
type Session struct {
	console.Console
	Socket  string // the control socket of the local clusterd
	Context string // the name or file of a remote cluster's context; empty for the local clusterd

	remote     *remote.Context // Context, once it is loaded
	noDaemon   error           // see whyNoDaemon
	passphrase string          // that unseals its key
}

// AddFlags adds the global flags that select the cluster.
func (c *Session) AddFlags(root *cobra.Command) {
	f := root.PersistentFlags()
	f.StringVar(&c.Socket, "socket", cmp.Or(os.Getenv("QUORATE_SOCKET"), api.DefaultSocket),
		"`path` of the local clusterd's control socket; also set by QUORATE_SOCKET")
	f.StringVar(&c.Context, "context", os.Getenv("QUORATE_CONTEXT"),
		"connect to a remote cluster: the `name` or path of a context file from \"clusterctl user add\"; "+
			"also set by QUORATE_CONTEXT")
	c.addDaemonFlag(root)
}

// Fork returns a session for another command line, which does not prompt for the passphrase again.
func (c *Session) Fork(s console.Streams) *Session {
	return &Session{Console: console.Console{Streams: s}, remote: c.remote, passphrase: c.passphrase}
}

// DefaultTimeout limits a command without --timeout.
const DefaultTimeout = 30 * time.Second

// Forever is the time limit of commands that run until they are interrupted.
const Forever = 365 * 24 * time.Hour

// Client connects to the cluster. The returned context ends after --timeout, or after def without that
// flag. The returned function releases both.
func (c *Session) Client(ctx context.Context, def time.Duration) (context.Context, *api.Client, func()) {
	return c.ClientFor(ctx, cmp.Or(c.Timeout, def))
}

// ClientFor is like Client, but ignores --timeout. A push passes that value to the server, which then
// reports what timed out.
func (c *Session) ClientFor(ctx context.Context, limit time.Duration) (context.Context, *api.Client, func()) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	if c.Context == "" && c.noDaemon != nil {
		return ctx, api.NewRemoteClient("keepalived", failingTransport{c.noDaemon}), cancel
	}
	if c.Context == "" {
		cl := api.NewClient(c.Socket)
		return ctx, cl, func() { cl.Close(); cancel() }
	}
	from, _, err := c.LoadContext()
	var cl *api.Client
	if err == nil {
		cl, err = from.Client()
	}
	if err != nil {
		return ctx, api.NewRemoteClient(c.Context, failingTransport{err}), cancel
	}
	return ctx, cl, func() { cl.Close(); cancel() }
}

// LoadContext reads the file of --context, and asks for its passphrase if it is sealed.
func (c *Session) LoadContext() (loaded *remote.Context, passphrase string, err error) {
	if c.remote != nil {
		return c.remote, c.passphrase, nil
	}
	loaded, err = remote.LoadContext(c.Context)
	if err != nil {
		return nil, "", err
	}
	if loaded.IsSealed() {
		secret, err := c.ReadSecret("passphrase", " of "+c.Context, "QUORATE_PASSPHRASE_FILE",
			os.Getenv("QUORATE_PASSPHRASE_FILE"), false)
		if err != nil {
			return nil, "", api.Errorf(api.CodeUsage, "cannot decrypt context %s: %v", c.Context, err)
		}
		if c.passphrase, err = secret.Try(loaded.Unseal); err != nil {
			return nil, "", err
		}
	}
	c.remote = loaded
	return loaded, c.passphrase, nil
}

// failingTransport fails every request with the reason why a context cannot be used.
type failingTransport struct{ error }

func (t failingTransport) RoundTrip(*http.Request) (*http.Response, error) { return nil, t.error }

// Interrupted returns the error of a canceled ctx, or nil if ctx only reached its deadline.
func Interrupted(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil
	}
	return ctx.Err()
}

// Await polls the status until missing returns "". On a timeout, the error contains its last result.
func Await(ctx context.Context, cl *api.Client, missing func(*health.Status) string) error {
	last := "no answer"
	for {
		st, err := health.Of(ctx, cl)
		if err == nil {
			if last = missing(st); last == "" {
				return nil
			}
		} else if c := api.AsError(err).Code; ctx.Err() == nil && c != api.CodeUnreachable && c != api.CodeTimeout {
			return err
		}
		if !pulse.Sleep(ctx, pollInterval) {
			return cmp.Or[error](Interrupted(ctx),
				api.Errorf(api.CodeTimeout, "gave up waiting: %s", last).WithHint("for details: clusterctl status"))
		}
	}
}

const pollInterval = 100 * time.Millisecond

// Configuration returns the active generation. With local, the director's local configuration takes
// precedence.
func Configuration(ctx context.Context, cl *api.Client, local bool) (api.Generation, error) {
	if local {
		if g, err := cl.LocalFiles(ctx); err == nil || api.AsError(err).Code != api.CodeNotFound {
			return g, err
		}
	}
	return cl.Generation(ctx, 0)
}
