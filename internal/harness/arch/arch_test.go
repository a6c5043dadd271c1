package arch

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "quorate"

// layer lists, for every package, the packages of this module it may import. A package below X/internal that has no
// row of its own is part of X: it has the rules of X, and the parts of X may import each other. The top-level internal
// folder has the rules of layers_test.go. Any other package without a row fails the test.
var layer = map[string][]string{
	"vrrp":                       {"internal/base/inetsum"},
	"vrrp/capture":               {"internal/base/inetsum", "vrrp"},
	"config":                     {"internal/base/textfile"},
	"config/diff":                {"config"},
	"checker":                    {},
	"bfd":                        {},
	"checker/probe":              {"checker", "checker/probe/internal/lenienttls", "config"},
	"ipvs":                       {},
	"ipvs/connsync":              {},
	"ipvs/ipvstest":              {"ipvs"},
	"ipvs/kernel":                {"ipvs", "ipvs/connsync"},
	"cluster":                    {},
	"cluster/rollout":            {"cluster"},
	"cluster/flows":              {"cluster", "ipvs/connsync"},
	"cluster/holder":             {"cluster"},
	"cluster/replica":            {"cluster"},
	"cluster/raftstore":          {"node/host/clock", "cluster", "cluster/replica", "cluster/view"},
	"cluster/etcdstore":          {"cluster", "cluster/view"},
	"cluster/etcdstore/etcdtest": {"internal/harness/testenv"},
	"cluster/view":               {"cluster"},
	"cluster/clustertest":        {"internal/harness/testenv", "cluster", "cluster/view"},
	"cluster/stream":             {"cluster"},
	"bench":                      {"sim", "sim/swarm"},
	"node/netstate":              {"config"},
	"node/announce":              {"config"},
	"node": {"internal/rules/isolation",
		"internal/rules/advertauth", "internal/rules/fitness", "node/announce", "node/netstate", "cluster", "cluster/holder", "config", "vrrp", "checker", "ipvs",
		"ipvs/connsync", "config/diff"},
	"node/directors":       {"internal/rules/fitness", "internal/rules/forecast", "internal/rules/problem", "node/announce", "config", "node", "vrrp"},
	"node/doctor":          {"internal/base/conntab", "node/announce", "node/doctor/firewall", "node", "bfd", "config", "config/diff", "vrrp"},
	"node/doctor/firewall": {},
	"node/host/evidence": {"internal/program/control", "config", "ipvs", "ipvs/kernel", "node/host/examine",
		"node/host/generations", "node/host/statedir"},
	"node/host/examine": {"node/host/internal/keptaddr", "internal/program/dropin", "node/host/stopscan", "node/host/internal/echo",
		"node/host/internal/neighbour", "node/host/internal/nft", "config", "ipvs", "ipvs/kernel", "node",
		"node/doctor", "node/doctor/firewall", "node/host/frame", "node/host/generations", "node/host/judge",
		"node/host/proc", "node/host/rtnetlink", "node/host/statedir", "vrrp"},
	"node/host": {"internal/rules/finishing",
		"internal/rules/isolation",
		"internal/rules/stranded", "internal/rules/clients", "internal/rules/fitness", "internal/rules/pathcheck", "internal/rules/certexpiry", "internal/program/dropin", "node/announce", "internal/program/scriptpolicy", "internal/program/control", "checker", "checker/probe", "cluster", "cluster/flows", "cluster/holder",
		"config", "ipvs", "ipvs/connsync", "ipvs/kernel", "node", "node/doctor", "node/doctor/firewall",
		"node/host/agentx", "node/host/beside", "node/host/bfd", "node/host/clock",
		"node/host/conffile", "node/host/evidence", "node/host/examine", "node/host/frame",
		"node/host/generations", "node/host/judge", "node/host/keepalived", "node/host/lookout",
		"node/host/netns", "node/host/notify", "node/host/numbers", "node/host/proc",
		"node/host/rtnetlink", "node/host/statedir", "node/host/stopscan", "node/host/supervisor", "node/netstate", "vrrp"},
	"node/host/clock":       {},
	"node/host/conffile":    {"internal/program/dropin", "checker/probe", "config", "node/host/supervisor"},
	"node/host/frame":       {"node/host/internal/neigh", "node/host/clock", "node/host/rtnetlink", "node", "config", "vrrp"},
	"node/host/generations": {"internal/program/scriptpolicy", "cluster", "config", "node", "node/host/statedir"},
	"node/host/internal/workertest": {"cluster", "config", "internal/program/scriptpolicy", "ipvs", "ipvs/ipvstest", "node",
		"node/host/generations", "node/host/hosttest", "node/host/supervisor"},
	"node/host/hosttest": {"internal/harness/poll", "internal/harness/testenv"},
	"node/host/stopscan": {"config"},
	"node/host/judge": {"internal/program/dropin", "node/host/statedir", "node/host/generations", "node/host/stopscan", "internal/program/scriptpolicy", "node/host/internal/nft", "node/host/internal/spawn", "checker/probe", "config", "node", "node/host/agentx", "node/host/conffile",
		"node/host/netns", "node/host/rtnetlink", "node/host/supervisor"},
	"node/host/agentx": {},
	"node/host/beside": {"config", "node/host/conffile", "node", "node/host/clock", "node/host/frame", "node/host/proc",
		"internal/program/dropin", "ipvs", "node/host/rtnetlink", "vrrp"},
	"node/host/bfd": {"node/host/supervisor", "bfd", "config", "node", "node/host/clock", "node/host/numbers", "vrrp"},
	"node/host/keepalived": {"internal/program/dropin", "node/host/agentx", "node/host/clock", "ipvs", "node/host/rtnetlink", "node",
		"config", "vrrp"},
	"node/host/lookout":    {"node/host/internal/neigh", "node", "node/host/clock", "node/host/frame", "node/host/rtnetlink"},
	"node/host/netns":      {"config", "ipvs", "ipvs/kernel", "node/host/rtnetlink"},
	"node/host/notify":     {"checker", "internal/program/scriptpolicy", "node/host/internal/spawn", "checker/probe", "config", "node", "node/host/supervisor"},
	"node/host/numbers":    {"internal/program/scriptpolicy", "config", "node", "node/host/supervisor"},
	"node/host/proc":       {"internal/program/dropin", "node", "config", "vrrp"},
	"node/host/realserver": {"node/host/supervisor"},
	"node/host/rtnetlink":  {"node/host/internal/keptaddr", "node/host/internal/neigh", "node/host/internal/nft", "node/host/clock", "node", "node/netstate", "config"},
	"node/host/statedir":   {"internal/program/scriptpolicy", "cluster"},
	"node/host/supervisor": {"internal/rules/stranded",
		"internal/rules/fitness", "internal/program/dropin", "node/announce", "internal/program/control", "node/host/clock", "node/host/internal/asynclog",
		"node", "cluster", "cluster/flows", "cluster/holder", "ipvs"},
	"cmd/clusterbgp":    {"node/host/supervisor", "node/host/speaker"},
	"node/host/speaker": {"node/host/supervisor", "node/announce"},
	"sim/wire":          {"internal/base/inetsum"},
	"sim/scenario":      {"internal/base/textfile", "sim/wire", "node", "vrrp"},
	"sim": {"internal/rules/isolation",
		"internal/rules/stranded", "internal/rules/clients", "internal/rules/fitness", "internal/rules/heal", "internal/rules/pathcheck",
		"node/announce", "checker", "cluster", "cluster/flows", "cluster/holder", "cluster/replica",
		"cluster/rollout", "config", "ipvs", "ipvs/connsync", "ipvs/ipvstest", "node", "node/directors",
		"node/netstate", "sim/scenario", "sim/wire", "vrrp"},
	"sim/report":    {"sim"},
	"sim/rehearsal": {"sim", "sim/scenario", "config", "node", "vrrp"},
	"sim/swarm":     {"sim/wire", "cluster/holder"},
	"sim/real": {"internal/rules/problem", "api", "internal/harness/lab", "internal/harness/poll",
		"sim", "sim/netns", "sim/scenario", "sim/uml", "sim/wire", "config", "vrrp", "ipvs",
		"ipvs/kernel"},
	"sim/corpus":  {},
	"sim/planted": {"sim", "sim/swarm"},
	"sim/netns":   {},
	"sim/machine": {"sim/netns"},
	"sim/uml":     {},
	"sim/demo": {"internal/harness/lab", "internal/harness/poll",
		"node/announce", "internal/harness/routerlab", "sim/machine", "sim/netns", "sim/uml", "examples", "api", "ipvs",
		"ipvs/kernel", "api/health", "internal/rules/stranded"},
	"api/apitest": {"internal/rules/problem", "internal/rules/stranded",
		"vrrp", "node/announce", "api", "cluster", "node", "api/health"},
	"api/live": {"internal/rules/finishing",
		"internal/rules/problem", "api", "api/overview", "config", "node", "api/why", "api/health"},
	"api/overview": {"internal/rules/problem", "node/announce", "api", "node", "api/why", "api/health"},
	"api/why":      {"cluster/holder", "internal/rules/fitness", "internal/rules/problem", "internal/rules/released", "vrrp", "api/health", "api", "node"},
	"api/health": {"internal/rules/finishing", "internal/rules/stranded",
		"internal/rules/serving", "vrrp", "internal/rules/fitness", "internal/rules/forecast", "internal/rules/problem", "node/doctor", "node/directors", "node/announce", "api", "cluster", "node"},
	"web": {"api", "api/live", "api/overview", "config", "node", "api/why",
		"api/health"},
	"api": {"internal/rules/finishing", "internal/rules/stranded",
		"internal/rules/fitness", "internal/rules/problem", "node/announce", "internal/program/control", "cluster", "cluster/flows", "config", "ipvs", "node", "node/directors", "node/doctor"},
	"api/remote": {"api", "cluster", "internal/program/memberkey"},
	"agent": {"internal/program/memberkey", "internal/rules/finishing",
		"internal/rules/isolation",
		"internal/rules/serving", "internal/rules/heal", "node/host/clock", "internal/program/dropin", "internal/program/hostconf", "internal/rules/fitness", "internal/rules/forecast", "internal/rules/certexpiry", "internal/rules/problem", "node/announce", "internal/program/control", "config/diff",
		"agent/backup", "agent/browser", "agent/enroll", "agent/events", "agent/fleet",
		"agent/flows", "agent/identity", "agent/inbound", "agent/journal", "agent/leases",
		"agent/internal/legacy",
		"agent/messenger", "agent/metrics", "agent/push", "agent/rules", "agent/storage",
		"agent/webhook", "api", "api/health", "checker/probe", "cluster", "cluster/etcdstore",
		"cluster/holder", "cluster/raftstore", "cluster/rollout", "cluster/stream", "config",
		"ipvs", "node", "node/directors", "node/doctor", "node/host",
		"node/host/evidence", "node/host/examine", "node/host/generations", "node/host/judge", "node/host/stopscan",
		"node/host/netns", "node/host/statedir", "node/host/supervisor", "vrrp", "web"},
	"agent/backup":  {"agent/identity", "agent/rules", "api", "cluster", "cluster/flows", "cluster/holder", "node"},
	"agent/browser": {"agent/identity", "api", "cluster"},
	"agent/enroll": {"internal/program/memberkey", "agent/internal/keywords", "agent/backup", "agent/identity", "agent/rules", "agent/storage", "api", "cluster",
		"config", "node/host/judge", "node/host/netns", "node/host/statedir"},
	"agent/events": {"internal/rules/problem", "api/health", "agent/fleet", "agent/journal", "api", "cluster", "node"},
	"agent/flows": {"agent/identity", "api", "cluster", "cluster/etcdstore", "cluster/flows",
		"cluster/raftstore",
		"node/host/clock", "node/host/supervisor"},
	"agent/alert":        {"internal/rules/problem", "api", "config", "node", "api/why", "api/health"},
	"agent/internal/mss": {},
	"agent/webhook":      {"internal/program/scriptpolicy", "agent/internal/mss", "agent/alert", "config", "node/host/judge", "node/host/notify"},
	"agent/messenger": {"agent/alert", "agent/events", "agent/fleet", "agent/identity", "agent/webhook",
		"api", "cluster", "cluster/stream", "config", "node", "node/host/clock", "node/host/notify",
		"api/health"},
	"agent/fleet": {"internal/program/memberkey", "internal/rules/serving", "node",
		"agent/internal/mss", "internal/rules/problem", "api/why", "agent/identity", "api", "cluster", "cluster/stream", "api/health"},
	"agent/identity": {"internal/rules/problem", "api", "api/remote", "cluster", "cluster/raftstore", "internal/program/memberkey",
		"node/host/statedir"},
	"agent/internal/legacy": {"internal/program/memberkey", "agent/identity", "cluster", "cluster/raftstore",
		"node/host/statedir"},
	"agent/inbound": {"vrrp", "agent/identity", "cluster", "node"},
	"agent/leases":  {"agent/rules", "cluster", "cluster/holder", "node/host/clock"},
	"agent/metrics": {"internal/rules/stranded",
		"api/health", "node/directors", "api", "cluster", "ipvs", "node", "vrrp"},
	"agent/journal": {"agent/identity", "node", "node/host/clock"},
	"agent/push": {"internal/rules/sharedfault",
		"agent/internal/keywords", "internal/rules/problem", "node/announce", "agent/fleet", "agent/identity", "agent/rules", "api", "api/health", "cluster",
		"cluster/rollout", "config", "node", "node/directors", "node/host/judge"},
	"agent/rules": {"agent/identity", "api", "cluster", "cluster/etcdstore", "cluster/flows",
		"cluster/holder",
		"node"},
	"agent/storage": {"agent/rules", "cluster", "cluster/etcdstore", "cluster/raftstore"},
	"cmd/clusterd":  {"internal/program/daemon"},
	"cmd/clusterctl/lint": {"internal/rules/sharedfault", "config", "internal/program/console", "node",
		"node/host/conffile", "node/host/judge"},
	"cmd/clusterctl/top":     {"api", "api/live", "api/overview", "internal/program/console", "api/why", "api/health"},
	"cmd/clusterctl/support": {"node/host/evidence", "api", "node/doctor", "internal/program/console"},
	"cmd/clusterctl": {"api/remote", "internal/program/memberkey", "internal/rules/finishing", "internal/rules/stranded",
		"internal/rules/sharedfault", "internal/rules/forecast",
		"internal/rules/advertauth", "node/host/frame", "vrrp", "internal/rules/serving", "internal/rules/fitness", "internal/program/hostconf", "internal/program/scriptpolicy", "node/host/beside", "node/host/proc",
		"node/host/rtnetlink",
		"internal/program/dropin", "internal/rules/problem", "node/announce", "internal/program/control", "node/host/judge", "node/host/supervisor",
		"agent", "agent/backup", "agent/enroll", "agent/identity", "agent/rules",
		"agent/storage", "api", "api/health", "api/live", "api/why", "checker", "checker/probe",
		"cluster", "cmd/clusterctl/lint", "cmd/clusterctl/support", "cmd/clusterctl/top", "config",
		"config/diff", "deploy/grafana", "deploy/prometheus", "internal/program/console",
		"internal/program/daemon", "ipvs", "node", "node/directors",
		"node/doctor", "node/host", "node/host/conffile", "node/host/evidence", "node/host/examine",
		"node/host/generations", "node/host/notify", "node/host/realserver", "node/host/statedir", "node/host/stopscan", "web"},
	"examples":              {},
	"deploy/grafana":        {},
	"deploy/prometheus":     {"api/remote", "agent/identity"},
	"netns-tests/scenarios": {},
	"netns-tests":           {},
	"cmd/clusterlab": {"node/host/conffile", "api", "config", "examples", "netns-tests/scenarios", "sim", "sim/corpus", "sim/demo",
		"sim/netns", "sim/real", "sim/rehearsal", "sim/report", "sim/scenario",
		"sim/swarm", "sim/uml", "vrrp/capture",
		"internal/program/console"},
	"packaging": {},
	"deploy":    {},

	"checker/probe/internal/lenienttls": {}, // does not authenticate servers: for health checks only
}

