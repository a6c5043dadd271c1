package lex

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// MaxDuration is the longest time that a file may contain.
const MaxDuration = (1<<31 - 1) * time.Second

var ErrRange = errors.New("outside the range")

func AllDigits(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return s != ""
}

// ParseInt parses a decimal integer. A range error wraps ErrRange.
func ParseInt(s string, lo, hi int64) (int64, error) {
	if !AllDigits(strings.TrimPrefix(s, "-")) {
		return 0, fmt.Errorf("%q is not a whole number", Shorten(s))
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < lo || n > hi {
		return 0, fmt.Errorf("%s is %w %d..%d", Shorten(s), ErrRange, lo, hi)
	}
	return n, nil
}

// ParseSeconds parses decimal seconds with at most the given decimal places.
func ParseSeconds(s string, places int, lo, hi time.Duration) (time.Duration, error) {
	if len(s) < 10 && AllDigits(s) { // the common case
		n, _ := strconv.ParseInt(s, 10, 64)
		if d := time.Duration(n) * time.Second; d >= lo && d <= hi {
			return d, nil
		}
	}
	whole, frac, dotted := strings.Cut(strings.TrimPrefix(s, "-"), ".")
	if whole+frac == "" || strings.Trim(whole+frac, "0123456789") != "" ||
		len(strings.TrimLeft(whole, "0")) > 18 {
		return 0, fmt.Errorf("%q is not a number of seconds", Shorten(s))
	}
	if dotted && (places == 0 || len(strings.TrimRight(frac, "0")) > places) {
		if places == 0 { // keepalived 2.2.7 rejects even 1.0 (measured)
			return 0, fmt.Errorf("%q is not a whole number of seconds", Shorten(s))
		}
		return 0, fmt.Errorf("%q has more than %d decimal places", Shorten(s), places)
	}
	n, _ := strconv.ParseInt("0"+whole, 10, 64)
	if n > int64(MaxDuration/time.Second) {
		return 0, fmt.Errorf("%s is %w %s..%s seconds", Shorten(s), ErrRange, FormatSeconds(lo), FormatSeconds(hi))
	}
	f, _ := strconv.ParseInt((frac + "000000000")[:9], 10, 64)
	d := time.Duration(n)*time.Second + time.Duration(f)
	if strings.HasPrefix(s, "-") {
		d = -d
	}
	if d < lo || d > hi {
		return 0, fmt.Errorf("%s is %w %s..%s seconds", Shorten(s), ErrRange, FormatSeconds(lo), FormatSeconds(hi))
	}
	return d, nil
}

func FormatSeconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
