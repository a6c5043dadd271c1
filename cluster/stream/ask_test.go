package stream

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorate/cluster"
)

// answer is what a member of the lab does with a question: "big N" has N bytes as its answer,
// "hang" none, "fail" an error.
func (l *lab) answer(ctx context.Context, from cluster.Member, _ net.Conn, question []byte) ([]byte, error) {
	var n int
	switch q := string(question); {
	case strings.HasPrefix(q, "hang"):
		note := func(state string) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.heard[0][q] = state
		}
		note("began")
		<-ctx.Done()
		note("ended")
		return nil, ctx.Err()
	case q == "fail":
		return nil, errors.New("no idea")
	default:
		if k, _ := fmt.Sscanf(q, "big %d", &n); k == 1 {
			return bytes.Repeat([]byte("x"), n), nil
		}
		return fmt.Appendf(nil, "%s asks %s", from.Name, q), nil
	}
}

func (l *lab) ask(i, j int, limit time.Duration, q string) (string, error) {
	ctx, cancel := context.WithTimeout(l.t.Context(), limit)
	defer cancel()
	a, err := l.stream(i).Ask(ctx, l.members[j].ID, []byte(q))
	return string(a), err
}

// connected waits until members can ask each other.
func (l *lab) connected() {
	l.t.Helper()
	l.until("questions both ways", nil, func() bool {
		l.mu.Unlock()
		defer l.mu.Lock()
		_, there := l.ask(0, 1, time.Second, "x")
		_, back := l.ask(1, 0, time.Second, "x")
		return there == nil && back == nil
	})
}

// Whoever dialled, both members ask, many things at once, and each answer finds its question.
func TestAsk(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.connected()
	var wg sync.WaitGroup
	for k := range 100 {
		wg.Go(func() {
			i := k % 2
			q := fmt.Sprint("what about ", k)
			if got, err := l.ask(i, 1-i, 20*time.Second, q); err != nil || got != l.members[i].Name+" asks "+q {
				t.Errorf("%q %v", got, err)
			}
		})
	}
	wg.Wait()
	if _, err := l.ask(0, 1, 20*time.Second, "fail"); err == nil || err.Error() != "no idea" {
		t.Errorf("an error arrives as %v", err)
	}
	if got, err := l.ask(0, 1, 20*time.Second, fmt.Sprint("big ", MaxAnswer)); err != nil ||
		len(got) != MaxAnswer {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if _, err := l.ask(0, 1, 20*time.Second, fmt.Sprint("big ", MaxAnswer+1)); err == nil ||
		!strings.Contains(err.Error(), "at most") {
		t.Errorf("too large an answer: %v", err)
	}
	if _, err := l.ask(0, 1, time.Second, strings.Repeat("x", MaxQuestion+1)); err == nil {
		t.Error("too large a question")
	}
	if _, err := l.stream(0).Ask(t.Context(), 99, nil); !errors.Is(err, ErrNoLine) {
		t.Errorf("of a stranger: %v", err)
	}
}

// While a large answer is on its way, state is not late.
func TestStateOvertakesAnswers(t *testing.T) {
	t.Parallel()
	l := newLine(nil)
	l.talk.send(kindAnswer, 1, make([]byte, MaxAnswer))
	l.talk.send(kindAnswer, 2, []byte("small"))
	if f, _ := l.next(); f.id != 1 || !f.more || len(f.data) != piece {
		t.Errorf("first %d, %d bytes", f.id, len(f.data))
	}
	l.put("checks", nil)
	if f, _ := l.next(); f.topic != "checks" {
		t.Errorf("then %+v", f.kind)
	}
	if f, _ := l.next(); f.id != 2 || f.more {
		t.Errorf("then %d", f.id)
	}
}

// Who does not wait any more stops the answer; a line that breaks ends the wait.
func TestAskersLeave(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.connected()
	l.until("the question arrives", func() { // the question may expire before it is sent
		if _, err := l.ask(1, 0, 100*time.Millisecond, "hang"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("%v", err)
		}
	}, func() bool { return l.heard[0]["hang"] != "" })
	l.until("the answer has ended", nil, func() bool { return l.heard[0]["hang"] == "ended" })
	broke := make(chan error, 1)
	go func() {
		_, err := l.ask(1, 0, time.Minute, "hang again")
		broke <- err
	}()
	l.until("the second question arrives", nil, func() bool { return l.heard[0]["hang again"] == "began" })
	l.stream(0).Close()
	l.start(0)
	if err := <-broke; err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("after the line broke: %v", err)
	}
	l.connected()
}

// A member that floods with unfinished questions loses its line, and one that asks too much at once
// is told.
func TestHostileAskers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, hostileAskers) // no question may expire before the last one has arrived
}

func hostileAskers(t *testing.T) {
	defer time.Sleep(time.Second) // lets them expire
	s := New(Config{Self: 1, Answer: func(ctx context.Context, _ cluster.Member, _ net.Conn,
		_ []byte) ([]byte, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}})
	defer s.Close()
	l := newLine(nil)
	var err error
	n := 0
	for ; err == nil && n < 10_000; n++ {
		err = s.heard(cluster.Member{}, l, frame{kind: kindQuestion, id: uint32(n), more: true,
			data: make([]byte, piece)})
	}
	if err == nil || n*piece > maxGathered+piece {
		t.Errorf("%d pieces of %d bytes: %v", n, piece, err)
	}
	l = newLine(nil)
	budget := binary.BigEndian.AppendUint32(nil, 50)
	for id := range uint32(maxQuestions + 5) {
		if err := s.heard(cluster.Member{}, l, frame{kind: kindQuestion, id: id, data: budget}); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 {
		if f, ok := l.next(); !ok || f.kind != kindAnswer || f.data[0] != 1 {
			t.Errorf("%+v %v", f, ok)
		}
	}
}
