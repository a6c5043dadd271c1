package checker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
)

// Bounds of a Page. It fits into one packet between two workers.
const (
	PageResults = 400
	MaxKeep     = 10 * time.Second
	maxWords    = 60
	maxWeight   = 1 << 20
)

// Page is a part of what a director has found out, as it travels to the others:
//
//	1                            the version
//	uvarint                      Keep in milliseconds
//	for each result:
//	  8 bytes big endian         Check
//	  1 byte                     1 up, 2 weight sets, 4 weight adds, 8 has words, 16 weight scales
//	  varint                     the weight's N, with 2, 4 or 16
//	  1 byte, and so many more   the words, with 8
type Page struct {
	Keep    time.Duration // the results count for so long, unless they are repeated
	Results []PageResult
}

// PageResult is the result of one check.
type PageResult struct {
	Check uint64 // whatever the directors have agreed to call it
	Opinion
	Detail string
}

const (
	pageVersion = 1

	flagUp     = 1
	flagSets   = 2
	flagAdds   = 4
	flagWords  = 8
	flagScales = 16
)

// Encode returns the page as it travels. Long words are cut.
func (p Page) Encode() []byte {
	b := binary.AppendUvarint([]byte{pageVersion}, uint64(p.Keep/time.Millisecond))
	for _, r := range p.Results {
		b = binary.BigEndian.AppendUint64(b, r.Check)
		flags := bit(r.Up, flagUp) | bit(r.Weight.Sets, flagSets) | bit(r.Weight.Adds,
			flagAdds) | bit(r.Weight.Scales, flagScales) | bit(r.Detail != "", flagWords)
		b = append(b, flags)
		if flags&(flagSets|flagAdds|flagScales) != 0 {
			b = binary.AppendVarint(b, int64(r.Weight.N))
		}
		if flags&flagWords != 0 {
			words := r.Detail[:min(len(r.Detail), maxWords)]
			b = append(append(b, byte(len(words))), words...)
		}
	}
	return b
}

func bit(is bool, flag byte) byte {
	if is {
		return flag
	}
	return 0
}

var errPage = errors.New("the message is malformed: it ends too early")

// DecodePage reads what another director has sent. Nothing in it is believed to be in order.
func DecodePage(b []byte) (p Page, err error) {
	if len(b) == 0 || b[0] != pageVersion {
		return p, errors.New("the message has an unsupported format")
	}
	keep, n := binary.Uvarint(b[1:])
	if n <= 0 {
		return p, errPage
	}
	p.Keep = time.Duration(min(keep, uint64(MaxKeep/time.Millisecond))) * time.Millisecond
	for b = b[1+n:]; len(b) > 0; {
		if len(p.Results) == PageResults {
			return Page{}, fmt.Errorf("the message is malformed: it has more than %d results", PageResults)
		}
		if len(b) < 9 {
			return Page{}, errPage
		}
		r := PageResult{Check: binary.BigEndian.Uint64(b)}
		flags := b[8]
		r.Up = flags&flagUp != 0
		r.Weight = Weight{Sets: flags&flagSets != 0, Adds: flags&flagAdds != 0, Scales: flags&flagScales != 0}
		b = b[9:]
		if flags&(flagSets|flagAdds|flagScales) != 0 {
			w, n := binary.Varint(b)
			if n <= 0 || w < -maxWeight || w > maxWeight {
				return Page{}, errors.New("the message is malformed: it contains an invalid weight")
			}
			r.Weight.N, b = int(w), b[n:]
		}
		if flags&flagWords != 0 {
			if len(b) == 0 || len(b) < 1+int(b[0]) || b[0] > maxWords {
				return Page{}, errPage
			}
			r.Detail, b = printable(string(b[1:1+b[0]])), b[1+b[0]:]
		}
		p.Results = append(p.Results, r)
	}
	return p, nil
}

// printable keeps a director from writing lines of its own into another one's log.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, strings.ToValidUTF8(s, ""))
}
