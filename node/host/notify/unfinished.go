package notify

import (
	"encoding/json"
	"os"
	"path/filepath"

	"quorate/node/host/supervisor"
)

// unfinished is what a vrrp worker leaves of its notify scripts: whose have not ended.
type unfinished struct {
	Boot     string   `json:"boot"`
	Subjects []string `json:"subjects"`
	// Running are the scripts that were running, by subject. Those that ignore SIGTERM outlive the worker.
	Running map[string][]process `json:"running,omitempty"`
}

// UnfinishedPath is where a vrrp worker notes it.
func UnfinishedPath(dir string) string { return filepath.Join(dir, "vrrp-untold.json") }

// RecoverUnfinished reads that. What cannot be read is nothing: they have all ended, then.
func RecoverUnfinished(dir string) []string { return readUnfinished(UnfinishedPath(dir)).Subjects }

func readUnfinished(path string) (u unfinished) {
	b, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(b, &u) != nil || u.Boot != supervisor.BootID() {
		return unfinished{}
	}
	return u
}
