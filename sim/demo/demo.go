package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"quorate/internal/base/sibling"
	"quorate/internal/harness/lab"
	"quorate/sim/netns"
)

// Level is what the lab is made of; see the package comment.
type Level string

// Levels, worst to best except for Auto, which picks.
const (
	Auto  Level = "auto"
	VIP   Level = "vip"
	UML   Level = "uml"
	Netns Level = "netns"
)

// Fault is what happens to the owner.
type Fault string

// Faults. Power and Cable take the owner off the network. Kill and Hang hit only its processes: its
// kernel keeps serving until a successor announces the VIP, so no request is lost. With Route it keeps
// sending adverts, but cannot answer the client.
const (
	Power Fault = "power"
	Hang  Fault = "hang"
	Kill  Fault = "kill"
	Cable Fault = "cable"
	Route Fault = "route"
)

// Options of Run. Out and Examples are required.
type Options struct {
	Out      io.Writer
	BinDir   string // has clusterd and clusterctl; empty: use those installed with this program
	Examples fs.FS  // has lvs-dr.conf and vip-only.conf
	Level    Level  // Auto when empty
	Fault    Fault  // Power when empty
	Keep     string // directory for the capture and the logs; a new one below os.TempDir when empty

	ECMP   bool   // all directors share the VIP behind a BGP router
	Router string // with ECMP: frr or bird; empty: whichever is installed
	JSON   bool   // with ECMP: print only the report, as JSON

	programs lab.Programs
	shell    bool    // open a shell instead of running the demo
	terminal *window // in a guest: the user's terminal, if there is one
}

// ExitError says that the demo ran in another process, which has reported everything and ended with
// Code.
type ExitError struct{ Code int }

// Error is for callers that print it all the same.
func (e *ExitError) Error() string { return fmt.Sprintf("demo ended with exit status %d", e.Code) }

// endSignals end the demo in good order. SIGPIPE is among them for "clusterctl demo | head".
var endSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGPIPE}

// Run shows the demo. It returns nil only if the client was served again after the fault and no
// longer lost requests. Ctrl-C, SIGTERM and the end of ctx take everything down.
func Run(ctx context.Context, o Options) error {
	var g guest
	text := os.Getenv(guestVar)
	if text != "" {
		if err := json.Unmarshal([]byte(text), &g); err != nil {
			return fmt.Errorf("environment variable %s=%q: %w", guestVar, text, err)
		}
		o.Keep, o.programs, o.terminal = g.Keep, g.Programs, g.Terminal
	}
	if err := o.complete(); err != nil {
		return err
	}
	inside, status, err := netns.Enter(ctx)
	var blocked *netns.BlockedError
	switch {
	case errors.As(err, &blocked) && (o.Level == Auto || o.Level == UML) && umlAvailable() == nil:
		// A guest needs no namespaces of its host. Level vip does, so there is no fallback.
		ctx, stop := signal.NotifyContext(ctx, endSignals...)
		defer stop()
		forget, err := o.makeKeep()
		if err != nil {
			return err
		}
		defer forget(ctx)
		return runGuest(ctx, o, fmt.Sprintf("netns unavailable: %s: %v", blocked.Step, blocked.Err), false)
	case err != nil:
		return err
	case !inside && status != 0:
		return &ExitError{status}
	case !inside:
		return nil
	}
	ctx, stop := signal.NotifyContext(ctx, endSignals...)
	defer stop()
	if text != "" { // the process outside of the guest cleans up
		if err := ipvsUsable(); err != nil {
			return fmt.Errorf("--level uml: IPVS is not available in the User Mode Linux guest: %w", err)
		}
		return o.runAt(ctx, UML, g.Why)
	}
	forget, err := o.makeKeep()
	if err != nil {
		return err
	}
	defer forget(ctx)
	level, why, err := o.chooseLevel()
	if err != nil {
		return err
	}
	if level == UML {
		return runGuestOrVIP(ctx, o, why)
	}
	return o.runAt(ctx, level, why)
}

// runAt builds the lab on this kernel.
func (o Options) runAt(ctx context.Context, level Level, why string) error {
	switch {
	case o.shell:
		return openShell(ctx, o, level)
	case o.ECMP:
		return showECMP(ctx, o, level, why)
	}
	return show(ctx, o, level, why)
}

// complete checks the options and sets defaults.
func (o *Options) complete() error {
	switch o.Level {
	case "":
		o.Level = Auto
	case Auto, VIP, UML, Netns:
	default:
		return fmt.Errorf("--level %q: want auto, netns, uml or vip", o.Level)
	}
	switch o.Fault {
	case "":
		o.Fault = Power
	case Power, Cable, Kill, Hang:
	case Route:
		if o.ECMP || o.shell {
			return errors.New("--fault route needs a VIP with one owner, so it excludes --ecmp and --shell")
		}
	default:
		return fmt.Errorf("--fault %q: want power, cable, route, kill or hang", o.Fault)
	}
	if o.programs == (lab.Programs{}) {
		var err error
		if o.programs.Clusterd, err = sibling.Find(o.BinDir, sibling.Clusterd); err == nil {
			o.programs.Clusterctl, err = sibling.Find(o.BinDir, sibling.Clusterctl)
		}
		if err != nil {
			return fmt.Errorf("%w\n  remedy: %s", err, sibling.Remedy)
		}
	}
	for _, name := range []string{exampleLVS, exampleVIP} {
		if _, err := fs.Stat(o.Examples, name); err != nil {
			return fmt.Errorf("example: %w", err)
		}
	}
	return o.completeECMP()
}

// makeKeep makes the directory that outlives the demo. forget removes it again if the user
// interrupted a demo that he gave no directory: he wants nothing of it.
func (o *Options) makeKeep() (forget func(context.Context), err error) {
	forget = func(context.Context) {}
	if o.shell { // a shell keeps nothing
		return forget, nil
	}
	if o.Keep == "" {
		if o.Keep, err = os.MkdirTemp("", "quorate-demo-"); err == nil {
			dir := o.Keep
			forget = func(ctx context.Context) {
				if ctx.Err() != nil {
					_ = os.RemoveAll(dir) // what is left is a file or two in the temporary directory
				}
			}
		}
	} else if o.Keep, err = filepath.Abs(o.Keep); err == nil {
		err = os.MkdirAll(o.Keep, 0o755)
	}
	if err != nil {
		return nil, fmt.Errorf("create the capture directory: %w", err)
	}
	return forget, nil
}
