package console

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/spf13/pflag"
)

// long are the units that Go's durations lack.
var long = regexp.MustCompile(`^(?:(\d+(?:\.\d+)?)w)?(?:(\d+(?:\.\d+)?)d)?`)

// ParseDuration reads 90s, 10m and 1h30m, and also days and weeks: 1d, 2w, 1d12h.
func ParseDuration(s string) (time.Duration, error) {
	m := long.FindStringSubmatch(s)
	var sum time.Duration
	for k, unit := range []time.Duration{7 * 24 * time.Hour, 24 * time.Hour} {
		if m[k+1] == "" {
			continue
		}
		n, err := strconv.ParseFloat(m[k+1], 64)
		if err != nil || n*float64(unit) > float64(math.MaxInt64/4) {
			return 0, fmt.Errorf("duration %q is too long", s)
		}
		sum += time.Duration(n * float64(unit))
	}
	rest := s[len(m[0]):]
	if rest == "" && s != "" {
		return sum, nil
	}
	d, err := time.ParseDuration(rest)
	if err != nil || sum > 0 && d < 0 {
		return 0, fmt.Errorf(
			"%q is not a duration: expected a number with a unit, such as 90s, 10m, 1h30m, 1d or 2w", s)
	}
	return sum + d, nil
}

// duration is a flag that takes what ParseDuration does.
type duration time.Duration

func (d *duration) Set(s string) error {
	v, err := ParseDuration(s)
	if err == nil {
		*d = duration(v)
	}
	return err
}
func (d *duration) Type() string   { return "duration" }
func (d *duration) String() string { return time.Duration(*d).String() }

// DurationVar defines a flag for a duration that may be given in days and weeks too.
func DurationVar(f *pflag.FlagSet, p *time.Duration, name string, def time.Duration, usage string) {
	*p = def
	f.Var((*duration)(p), name, usage)
	f.Lookup(name).DefValue = helpDefault(def)
}

// helpDefault formats a default as a user would type it: 30d instead of 720h0m0s. The help omits
// the default "0".
func helpDefault(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return "0"
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%dm", d/time.Minute)
	}
	return d.String()
}

// Since is a point in the past: so long ago, or an instant.
type Since struct {
	ago time.Duration
	at  time.Time
}

// instants are the layouts of an instant, in UTC as in everything that is printed.
var instants = []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02 15:04",
	"2006-01-02"}

// Set implements pflag.Value.
func (s *Since) Set(text string) error {
	for _, layout := range instants {
		if t, err := time.Parse(layout, text); err == nil {
			*s = Since{at: t}
			return nil
		}
	}
	d, err := ParseDuration(text)
	if err != nil || d < 0 {
		return errors.New("expected a duration, such as 90s, 10m or 1d, or a UTC time, such as " +
			"\"2026-11-20 13:02\"")
	}
	*s = Since{ago: d}
	return nil
}

// Type implements pflag.Value.
func (s *Since) Type() string { return "duration|time" }

// String implements pflag.Value.
func (s *Since) String() string {
	if s.at.IsZero() {
		return s.ago.String()
	}
	return s.at.Format(time.RFC3339)
}

// Time is the instant as seen from now.
func (s *Since) Time(now time.Time) time.Time {
	if s.at.IsZero() {
		return now.Add(-s.ago)
	}
	return s.at
}

// SinceVar defines a flag for a point in the past.
func SinceVar(f *pflag.FlagSet, p *Since, name string, def time.Duration, usage string) {
	*p = Since{ago: def}
	f.Var(p, name, usage)
	f.Lookup(name).DefValue = helpDefault(def)
}
