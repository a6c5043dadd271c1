package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/problem"
	"quorate/node"
)

// answers is the way of everything that another member answers. Its key may be in wrong hands: an
// answer is bounded, and no text in it can make lines of its own in a list or a log, or turn the
// order of letters around.
type answers struct {
	http.RoundTripper
	member string
}

const (
	nodePath  = "/api/v1/node"
	storePath = "/api/v1/store"
	// maxStatus bounds the status of a member, which every member asks for whenever somebody looks.
	maxStatus = 4 << 20
	maxWord   = 4 << 10 // characters of one text in an answer

	TooMuch = " returned more than "
)

// Intruded is what to do about a member that does what no clusterd does.
func Intruded(member string) string {
	return fmt.Sprintf("check the log on %s with journalctl -u clusterd. If that host is compromised, run "+
		"clusterctl member remove %s",
		member, shellescape.Quote(member))
}

// RoundTrip reads the whole answer.
func (a answers) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := a.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	most := MaxBody
	if req.URL.Path == nodePath {
		most = maxStatus
	}
	b, err := io.ReadAll(io.LimitReader(res.Body, int64(most)+1))
	if err != nil {
		return nil, err
	}
	if len(b) > most {
		return nil, Errorf(CodeInternal, "%s%s%d MB for %s", a.member, TooMuch, most>>20,
			req.URL.Path).Because(problem.Oversized).WithHint("%s", Intruded(a.member))
	}
	// The store's certificates and content are data, not text for people, and must arrive whole.
	isData := req.Method == http.MethodGet && req.URL.Path == storePath && res.StatusCode == http.StatusOK
	if !isData {
		b = cleanTexts(b)
	}
	res.Body, res.ContentLength = io.NopCloser(bytes.NewReader(b)), -1
	res.Status = fmt.Sprint(res.StatusCode, " ", http.StatusText(res.StatusCode))
	return res, nil
}

// cleanTexts makes one line of printable characters of every text in a JSON document. It works on
// the document so that no type of an answer is forgotten, nor one that reads its text itself.
func cleanTexts(doc []byte) []byte {
	out := make([]byte, 0, len(doc))
	for len(doc) > 0 {
		from := bytes.IndexByte(doc, '"')
		if from < 0 {
			break
		}
		to := from + 1
		for to < len(doc) && doc[to] != '"' {
			if doc[to] == '\\' {
				to++
			}
			to++
		}
		if to >= len(doc) {
			break // no JSON, as the decoder will say
		}
		text := doc[from : to+1]
		var s string
		if (len(text) > maxWord || slices.ContainsFunc(text, special)) && json.Unmarshal(text, &s) == nil {
			text, _ = json.Marshal(OneLine(s, maxWord)) // every string has one
		}
		out, doc = append(append(out, doc[:from]...), text...), doc[to+1:]
	}
	return append(out, doc...)
}

// special reports whether a byte of a JSON text may be part of a character that is not printable.
func special(b byte) bool { return b == '\\' || b < ' ' || b > '~' }

// attribute has everything in an answer that names its director name the member that was asked.
func attribute(v any, member string) {
	switch v := v.(type) {
	case *NodeStatus:
		v.Name = member
	case []node.Entry:
		for i := range v {
			v[i].Node = member
		}
	case *CheckResult:
		v.Node = member
		for i := range v.Diagnostics {
			if d := &v.Diagnostics[i]; len(d.Nodes) > 0 { // else it is about the file, for whomever
				d.Nodes = []string{member}
			}
		}
	}
}
