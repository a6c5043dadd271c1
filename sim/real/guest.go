package real

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"net/rpc"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/poll"
	"quorate/sim"
	"quorate/sim/uml"
)

// guest is a machine with a kernel and clocks of its own: a User Mode Linux guest. Its network
// devices are sockets of this process, at which the fabric finds the frames, and over a line,
// which is a terminal inside, an agent does there what machine wants done.
type guest struct {
	name   string
	rpc    *rpc.Client
	uml    *uml.Guest
	pool   *uml.Pool
	frames []*os.File    // this process's ends of the network devices
	ended  chan struct{} // closed when the agent is gone, for
	why    error
	spoilt bool // its clocks do not show what others would expect
}

const guestLife = time.Hour

// lendGuest takes a guest with so many network devices from the pool and starts the agent there.
func lendGuest(ctx context.Context, pool *uml.Pool, name string, devices int,
	agent []string) (*guest, error) {
	lent, err := pool.Get(ctx, devices)
	if err != nil {
		return nil, fmt.Errorf("the guest of %s: %w", name, err)
	}
	g := &guest{name: name, uml: lent, pool: pool, frames: lent.Wires, ended: make(chan struct{})}
	word := rand.Text()
	go func() {
		defer close(g.ended)
		var said bytes.Buffer
		code, err := lent.Run(context.WithoutCancel(ctx),
			uml.Job{Argv: agent, Env: []string{agentEnv + "=" + word}, Dir: "/", Timeout: guestLife,
				Stdout: &said})
		if err == nil {
			err = fmt.Errorf("the simulator's helper process exited with "+
				"status %d: %s", code, strings.TrimSpace(said.String()))
		}
		g.why = fmt.Errorf("the guest of %s: %w", name, err)
		_ = lent.Line.SetReadDeadline(time.Unix(1, 0)) // nothing comes any more
	}()
	_ = lent.Line.SetReadDeadline(time.Now().Add(poll.Limit))
	err = hear(lent.Line, hello(word))
	if err == nil {
		_, err = io.WriteString(lent.Line, hello(word))
	}
	if err != nil {
		select {
		case <-g.ended:
			err = g.why
		case <-time.After(time.Second):
			err = fmt.Errorf("the agent in the guest of %s failed to start: %w", name, err)
		}
		lent.Close()
		return nil, err
	}
	_ = lent.Line.SetReadDeadline(time.Time{})
	g.rpc = rpc.NewClient(newPlayerLine(lentLine{lent.Line}))
	return g, nil
}

// hear reads until the text has come.
func hear(from io.Reader, text string) error {
	heard := make([]byte, 0, len(text))
	for next := make([]byte, 1); string(heard) != text; {
		if _, err := io.ReadFull(from, next); err != nil {
			return err
		}
		if len(heard) == len(text) {
			heard = append(heard[:0], heard[1:]...)
		}
		heard = append(heard, next[0])
	}
	return nil
}

// lentLine is a line that is used again after it was closed.
type lentLine struct{ *os.File }

func (l lentLine) Close() error { return l.SetReadDeadline(time.Unix(1, 0)) }

// call is one to the agent. A guest that is gone is why it fails.
func (g *guest) call(method string, args, reply any) error {
	err := g.rpc.Call("Agent."+method, args, reply)
	var said rpc.ServerError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &said):
		return fmt.Errorf("%s: %w", g.name, err)
	}
	<-g.ended
	return g.why
}

func (g *guest) do(method string, args any) error { return g.call(method, args, new(bool)) }

// end ends the agent, and with it all that it did in the guest.
func (g *guest) end() {
	g.rpc.Go("Agent.End", true, new(bool), nil) // it has no time to answer
	select {
	case <-g.ended:
	case <-time.After(poll.Limit):
		g.uml.Close()
	}
	_ = g.rpc.Close()
}

// giveBack is for when nobody reads the frames of the guest any more.
func (g *guest) giveBack() {
	if g.spoilt {
		g.uml.Close()
	}
	g.pool.Put(g.uml)
}

// setUp makes the host in the guest and returns the indexes of its cards.
func (g *guest) setUp(dir string, cards []sim.CardInfo) (links []int, err error) {
	err = g.call("SetUp", AgentHost{g.name, dir, cards}, &links)
	return links, err
}

// guestProcess is a program in a guest.
type guestProcess struct {
	g    *guest
	id   int
	done chan struct{}
	code int
	err  error
}

func (g *guest) Start(ctx context.Context, argv []string, out, errOut io.Writer) (Process, error) {
	p := &guestProcess{g: g, done: make(chan struct{})}
	if err := g.call("Start", AgentProgram{argv, out == errOut}, &p.id); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = p.Signal(unix.SIGKILL) }) // it may have ended
	go func() {
		defer close(p.done)
		defer stop()
		for {
			var c AgentChunk
			if p.err = g.call("Output", p.id, &c); p.err != nil {
				return
			}
			for _, o := range []struct {
				w    io.Writer
				text []byte
			}{{out, c.Out}, {errOut, c.Err}} {
				switch w := o.w.(type) {
				case nil:
				case *hostLog:
					w.add(o.text, c.Wall)
				default:
					_, _ = w.Write(o.text) // memory
				}
			}
			if c.Ended {
				if p.code = c.Code; c.Failed != "" {
					p.err = errors.New(c.Failed)
				}
				return
			}
		}
	}()
	return p, nil
}

func (p *guestProcess) Signal(sig syscall.Signal) error {
	return p.g.do("Signal", AgentSignal{p.id, sig})
}

func (p *guestProcess) Wait() (code int, err error) {
	<-p.done
	return p.code, p.err
}

func (g *guest) Kill(sig syscall.Signal) error { return g.do("Signal", AgentSignal{0, sig}) }

func (g *guest) Write(path string, text []byte, mode os.FileMode) error {
	return g.do("Write", AgentFile{path, text, mode})
}

func (g *guest) MkdirAll(path string, mode os.FileMode) error {
	return g.do("MkdirAll", AgentFile{Path: path, Mode: mode})
}

func (g *guest) RemoveAll(path string) error { return g.do("RemoveAll", path) }

func (g *guest) Sysctl(key, value string) error { return g.do("Sysctl", [2]string{key, value}) }

func (g *guest) AddAddress(card, cidr string) error {
	return g.do("AddAddress", [2]string{card, cidr})
}

func (g *guest) DeleteAddress(card, cidr string) error {
	return g.do("DeleteAddress", [2]string{card, cidr})
}

func (g *guest) Addresses(card string) (list []netip.Prefix, err error) {
	err = g.call("Addresses", card, &list)
	return list, err
}

func (g *guest) IPVS() (text string, err error) {
	err = g.call("IPVS", true, &text)
	return text, err
}

func (g *guest) ClearIPVS() error { return g.do("ClearIPVS", true) }

func (g *guest) Tear(stateDir string) error { return g.do("Tear", stateDir) }

func (g *guest) Listens(socket string) (yes bool) {
	_ = g.call("Listens", socket, &yes) // a guest that is gone shows in the next call
	return yes
}

func (g *guest) Watch(_ <-chan struct{}, tell func(Change)) error {
	go func() {
		for {
			var list []Change
			if g.call("Changes", true, &list) != nil {
				return // with the guest
			}
			for _, c := range list {
				tell(c)
			}
		}
	}()
	return nil
}

func (g *guest) Clock(step time.Duration, ppm int64) error {
	g.spoilt = true
	return g.do("Clock", AgentClock{step, ppm})
}

func (g *guest) carrier(card string, up bool) error { return g.do("Carrier", AgentCable{card, up}) }