// pure packages decide and never act, so that the daemon and the simulator run the same code
// and equal inputs give equal outputs.
var pure = []string{"config/diff", "api/why", "agent/alert", "agent/rules", "vrrp", "vrrp/capture", "bfd", "config", "checker", "ipvs",
	"ipvs/connsync",
	"ipvs/ipvstest",
	"cluster", "cluster/flows", "cluster/holder",
	"cluster/replica",
	"cluster/rollout", "node", "node/doctor", "node/doctor/firewall", "node/directors", "node/netstate", "node/announce", "sim", "sim/rehearsal",
	"sim/scenario", "sim/swarm", "sim/wire"}

// forbidden are imports a pure package must not have, with the reason.
var forbidden = map[string]string{
	"os":                             "a machine gets its inputs handed in, files through an opener",
	"os/exec":                        "processes are started by node/host",
	"net":                            "sockets belong to node/host; addresses are net/netip",
	"net/http":                       "sockets belong to agent, and to the client in api",
	"syscall":                        "the host belongs to node/host",
	"math/rand":                      "randomness is a seeded stream handed in",
	"math/rand/v2":                   "randomness is a seeded stream handed in",
	"crypto/rand":                    "randomness is a seeded stream handed in",
	"sync":                           "a machine has one caller; locks hide a second",
	"sync/atomic":                    "a machine has one caller",
	"log":                            "machines report through actions",
	"log/slog":                       "machines report through actions",
	"golang.org/x/sys/unix":          "the host belongs to node/host",
	"github.com/vishvananda/netlink": "the host belongs to node/host",
}

