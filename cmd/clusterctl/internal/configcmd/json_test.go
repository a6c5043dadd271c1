package configcmd

import (
	"strings"
	"testing"

	"quorate/cmd/clusterctl/internal/cli"
)

func TestPrintObjectAgreesWithJSON(t *testing.T) {
	doc := map[string]any{"long": strings.Repeat("<é\"\n\u2028\xff€", 20_000), "empty": "", "null": nil, "none": []int{},
		"nil": []int(nil), "object": map[string]any{}, "nested": map[string]any{"list": []any{1, map[string]any{"a": []int{2}}}}}
	var got, want strings.Builder
	c := new(cli.Session)
	c.Out = &want
	if err := c.JSON(doc); err != nil {
		t.Fatal(err)
	}
	c.Out = &got
	if err := printObject(c, doc); err != nil || got.String() != want.String() {
		t.Errorf("%v: got %d bytes, want %d:\n%.300s", err, got.Len(), want.Len(), &got)
	}
}
