package examine

import (
	"context"
	"os"
	"strings"

	"quorate/config"
	"quorate/node/doctor"
)

// SourceNAT lists the virtual servers whose connections this host's firewall rewrites. It reads the
// firewall only if IPVS uses connection tracking.
func SourceNAT(ctx context.Context, cfg *config.Config) ([]doctor.SourceNAT, error) {
	value, _ := os.ReadFile("/proc/sys/" + doctor.ConntrackSysctl) // missing without IPVS
	if cfg == nil || strings.TrimSpace(string(value)) != "1" {
		return nil, nil
	}
	f := doctor.Facts{Sysctls: map[string]string{doctor.ConntrackSysctl: "1"}}
	interfaces(&f)
	defaultRoutes(&f)
	firewalls(ctx, &f)
	return doctor.FindSourceNAT(cfg, f)
}