// excepted are imports of pure packages that bring in names only, with the reason.
var excepted = map[string]string{
	"config sync":           "OnceValue, for a table that never changes",
	"ipvs/ipvstest syscall": "the kernel's error numbers",
}

// netTypes is what a pure package may name of package net.
var netTypes = []string{"IP", "IPNet", "IPMask", "HardwareAddr", "ParseMAC"}

// forbiddenTime are functions of package time that read the clock.
var forbiddenTime = []string{"Now", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep", "Since",
	"Until"}

// owner returns the package whose rules apply to pkg.
func owner(pkg string) string {
	if _, listed := layer[pkg]; listed {
		return pkg
	}
	parent, _, _ := strings.Cut(pkg, "/internal/")
	return parent
}

// purePackages returns the pure packages and their internal sub-packages.
func purePackages(t *testing.T) (all []string) {
	for pkg := range sources(t) {
		if isPure(pkg) {
			all = append(all, pkg)
		}
	}
	slices.Sort(all)
	return all
}

func TestImportRules(t *testing.T) {
	for pkg, files := range sources(t) {
		if _, known := layer[owner(pkg)]; !known && internalLayer(pkg) == "" {
			t.Errorf("%s: has no place in the layer table of this test or in a layer of internal; give it one (imports go down only: cmd -> api, sim -> node -> cluster, config, vrrp, checker, ipvs)", pkg)
			continue
		}
		for _, f := range files {
			for _, imp := range f.ast.Imports {
				path, _ := strconv.Unquote(imp.Path.Value)
				at := f.set.Position(imp.Pos())
				if path == "C" {
					t.Errorf("%s: no cgo: the binaries are static", at)
				}
				if own, ok := strings.CutPrefix(path, module+"/"); ok && !mayImport(pkg, own) {
					t.Errorf("%s: %s must not import %s: imports go down only, and the pure packages know nothing of each other", at, pkg, own)
				}
				if why, ok := forbidden[path]; ok && isPure(pkg) &&
					excepted[owner(pkg)+" "+path] == "" {
					t.Errorf("%s: %s is pure and must not import %q: %s", at, pkg, path, why)
				}
			}
		}
	}
}

