package api

import (
	"context"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Variables are values that scripts share through the store, by name. No value is empty.
type Variables map[string]string

// Limits of Variables.
const (
	MaxVariables     = 100
	MaxVariableBytes = 1024
)

var variableName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// CheckVariableName returns an error unless a variable may have this name.
func CheckVariableName(name string) error {
	if variableName.MatchString(name) {
		return nil
	}
	return Errorf(CodeUsage, "invalid variable name %.80q", name).
		WithHint("use up to 64 letters, digits, dots, dashes and underscores, and begin with a letter or digit")
}

// Check returns an error unless the store may hold v.
func (v Variables) Check() error {
	if len(v) > MaxVariables {
		return Errorf(CodeUsage, "a cluster can have at most %d variables", MaxVariables).
			WithHint("run clusterctl var list, then clusterctl var delete for unused variables")
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if err := CheckVariableName(name); err != nil {
			return err
		}
		if s := v[name]; s == "" || len(s) > MaxVariableBytes || !utf8.ValidString(s) ||
			strings.ContainsFunc(s, unicode.IsControl) {
			return Errorf(CodeUsage, "invalid value %.80q for variable %s", s, name).
				WithHint("use one line of text of 1 to %d bytes, without control characters", MaxVariableBytes)
		}
	}
	return nil
}

// VariableRequest is the body of POST /api/v1/variables.
type VariableRequest struct {
	Name  string `json:"name"`
	Value string `json:"value"` // empty: delete the variable
	// If is the value that the variable must have, or empty if it must not exist. Nil means no condition.
	If *string `json:"if,omitempty"`
}

// Variables returns all variables. The answer includes every acknowledged write, so it needs cluster quorum.
func (c *Client) Variables(ctx context.Context) (Variables, error) {
	return get[Variables](ctx, c, "/api/v1/variables")
}

// SetVariable sets or deletes a variable, and returns all of them. If the condition does not hold, the
// error has CodeConflict.
func (c *Client) SetVariable(ctx context.Context, r VariableRequest) (Variables, error) {
	return call[Variables](ctx, c, http.MethodPost, "/api/v1/variables", r)
}
