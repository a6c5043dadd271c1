package loop

import (
	"context"
	"testing"
	"time"

	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/hosttest"
)

// overdue is a machine whose deadline passed during a stall. Any event cancels it.
type overdue struct {
	Machine
	due     time.Duration
	stepped func()
}

func (m *overdue) Step(time.Duration, node.Event)  { m.stepped() }
func (m *overdue) Ready() []node.Action            { return nil }
func (m *overdue) Deadline() (time.Duration, bool) { return m.due, true }

type idleHandler struct{ Handler }

func (idleHandler) AfterStep()  {}
func (idleHandler) BeforeTick() {}

// A stall counts whether the worker first sees its timer or an input, such as the advert of a new owner.
func TestStallIsRecordedBeforeAnInput(t *testing.T) {
	const stall = 7 * time.Second
	for range 20 { // select chooses at random if both are ready
		ctx, cancel := context.WithCancel(t.Context())
		l := &Loop{machine: &overdue{due: clock.Instant() - stall, stepped: cancel}, handler: idleHandler{},
			inbox: make(chan any, 1), loader: &loader{}, lateAfter: time.Hour}
		var err error
		l.alarm, err = clock.NewAlarm()
		hosttest.Must(t, err)
		house, err := clock.NewAlarm()
		hosttest.Must(t, err)
		l.house = new(*house)
		l.house.C = nil // no housekeeping
		l.Post(node.Tick{})
		l.loop(ctx, nil)
		l.alarm.Close()
		house.Close()
		if late := l.lateness.Max(clock.Instant()); late < stall {
			t.Fatalf("a stall of %v was recorded as %v", stall, late)
		}
	}
}