func TestPurePackages(t *testing.T) {
	for pkg, files := range sources(t) {
		if !isPure(pkg) {
			continue
		}
		for _, f := range files {
			ast.Inspect(f.ast, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.GoStmt:
					t.Errorf("%s: a goroutine in pure package %s: order would depend on the scheduler",
						f.set.Position(n.Pos()), pkg)
				case *ast.SelectorExpr:
					if x, ok := n.X.(*ast.Ident); ok && x.Name == "net" && x.Obj == nil &&
						!slices.Contains(netTypes,
							n.Sel.Name) {
						t.Errorf("%s: net.%s in pure package %s: sockets belong to node/host",
							f.set.Position(n.Pos()),
							n.Sel.Name, pkg)
					}
					if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && x.Obj == nil &&
						slices.Contains(forbiddenTime, n.Sel.Name) {
						t.Errorf("%s: time.%s in pure package %s: now is an argument, Deadline() an answer",
							f.set.Position(n.Pos()), n.Sel.Name, pkg)
					}
				}
				return true
			})
		}
	}
}

// TestEveryPackageTeaches: a reader starts at doc.go.
func TestEveryPackageTeaches(t *testing.T) {
	for pkg := range sources(t) {
		if _, err := os.Stat(filepath.Join(root(t), pkg, "doc.go")); err != nil {
			t.Errorf("%s has no doc.go", pkg)
		}
	}
}

