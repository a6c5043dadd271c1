package rehearsal

import (
	"os"
	"testing"

	"quorate/config"
	"quorate/sim"
)

// The preview of a push starts from the real primary, which no failover can select.
func TestStepFromCurrentPrimary(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../examples/patroni.conf")
	if err != nil {
		t.Fatal(err)
	}
	files := []File{{Path: sim.ConfName, Source: config.Files{sim.ConfName: string(text)}}}
	moves, strayed, err := step(files, files, []string{"d1", "d2"}, map[string]string{"PRIMARY": "d2", "REPLICA": "d1"}, nil)
	if err != nil || len(strayed) > 0 || len(moves) != 2 || moves[0].String() != "192.168.2.240 stays on d2" {
		t.Errorf("%v, %v, %v", moves, strayed, err)
	}
}
