package redact

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// Mask is an occurrence of Stars in a file.
type Mask struct {
	File         string
	Line, Offset int    // both from 0
	Statement    string // its text, with the mask

	// Secret is the text that the mask stands for, or "" if that is unknown.
	Secret string

	length int    // with the tag, if one is written
	place  string // the statement and the blocks around it
	piece  int    // the position of the statement among those of all files

	decorates bool // the asterisks are in a comment, and do not look like a secret

	// tag tells apart the masks of one place. It has the mask's number among them, and a checksum of the masked text
	// from the first to the last. So it says nothing about a secret, and matches no longer once the numbers have changed.
	tag string
}

// asterisks matches a mask with its tag, and also longer rows of asterisks, which are no masks.
var asterisks = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\*{8}(\**)(-\d+-[0-9a-f]{4})?`) })

// Masks returns the masks in text.
func Masks(text string) (masks []Span) {
	for _, at := range asterisks().FindAllStringSubmatchIndex(text, -1) {
		if at[2] == at[3] {
			masks = append(masks, Span{From: at[0], To: at[1]})
		}
	}
	return masks
}

// IsMask reports whether a value consists only of asterisks, apart from a tag.
func IsMask(value string) bool { return strings.Trim(withoutTags(value), "*") == "" }

func withoutTags(text string) string { return asterisks().ReplaceAllString(text, Stars+"$1") }

// Tag returns masked files with a tag behind each mask that shares its place with another.
func Tag(files source.Files) source.Files {
	masks := slices.DeleteFunc(findMasks(files, len(files) > 1), func(m *Mask) bool { return m.decorates })
	return Replace(files, masks, func(m *Mask) string { return Stars + m.tag })
}

// nesting follows the blocks of a file.
type nesting struct {
	top, path string // path has a line for the first statement of each open block
	previous  string // the statement before a brace that has a line of its own
}

// read takes the next piece of lex.SplitBraces.
func (n *nesting) read(piece string) {
	header, opens := strings.CutSuffix(piece, "{")
	header = cmp.Or(strings.TrimSpace(header), n.previous)
	if lex.HasField("vrrp_instance vrrp_script virtual_server", lex.FirstWord(lex.SkipConditions(header))) {
		n.path = "" // lines with conditions may have opened more blocks than they closed
	}
	if opens {
		n.path += "\n" + header
	} else if piece == "}" {
		n.path = n.path[:max(0, strings.LastIndexByte(n.path, '\n'))]
	}
	n.previous = header
}

// findMasks returns the masks of files, in order. One that has no written tag gets the one that Tag would write. byFile
// tells the blocks of different files apart.
func findMasks(files source.Files, byFile bool) (masks []*Mask) {
	var pieces []string
	places := map[string][]*Mask{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		var code, all nesting // all also follows the blocks that are commented out
		if byFile {
			code.top, all.top = path.Base(name), path.Base(name)
		}
		for n, line := range slices.Collect(strings.Lines(files[name])) {
			found, cut := Masks(line), lex.CommentStart(line)
			read := func(text, comment string) {
				for _, piece := range lex.SplitBraces(strings.Join(strings.Fields(withoutTags(text)), " ")) {
					for k := range Masks(piece) {
						at := found[0]
						found = found[1:]
						m := &Mask{File: name, Line: n, Offset: at.From, Statement: piece, length: at.To - at.From,
							place: fmt.Sprintln(all.top, all.path, piece, k), piece: len(pieces),
							tag: line[at.From+len(Stars) : at.To]}
						m.decorates = comment != "" && !isHidden(new(Masker).Line(line), at.From, len(Stars))
						masks, places[m.place] = append(masks, m), append(places[m.place], m)
					}
					pieces = append(pieces, comment+piece)
					all.read(piece)
					if comment == "" {
						code = all
					}
				}
			}
			if strings.TrimSpace(line[:cut]) != "" {
				all = code
			}
			read(line[:cut], "")
			comment := strings.TrimLeft(line[cut:], "#!")
			inner := lex.CommentStart(comment)
			read(comment[:inner], "#")
			read(comment[inner:], "#")
		}
	}
	for _, twins := range places {
		if len(twins) > 1 {
			sum := crc32.ChecksumIEEE([]byte(strings.Join(pieces[twins[0].piece:twins[len(twins)-1].piece+1], "\n")))
			for i, m := range twins {
				m.tag = cmp.Or(m.tag, fmt.Sprintf("-%d-%04x", i+1, uint16(sum)))
			}
		}
	}
	return masks
}