// TestNamedTestsExist: a document that names a test as its proof names one that is there.
func TestNamedTestsExist(t *testing.T) {
	exists := map[string]bool{}
	named := map[string]string{}
	for _, f := range tracked(t) {
		test, doc := strings.HasSuffix(f, "_test.go"), strings.HasSuffix(f, ".md")
		if !test && !doc {
			continue
		}
		b, err := os.ReadFile(filepath.Join(root(t), f))
		if err != nil {
			t.Fatal(err)
		}
		if test {
			for _, m := range regexp.MustCompile(`(?m)^func (Test\w+)\(`).FindAllSubmatch(b, -1) {
				exists[string(m[1])] = true
			}
			continue
		}
		for _, m := range regexp.MustCompile(`\bTest[A-Z]\w+`).FindAll(b, -1) {
			named[string(m)] = f
		}
	}
	for name, f := range named {
		if !exists[name] {
			t.Errorf("%s names %s, which does not exist: name the test that proves it now, or leave the line out", f, name)
		}
	}
}

type source struct {
	set *token.FileSet
	ast *ast.File
}

func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// sources returns the non-test files of every package, by directory.
func sources(t *testing.T) map[string][]source {
	t.Helper()
	out := map[string][]source{}
	set := token.NewFileSet()
	for _, f := range tracked(t) {
		if !strings.HasSuffix(f, ".go") || strings.HasSuffix(f, "_test.go") ||
			strings.Contains(f, "testdata/") {
			continue
		}
		parsed, err := parser.ParseFile(set, filepath.Join(root(t), f), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		pkg := filepath.ToSlash(filepath.Dir(f))
		out[pkg] = append(out[pkg], source{set, parsed})
	}
	if len(out) == 0 {
		t.Fatal(fmt.Errorf("no Go files found below %s", root(t)))
	}
	return out
}

// tracked lists every file of the tree but what builds leave behind.
func tracked(t *testing.T) []string {
	t.Helper()
	var out []string
	err := filepath.WalkDir(root(t), func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root(t), path)
		if rel == ".git" {
			// a file in a linked work tree
			if d.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if d.IsDir() && (rel == "bin" || rel == "build") {
			return fs.SkipDir
		}
		if d.Type().IsRegular() {
			out = append(out, filepath.ToSlash(rel))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}
