package agentx

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"quorate/internal/base/pulse"
)

const (
	// DefaultAddress is where net-snmp's agent listens.
	DefaultAddress = "unix:/var/agentx/master"

	patience = 5 * time.Second  // for one PDU
	again    = 10 * time.Second // after the agent was not there, or has gone
	fresh    = time.Second      // how long a view counts
	newsFor  = 15 * time.Second // how long a trap waits for a session
	maxTraps = 1000             // that wait; more are lost
)

// Config says what a sub-agent is for.
type Config struct {
	Address string // as snmp_socket has it: unix:PATH, tcp:HOST:PORT, HOST:PORT
	Name    string // for the agent's log
	// Subtrees are those that it answers for.
	Subtrees []OID
	// View returns all variables, in order. It is asked at most once a second.
	View func(context.Context) []Var
	// Trouble hears why there is no session, nil when there is one.
	Trouble func(error)
}

// Agent is a sub-agent.
type Agent struct {
	cfg   Config
	traps chan Trap
	mu    sync.Mutex
	conn  net.Conn // nil: there is no session
	id    uint32
	sent  uint32 // PDUs of its own
	view  []Var
	read  time.Time
}

// New returns one that does nothing before Run.
func New(cfg Config) *Agent { return &Agent{cfg: cfg, traps: make(chan Trap, maxTraps)} }

// Run serves until ctx ends. An agent that is not there is looked for again.
func (a *Agent) Run(ctx context.Context) {
	go a.sendTraps(ctx)
	for ctx.Err() == nil {
		err := a.serve(ctx)
		if ctx.Err() != nil {
			return
		}
		a.cfg.Trouble(fmt.Errorf("SNMP agent at %s: %w", a.cfg.Address, err))
		pulse.Sleep(ctx, again)
	}
}

func (a *Agent) serve(ctx context.Context) error {
	network, address := Split(a.cfg.Address)
	conn, err := (&net.Dialer{Timeout: patience}).DialContext(ctx, network, address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.conn != nil {
			_ = a.write(conn, header{kind: closing, session: a.id}, buffer{5, 0, 0, 0}) // reasonShutdown
		}
		_ = conn.Close()
	})()
	var hello buffer = []byte{byte(patience / time.Second), 0, 0, 0}
	hello.oid(nil)
	hello.text([]byte(a.cfg.Name))
	id, err := a.ask(conn, header{kind: open}, hello)
	if err != nil {
		return err
	}
	for _, tree := range a.cfg.Subtrees {
		var b buffer = []byte{0, 127, 0, 0}
		b.oid(tree)
		if _, err := a.ask(conn, header{kind: register, session: id}, b); err != nil {
			return err
		}
	}
	a.mu.Lock()
	a.conn, a.id = conn, id
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		a.conn = nil
		a.mu.Unlock()
	}()
	a.cfg.Trouble(nil)
	for {
		p, err := readPDU(conn)
		if err != nil {
			return err
		}
		if p.kind == closing {
			return errors.New("the agent closed the session")
		}
		if err := a.answer(ctx, conn, p); err != nil {
			return err
		}
	}
}

// Split turns an address of net-snmp into one of package net.
func Split(address string) (network, rest string) {
	kind, rest, _ := strings.Cut(address, ":")
	switch {
	case kind == "unix" || strings.HasPrefix(address, "/"):
		return "unix", strings.TrimPrefix(address, "unix:")
	case kind == "tcp" || kind == "tcp6":
		return kind, rest
	}
	return "tcp", address
}

func (a *Agent) write(conn net.Conn, h header, b buffer) error {
	_ = conn.SetWriteDeadline(time.Now().Add(patience))
	_, err := conn.Write(h.encode(b))
	return err
}

// ask sends a PDU of a session that begins, and waits for what is said to it.
func (a *Agent) ask(conn net.Conn, h header, b buffer) (session uint32, err error) {
	a.sent++
	h.packet = a.sent
	if err := a.write(conn, h, b); err != nil {
		return 0, err
	}
	_ = conn.SetReadDeadline(time.Now().Add(patience))
	defer func() { _ = conn.SetReadDeadline(time.Time{}) }()
	p, err := readPDU(conn)
	if err != nil {
		return 0, err
	}
	if _ = p.uint32(); p.kind != response || p.packet != h.packet {
		return 0, errors.New("invalid AgentX response")
	}
	if code := p.uint16(); code != 0 || p.err != nil {
		return 0, fmt.Errorf("request refused with error %d", code)
	}
	return p.session, nil
}

// Errors of answers (RFC 2741 6.2.16).
const (
	notWritable     = 17
	parseError      = 266
	unsupportedWhat = 262 // a context
)

func (a *Agent) answer(ctx context.Context, conn net.Conn, p *pdu) error {
	var list []Var
	code := uint16(0)
	switch {
	case p.kind == response || p.kind == cleanup: // to a Notify
		return nil
	case p.flags&hasContext != 0:
		code = unsupportedWhat
	case p.kind == get:
		for _, s := range p.spans() {
			list = append(list, find(a.current(ctx), s.from))
		}
	case p.kind == getNext:
		for _, s := range p.spans() {
			list = append(list, next(a.current(ctx), s))
		}
	case p.kind == getBulk:
		once, times := p.uint16(), p.uint16()
		list = bulk(a.current(ctx), p.spans(), int(once), int(times))
	case p.kind >= testSet && p.kind <= undoSet:
		code = notWritable
	}
	if p.err != nil {
		code, list = parseError, nil
	}
	var b buffer
	b.uint32(0)
	b.uint16(code)
	b.uint16(min(code, 1))
	b.vars(list)
	p.kind = response
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.write(conn, p.header, b)
}

// current is a view that is not old.
func (a *Agent) current(ctx context.Context) []Var {
	if time.Since(a.read) > fresh {
		a.view, a.read = a.cfg.View(ctx), time.Now()
	}
	return a.view
}

// Trap is a notification; without a Name it is none.
type Trap struct {
	Name OID
	Vars []Var
}

// Notify sends a trap, and waits for nobody. One that happens before there is a session, as it does
// when this program has just started, is sent when there is one within newsFor.
func (a *Agent) Notify(t Trap) {
	select {
	case a.traps <- t:
	default:
	}
}

func (a *Agent) sendTraps(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case t := <-a.traps:
			for end := time.Now().Add(newsFor); !a.send(t) && time.Now().Before(end); {
				if !pulse.Sleep(ctx, 100*time.Millisecond) {
					return
				}
			}
		}
	}
}

func (a *Agent) send(t Trap) (sent bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conn == nil {
		return false
	}
	var b buffer
	b.vars(append([]Var{{Name: OID{1, 3, 6, 1, 6, 3, 1, 1, 4, 1, 0}, Type: ObjectID, ID: t.Name}}, t.Vars...))
	a.sent++
	if a.write(a.conn, header{kind: notify, session: a.id, packet: a.sent}, b) != nil {
		_ = a.conn.Close() // serve finds out
		return false
	}
	return true
}
