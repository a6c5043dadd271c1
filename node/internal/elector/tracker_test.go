package elector

import (
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/internal/event"
)

// The result of a run can be on its way while a push replaces the script.
func TestResultOfReplacedScript(t *testing.T) {
	for _, script := range []string{"HTTP_GET {\nurl {\npath /old\n}\n}\nprimary", "script /old"} {
		text := strings.Replace(routeScriptConf, "DNS_CHECK {\nname a\n}\nrise 2\nfall 2\ninit_fail", script, 1)
		e := NewElector()
		start := func(text string, generation int64) (run event.RunScript) {
			c, found := config.Parse("f", config.Files{"f": text}, config.Options{})
			if found.HasErrors() {
				t.Fatal(found)
			}
			e.Step(0, event.Configure{Config: c, Generation: generation})
			e.Step(0, event.Tick{})
			for _, a := range e.Ready() {
				if r, ok := a.(event.RunScript); ok {
					run = r
				}
			}
			return run
		}
		old := start(text, 1)
		e.Step(0, event.ScriptResult{Script: "dns", Question: old.Question})
		changed := start(strings.Replace(text, "/old", "/new", 1), 2)
		e.Step(0, event.ScriptResult{Script: "dns", Question: old.Question})
		if s := e.Trackers()[0]; s.Health == "good" && !s.Inherited {
			t.Errorf("%q: the new script passes before it has run", script)
		}
		e.Step(0, event.ScriptResult{Script: "dns", Question: changed.Question, ExitCode: 1})
		if s := e.Trackers()[0]; s.Health != "bad" || s.FailsSince != 2 {
			t.Errorf("%q: %+v, want a failure since generation 2", script, s)
		}
	}
}

// A script that replaces a failing one is not blamed on its push.
func TestFailureThatOutlivesItsScript(t *testing.T) {
	text := strings.Replace(routeScriptConf, "DNS_CHECK {\nname a\n}\nrise 2\nfall 2\ninit_fail", "script /old", 1)
	e := NewElector()
	for generation, name := range []string{"dns", "renamed"} {
		c, found := config.Parse("f", config.Files{"f": strings.ReplaceAll(text, "dns", name)}, config.Options{})
		if found.HasErrors() {
			t.Fatal(found)
		}
		e.Step(0, event.Configure{Config: c, Generation: int64(generation + 1)})
		e.Step(0, event.Tick{})
		for _, a := range e.Ready() {
			if run, ok := a.(event.RunScript); ok {
				e.Step(0, event.ScriptResult{Script: name, Question: run.Question, ExitCode: 1})
			}
		}
	}
	if s := e.Trackers()[0]; s.Health != "bad" || s.FailsSince == 2 {
		t.Errorf("%+v, want a failure from before generation 2", s)
	}
}
