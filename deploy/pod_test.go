package deploy

import (
	"path/filepath"
	"testing"

	"quorate/internal/harness/testenv"
)

// testPod builds the image of container/Containerfile, and fails over between two of its containers.
// The base image comes from Debian's archive, so that no registry is needed.
func testPod(t *testing.T, image string) {
	testenv.Need(t, "podman", "runc", "unshare", "debootstrap")
	testenv.NeedRoot(t)
	base := filepath.Join(t.TempDir(), "base")
	sh(t, `unshare --mount debootstrap --variant=minbase bookworm "$1"`, base)
	t.Log(sh(t, `unshare --mount bash testdata/pod.sh "$1" "$2" "$3"`, image, base, t.TempDir()))
}
