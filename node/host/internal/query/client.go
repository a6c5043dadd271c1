package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"quorate/internal/base/pulse"
	"quorate/internal/program/control"
	"quorate/node/host/supervisor"
)

// Client sends queries to a worker and matches the replies. The zero value is ready.
type Client struct {
	mu   sync.Mutex
	last uint64
	open map[uint64]*reply
}

type reply struct {
	part int
	data []byte
	done chan error
}

// ErrNoAnswer means that the worker is dead, busy or was restarted.
var ErrNoAnswer = errors.New("a clusterd worker process is not responding")

// Ask sends a query, waits for the answer and decodes it into to.
func (c *Client) Ask(ctx context.Context, send func(supervisor.Message) error, q control.Question,
	to any) error {
	r := &reply{done: make(chan error, 1)}
	c.mu.Lock()
	c.last++
	q.ID = c.last
	if c.open == nil {
		c.open = map[uint64]*reply{}
	}
	c.open[q.ID] = r
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		delete(c.open, q.ID)
		c.mu.Unlock()
	}()
	if err := sendParts(ctx, send, q); err != nil {
		return fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	select {
	case <-ctx.Done():
		return ErrNoAnswer
	case err := <-r.done:
		if err != nil {
			return err
		}
		return json.Unmarshal(r.data, to)
	}
}

// sendParts sends a query, in parts if it is long. It waits for room only after the first part.
func sendParts(ctx context.Context, send func(supervisor.Message) error, q control.Question) error {
	for rest := q.Errands; ; {
		n := min(len(rest), PartSize)
		q.Errands, rest = rest[:n], rest[n:]
		q.More = len(rest) > 0
		q.Part++
		err := send(supervisor.Message{Kind: supervisor.KindAsk, Worker: "cluster", Question: &q})
		for errors.Is(err, supervisor.ErrFull) && q.Part > 1 && ctx.Err() == nil {
			pulse.Sleep(ctx, retryDelay)
			err = send(supervisor.Message{Kind: supervisor.KindAsk, Worker: "cluster", Question: &q})
		}
		if err != nil || !q.More {
			return err
		}
	}
}

// Take handles a KindAnswer. It drops answers that are incomplete or no longer awaited.
func (c *Client) Take(m supervisor.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.open[m.ID]
	if r == nil {
		return
	}
	r.part++
	switch {
	case m.Error != "":
		r.done <- errors.New(m.Error)
	case m.Part != r.part, len(r.data)+len(m.Data) > maxAnswer:
		r.done <- ErrNoAnswer
	default:
		r.data = append(r.data, m.Data...)
		if !m.Last {
			return
		}
		r.done <- nil
	}
	delete(c.open, m.ID)
}
