package hostconf

import (
	"slices"
	"strings"
	"testing"

	"quorate/cluster"
	"quorate/config"
)

// However a pushed file spells an ignored keyword with a path, keepalived gets it only if the host's file had it.
func TestIgnoredPathsAreNotHandedOver(t *testing.T) {
	var seen []string
	for _, k := range config.Keywords() {
		takesPath := strings.Contains(k.Arguments, "PATH") || strings.Contains(k.Arguments, "FILE") ||
			strings.Contains(k.Arguments, "DIR")
		if k.Status == "" || !takesPath {
			continue
		}
		seen = append(seen, k.Name)
		for _, pushed := range []string{"global_defs {\n\tK\t/etc/shadow\n}", "global_defs { K /etc/shadow }",
			"global_defs {\n\"K\" \"/etc/shadow\"\n}", "$X=K\nglobal_defs {\n@d1 $X /etc/shadow\n}"} {
			pushed = strings.Replace(pushed, "K", k.Name, 1)
			files := config.Files{"f": pushed + "\n"}
			translated, _, _ := config.ForKeepalived("f", files, config.Options{ConfigID: "d1"}, "")
			for _, text := range []string{translated, Part(cluster.Generation{Main: "f", Files: files}, "d1", "")} {
				rest, foreign := WithoutForeignPaths(text, "global_defs {\n"+k.Name+" /run/own\n}\n")
				if strings.Contains(rest, "shadow") || strings.Contains(text, "shadow") && len(foreign) != 1 {
					t.Errorf("keepalived gets\n%s", rest)
				}
				if rest, foreign = WithoutForeignPaths(text, text); rest != text || foreign != nil {
					t.Errorf("the host's own line is dropped from\n%s", text)
				}
			}
		}
	}
	if slices.Sort(seen); !slices.Equal(seen, ignoredPaths) {
		t.Errorf("the ignored keywords with a path are %v, but ignoredPaths has %v", seen, ignoredPaths)
	}
}
