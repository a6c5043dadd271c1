package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// TestExposure keeps clusterd's unit below what "systemd-analyze security" calls 3.9; keepalived's
// has 9.6.
func TestExposure(t *testing.T) {
	testenv.Need(t, "systemd-analyze")
	out, err := exec.Command("systemd-analyze", "security", "--offline=true", "--no-pager", "--threshold=38",
		"./clusterd.service").CombinedOutput()
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	if t.Log(lines[len(lines)-1]); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// Profiles can be read by the parser that hosts have.
func TestProfiles(t *testing.T) {
	testenv.Need(t, "apparmor_parser")
	parser, _ := testenv.Find("apparmor_parser")
	files, err := filepath.Glob("apparmor/*")
	if err != nil || len(files) == 0 {
		t.Fatal("no profiles", err)
	}
	for _, f := range files {
		cmd := exec.Command(parser, "-QKT", f)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", f, err, out)
		}
	}
}

// TestOldestSystemd keeps the units to what systemd 239 understands, which is the version that
// package/preinstall requires. systemd ignores an unknown directive with a warning, but an unknown
// value can keep a service from starting. To extend a list, first look the entry up in the man
// pages of version 239.
func TestOldestSystemd(t *testing.T) {
	anyValue := strings.Fields(`After AppArmorProfile ConditionFileNotEmpty Description
		Documentation Environment EnvironmentFile
		IOSchedulingClass LimitMEMLOCK LimitNICE LimitRTPRIO Nice OnCalendar Persistent RandomizedDelaySec
		ReadWritePaths RestartSec RuntimeDirectory RuntimeDirectoryMode TimeoutStopSec UMask WantedBy Wants`)
	onlyYes := strings.Fields(`LockPersonality MemoryDenyWriteExecute NoNewPrivileges
		PrivateDevices PrivateMounts ProtectControlGroups ProtectKernelModules
		ProtectKernelTunables StopWhenUnneeded`)
	// These are newer, but clusterd does not depend on them.
	// ProtectHostname and RestrictSUIDSGID need systemd 242, ProtectKernelLogs 244, ProtectClock 245.
	ignored := strings.Fields("ProtectClock ProtectHostname ProtectKernelLogs RestrictSUIDSGID")
	values := map[string]string{
		"CapabilityBoundingSet": `(CAP_(NET_(ADMIN|RAW|BIND_SERVICE)|SET(UID|GID|PCAP)|CHOWN|FOWNER|` +
			`DAC_OVERRIDE|KILL|SYS_ADMIN) ?)+`,
		"ExecReload": `/.*`, "ExecStart": `/.*`,
		"KillMode": `mixed|process`, "NotifyAccess": `main`,
		"Restart":                 `always|on-failure`,
		"RestrictAddressFamilies": `(AF_(UNIX|INET6?|NETLINK|PACKET) ?)+`, "RestrictNamespaces": `yes|net`,
		"RuntimeDirectoryPreserve": `restart`, "SystemCallArchitectures": `native`,
		"SystemCallErrorNumber": `EPERM`, "SystemCallFilter": `@system-service`, "Type": `notify|oneshot`,
	}
	for _, name := range anyValue {
		values[name] = `.*`
	}
	for _, name := range slices.Concat(onlyYes, ignored) {
		values[name] = `yes`
	}
	for _, pattern := range []string{"*.service", "package/*.service", "*.timer", "*.conf"} {
		units, err := filepath.Glob(pattern)
		if err != nil || len(units) == 0 {
			t.Fatalf("no %s: %v", pattern, err)
		}
		for _, unit := range units {
			text, err := os.ReadFile(unit)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range regexp.MustCompile(`(?m)^(\w+)=(.*)$`).FindAllStringSubmatch(string(text), -1) {
				want, known := values[m[1]]
				if !known || !regexp.MustCompile(`^(`+want+`)$`).MatchString(m[2]) {
					t.Errorf("%s: %s is not known to work with systemd 239", unit, m[0])
				}
			}
		}
	}
}
