package netnstests

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// The types here are not the product's, so a renamed field or value breaks a test as it would break a user's script.

// health is what "clusterctl status" says on one director.
type health struct {
	Verdict  string
	Problems []reported
	Nodes    []struct{ Name, State string }
	VIPs     []struct {
		Instance, Owner, Because string
		Cause                    cause
		Next                     []struct {
			Node, State, Unfit string
			Fitness            struct{ Verdict, Reason string }
		}
	}
}

// reported is a problem in a status.
type reported struct {
	Severity, Subject, Text, Todo, Code, Director, Impact string
	On                                                    []string
	Cause                                                 cause
	Remedies                                              []remedy
}

type remedy struct {
	On      string
	Command []string
}

type cause struct {
	Reasons        []string
	Director, Peer string
	Generation     int64
}

// story is what "clusterctl why" says.
type story struct {
	Transition struct {
		Time     time.Time
		Node, To string
	}
	From, Stayed, Because string
	Cause                 cause
	Undone                *story
}

// truth is what a test did, and to which directors.
type truth struct {
	reason    string
	directors []string
}

// fits reports whether a cause has the true reason among its own, and blames no other director.
func (t truth) fits(c cause) bool {
	eitherEnd := slices.Contains([]string{"partition", "firewall", "link-down"}, t.reason)
	return slices.Contains(c.Reasons, t.reason) && (slices.Contains(t.directors, c.Director) ||
		eitherEnd && slices.Contains(t.directors, c.Peer) || c.Director == "" && c.Generation > 0)
}

// health asks a director. The verdict is empty if it does not answer.
func (w *world) health(d string) (h health) {
	out, _ := w.director(d).Ctl(context.WithoutCancel(w.ctx), "status", "-o", "json")
	_ = json.Unmarshal([]byte(out), &h)
	return h
}

func (w *world) story(d, instance string) (s story) {
	w.Helper()
	w.check(json.Unmarshal([]byte(w.ctl(d, "why", instance, "-o", "json")), &s))
	return s
}

// noMove reports whether the journals that answer have no change of owner, only the start of a backup.
func (s story) noMove() bool { return s.Transition.To == "BACKUP" && s.From == "" && s.Stayed == "" }

// lastMove returns the story of an instance. The error says that LAST MOVE in the status has another cause.
func (w *world) lastMove(d, instance string) (story, error) {
	w.Helper()
	before, h, after := w.story(d, instance), w.health(d), w.story(d, instance)
	for _, l := range h.VIPs {
		// New evidence can arrive between the commands.
		agrees := func(s story) bool {
			return s.noMove() && l.Because == "" || reflect.DeepEqual(s.Cause, l.Cause) && s.Because == l.Because
		}
		if l.Instance == instance && l.Owner != "" && !agrees(before) && !agrees(after) {
			return after, fmt.Errorf("on %s, LAST MOVE of %s is %+v (%s), but why says %+v (%s)", d, instance, l.Cause,
				l.Because, after.Cause, after.Because)
		}
	}
	return after, nil
}

const screenRows, screenColumns = 24, 80

// onScreen runs clusterctl on a terminal of screenColumns, and returns its output and the rows that it fills.
func (w *world) onScreen(d string, args ...string) (text string, rows int) {
	w.Helper()
	far, path, err := terminal()
	w.check(err)
	defer func() { _ = far.Close() }()
	w.check(unix.IoctlSetWinsize(int(far.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: screenRows, Col: screenColumns}))
	near, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
	w.check(err)
	shown := make(chan []byte, 1)
	go func() {
		b, _ := io.ReadAll(far) // it ends with EIO
		shown <- b
	}()
	_, _ = w.director(d).CtlTo(w.ctx, near, near, append(args, "--color", "never")...) // the output has any error
	w.check(near.Close())
	text = strings.ReplaceAll(string(<-shown), "\r", "")
	for line := range strings.Lines(text) {
		rows += 1 + max(0, utf8.RuneCountInString(line)-2)/screenColumns
	}
	return text, rows
}
