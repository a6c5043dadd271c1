package connsync

import "sync"

// questions lets several workers ask whether the kernel has all connections, although flows.Sharing
// answers only its latest question. That answer also holds for every earlier one.
type questions struct {
	mu     sync.Mutex
	latest uint64
	open   map[string]question // by worker
}

// question pairs a worker's ID with the one that Sharing got.
type question struct{ id, shared uint64 }

// add records a worker's question and returns the ID for Sharing. Repeating an open question does not
// restart it.
func (q *questions) add(worker string, id uint64) uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if old, open := q.open[worker]; !open || old.id != id {
		q.latest++
		q.open[worker] = question{id, q.latest}
	}
	return q.latest
}

// take closes a worker's question if the answer with this ID covers it.
func (q *questions) take(worker string, answered uint64) (id uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	asked, open := q.open[worker]
	if !open || asked.shared > answered {
		return 0, false
	}
	delete(q.open, worker)
	return asked.id, true
}
