package sched

import (
	"slices"
	"testing"
	"time"
)

// A clock that drifts reads what it should, never runs backwards, and when is the inverse of at.
func TestClock(t *testing.T) {
	for _, ppm := range []int64{0, 1, -1, 200, -500, 100_000, -100_000} {
		c := Clock{world: 3 * time.Hour, mono: 7 * time.Hour, ppm: ppm}
		if d := c.At(3*time.Hour+
			1000*time.Second) - 7*time.Hour - 1000*time.Second; int64(d) != ppm*1000*1000 {
			t.Errorf("%d ppm: %v off after 1000 s", ppm, d)
		}
		last := c.At(c.world)
		for i := range time.Duration(3000) {
			world := c.world + i*i*i*7919
			mono := c.At(world)
			if mono < last {
				t.Fatalf("%d ppm: runs backwards at %v", ppm, world)
			}
			last = mono
			if back := c.When(mono); back > world || c.At(back) < mono {
				t.Fatalf("%d ppm: when(at(%v)) = %v", ppm, world, back)
			}
		}
	}
	if far := (Clock{ppm: 100_000}).At(150 * 365 * 24 * time.Hour); far < 0 {
		t.Errorf("overflow: %v", far)
	}
}

func TestQueueOrder(t *testing.T) {
	drain := func(shuffle bool, seed uint64) (order []uint64) {
		q := queue{shuffle: shuffle, seed: seed}
		for i := range 500 {
			q.push(task{at: time.Duration(i * 7919 % 10), gen: uint64(i)})
		}
		last := time.Duration(-1)
		for {
			x, ok := q.pop(9)
			if !ok {
				break
			}
			if x.at < last {
				t.Fatal("time runs backwards")
			}
			last = x.at
			order = append(order, x.gen)
		}
		if len(order) != 500 {
			t.Fatalf("%d of 500 came out", len(order))
		}
		return order
	}
	plain := drain(false, 1)
	for i := 1; i < len(plain); i++ {
		if i%50 != 0 && plain[i] < plain[i-1] {
			t.Fatalf("tasks of one instant changed places: %v", plain[i-1:i+1])
		}
	}
	if !slices.Equal(drain(true, 1), drain(true, 1)) || slices.Equal(drain(true, 1), drain(true, 2)) ||
		slices.Equal(drain(true, 1), plain) {
		t.Error("shuffle must depend on the seed and on nothing else")
	}
	var q queue
	q.push(task{at: 5})
	if _, ok := q.pop(4); ok {
		t.Error("a task ran before its time")
	}
}
