package messenger

import (
	"slices"

	"quorate/agent/alert"
	"quorate/config"
)

// Queue limits. A full queue merges notifications, and keeps the latest state of every object.
const (
	maxMessages = 100
	maxEvents   = 10000 // for a receiver that takes one alert per request
)

// letter is one request to a receiver.
type letter struct {
	ids []int // the alert.Send actions whose alerts it has; none if it was inherited from another sender
	m   alert.Message
}

// queue holds the letters that wait for one receiver.
type queue []letter

// addMessage appends a letter. If the queue is full, the letter is merged into the last one.
func (q *queue) addMessage(l letter) {
	if n := len(*q); n >= maxMessages {
		(*q)[n-1].absorb(l)
		return
	}
	*q = append(*q, l)
}

// addEvent inserts a letter that has one alert. A critical alert overtakes the others, but never an
// earlier event about the same object. If the queue is full, the event replaces that earlier event,
// so the queue grows beyond maxEvents by at most one event per object.
func (q *queue) addEvent(l letter) {
	a := l.m.Alerts[0]
	full := len(*q) >= maxEvents
	earlier := -1
	for k := len(*q) - 1; k >= 0 && earlier < 0 && (full || urgent(a)); k-- {
		if (*q)[k].m.Alerts[0].Key == a.Key {
			earlier = k
		}
	}
	switch {
	case full && earlier >= 0:
		(*q)[earlier].absorb(l)
	case urgent(a):
		at := earlier + 1
		for at < len(*q) && urgent((*q)[at].m.Alerts[0]) {
			at++
		}
		*q = slices.Insert(*q, at, l)
	default:
		*q = append(*q, l)
	}
}

func urgent(a alert.Alert) bool { return !a.Over && a.Severity == config.SeverityCritical }

// absorb merges a later letter into l. Of two alerts about one object, the later one is kept.
func (l *letter) absorb(later letter) {
	replaced := make(map[string]bool, len(later.m.Alerts))
	for _, a := range later.m.Alerts {
		replaced[a.Key] = true
	}
	kept := l.m.Only(func(a alert.Alert) bool { return !replaced[a.Key] })
	l.ids, l.m = slices.Concat(l.ids, later.ids), later.m
	l.m.Alerts = slices.Concat(later.m.Alerts, kept.Alerts)
}
