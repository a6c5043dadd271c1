package deploy

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"quorate/agent/rules"
	"quorate/internal/harness/testenv"
)

// TestRelease makes a release, installs it, and compares it with a build from a copy of the sources.
func TestRelease(t *testing.T) {
	testenv.Slow(t)
	testenv.Need(t, "git")
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	const version, next = "1.0.0+1", "1.0.0+2"
	here := release(t, root, version)
	file := func(suffix string) string { return filepath.Join(here, "quorate_"+version+"_amd64."+suffix) }

	// Six sequences run side by side, whatever -parallel is: the hosts and the guest often wait.
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		t.Run("quick-start", func(t *testing.T) { testQuickStart(t, file("deb")) })
		t.Run("standalone", func(t *testing.T) { testStandalone(t, file("deb")) })
		t.Run("files-anywhere", func(t *testing.T) { testFilesAnywhere(t, file("deb")) })
	})
	later := release(t, root, next, "-only", "deb,rpm")
	upgrade := filepath.Join(later, "quorate_"+next+"_amd64.")
	wg.Go(func() { t.Run("host", func(t *testing.T) { testHost(t, file("deb"), upgrade+"deb") }) })
	wg.Go(func() {
		t.Run("ansible", func(t *testing.T) {
			testAnsible(t, version, next, file("deb"), file("rpm"), upgrade+"deb", upgrade+"rpm")
		})
	})
	wg.Go(func() { t.Run("walk", func(t *testing.T) { testWalk(t, here, later) }) })
	wg.Go(func() { t.Run("second-day", func(t *testing.T) { testSecondDay(t, here, later) }) })
	t.Run("bgp", func(t *testing.T) { testBGP(t, file("deb"), upgrade+"deb") })
	if testenv.Soak() {
		t.Run("keepalived-to-cluster", func(t *testing.T) { testKeepalivedToCluster(t, here) })
		t.Run("leave-in-trouble", func(t *testing.T) { testLeaveInTrouble(t, here) })
		t.Run("dpkg-alone", func(t *testing.T) { testDpkgAlone(t, here) })
		previous := previousRelease(t, root)
		for _, format := range []string{"deb", "rpm"} {
			t.Run("switch-"+format, func(t *testing.T) { testSwitch(t, format, here) })
			t.Run("previous-"+format, func(t *testing.T) { testPreviousPackages(t, format, previous, here) })
		}
		t.Run("pod", func(t *testing.T) { testPod(t, file("oci.tar")) })
	}
	t.Run("rpm", func(t *testing.T) { testRPM(t, file("rpm")) })
	t.Run("image", func(t *testing.T) { testImage(t, file("oci.tar")) })
	t.Run("references", func(t *testing.T) { testReferences(t, file("deb")) })
	t.Run("formats", func(t *testing.T) { testFormats(t, file("deb"), file("rpm"), file("tar.gz")) })
	t.Run("installer", func(t *testing.T) { testInstaller(t, file("tar.gz")) })
	t.Run("sbom", func(t *testing.T) {
		testSBOM(t, file("cdx.json"), filepath.Join(here, "quorate_"+version+"_linux_amd64"))
	})
	clone := filepath.Join(t.TempDir(), "another/place")
	copySources(t, root, clone)
	sh(t, `SOURCE_DATE_EPOCH=$3 make -C "$1" stage VERSION="$2"`, clone, version, epoch)
	t.Run("reproducible", func(t *testing.T) { testReproducible(t, clone, here, version) })
	t.Run("installed", func(t *testing.T) {
		testInstalled(t, root, clone, file("deb"), file("rpm"), file("tar.gz"), upgrade+"rpm")
	})
}

