package tiers

import (
	"testing"

	"quorate/internal/harness/testenv"
)

func TestPlain(t *testing.T)    {}
func TestFiltered(t *testing.T) {}
func TestSlow(t *testing.T)     { testenv.Slow(t) }

func TestHeavy(t *testing.T) {
	testenv.Heavy(t)
	t.Run("slow", func(t *testing.T) { testenv.Slow(t) })
}
