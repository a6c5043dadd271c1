package importer_test

import (
	"os"
	"path/filepath"
	"testing"

	"quorate/config"
)

func TestImportCopiesGoodFiles(t *testing.T) {
	files := config.Files{"odd": "! header\n\nvrrp_instance  A # name\n{\n\tinterface\teth0 ! uplink\n\tvirtual_router_id 5\n\n\n" +
		"  virtual_ipaddress { 192.0.2.5 } # VIP\n  # last\n} # end of A\n\n# footer\n"}
	for name, text := range files {
		got, _ := config.Merge("all", []string{"d1", "d2"}, map[string]string{"d1": name, "d2": name},
			func(string) config.Source { return files })
		if got != text {
			t.Errorf("got\n%s\nwant\n%s", got, text)
		}
	}
}

func TestImportKeepsCommentsOfExamples(t *testing.T) {
	paths, err := filepath.Glob("../../../examples/*.conf")
	if err != nil || len(paths) == 0 {
		t.Fatal("no examples", err)
	}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := config.Merge("all", []string{"d1", "d2", "d3"}, map[string]string{"d1": "k", "d2": "k", "d3": "k"},
			func(string) config.Source { return config.Files{"k": string(data)} })
		if lost := lostComment(string(data), got); lost != "" {
			t.Errorf("%s: the comment %q is lost:\n%s", path, lost, got)
		}
	}
}