// copySources copies the files that are tracked or will be, as they are in the work tree.
func copySources(t *testing.T, root, other string) {
	t.Helper()
	out, err := exec.Command("sh", "-ec", `cd "$1"; mkdir -p "$2"
git ls-files --cached --others --exclude-standard | while read -r f; do [ ! -e "$f" ] || echo "$f"; done |
	tar -cf - -T - | tar -xf - -C "$2"`, "sh", root, other).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// testReproducible compares the release with what "make stage" has built in clone: the programs, and
// the tar archive, which has every file of the packages. A soak compares a whole second release.
func testReproducible(t *testing.T, clone, here, version string) {
	// Four programs, two debs, two rpms, a tar, an image, the bill of materials, and SHA256SUMS.
	const files = 12
	first, second, want := sums(t, here), sums(t, filepath.Join(clone, "build/stage")), 5
	delete(second, "SHA256SUMS")
	delete(second, "version")
	if os.Getenv("QUORATE_SOAK") != "" {
		second, want = sums(t, release(t, clone, version)), files
	}
	for name, sum := range second {
		if first[name] != sum {
			t.Errorf("%s differs", name)
		}
	}
	if len(first) != files || len(second) != want {
		t.Errorf("the builds consist of %d and %d files, want %d and %d", len(first), len(second), files, want)
	}
	check := exec.Command("sha256sum", "--check", "--quiet", "SHA256SUMS")
	check.Dir = here
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("SHA256SUMS: %v\n%s", err, out)
	}
}

func sums(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		rel, _ := filepath.Rel(dir, path)
		all[rel] = fmt.Sprintf("%x", sha256.Sum256(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// testRPM installs the rpm into an empty directory. Its scripts are run by testInstalled.
func testRPM(t *testing.T, file string) {
	testenv.Need(t, "rpm")
	testenv.NeedRoot(t)
	root := t.TempDir()
	out, err := exec.Command("rpm", "--root", root, "-i", "--noscripts", "--nodeps", file).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	version, err := exec.Command(filepath.Join(root, "usr/sbin/clusterd"), "--version").Output()
	if err != nil || !strings.Contains(string(version), "1.0.0+1") {
		t.Errorf("%s, %v", version, err)
	}
	if out, err := exec.Command("rpm", "--root", root, "-e", "--noscripts",
		"quorate").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	for _, pattern := range []string{"usr/*bin/cluster*", "usr/share/quorate", "usr/share/doc/quorate"} {
		if left, _ := filepath.Glob(filepath.Join(root, pattern)); len(left) > 0 {
			t.Errorf("%v stay after the removal", left)
		}
	}
	scripts, err := exec.Command("rpm", "-qp", "--scripts", file).Output()
	if err != nil || strings.Count(string(scripts), "scriptlet (using /bin/sh)") != 4 {
		t.Errorf("want four scripts, got %s, %v", scripts, err)
	}
}

// testImage does what docs/install.md says of containers, in a network of its own.
func testImage(t *testing.T, file string) {
	testenv.Need(t, "podman", "runc", "unshare")
	testenv.NeedRoot(t)
	out, err := exec.Command("unshare", "--net", "--mount", "bash", "testdata/image.sh", file, t.TempDir()).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestChangelog: whoever writes new rules for the store tells operators which release has them,
// since they decide who may join. Each heading is a version, or what comes next.
func TestChangelog(t *testing.T) {
	text, err := os.ReadFile("../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	entries := strings.Split(string(text), "\n## ")[1:]
	if len(entries) == 0 {
		t.Fatal("no entries")
	}
	if want := fmt.Sprintf("Rules: %d.", rules.Version); !strings.Contains(entries[0], want) {
		t.Errorf("the newest entry does not say %q", want)
	}
	for k, e := range entries {
		heading, rest, _ := strings.Cut(e, "\n")
		if !regexp.MustCompile(`^(\d+\.\d+\.\d+|Next)$`).MatchString(heading) || heading == "Next" && k > 0 {
			t.Errorf("heading %q: want a version such as 1.2.0, or Next for the first one", heading)
		}
		if !strings.Contains(rest, "Before the upgrade") {
			t.Errorf("%s does not say what to do before the upgrade", heading)
		}
	}
}
