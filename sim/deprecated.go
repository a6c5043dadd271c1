package sim

import (
	"quorate/sim/scenario"
)

// Names that earlier releases exported from this package.

// Deprecated: Use [scenario.Directive].
type Directive = scenario.Directive

// Deprecated: Use [scenario.FailedError].
type FailedError = scenario.FailedError

// Deprecated: Use [scenario.IGMP].
type IGMP = scenario.IGMP

// Deprecated: Use [scenario.Mistake].
type Mistake = scenario.Mistake

// Deprecated: Use [scenario.File].
type Scenario = scenario.File

// Deprecated: Use [scenario.ErrExpect].
var ErrExpect = scenario.ErrExpect

// Deprecated: Use [scenario.Explain].
func Explain(f *scenario.File) (string, error) {
	return scenario.Explain(f)
}

// Deprecated: Use [scenario.Language.Help].
func Help() string {
	return new(scenario.Language).Help()
}

// Deprecated: Use [scenario.Parse].
func ParseScenario(name, text string) (*scenario.File, error) {
	return scenario.Parse(name, text)
}

// Deprecated: Use [scenario.Shrink].
func Shrink(text string, fails func(text string) error) string {
	return scenario.Shrink(text, fails)
}
