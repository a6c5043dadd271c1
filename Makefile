# quorate: make demo runs the main job, make test proves it.
SHELL := /bin/bash
export CGO_ENABLED = 0
# For all of them: what is built with other flags is compiled again.
export GOFLAGS += -trimpath
GO        ?= go
VERSION   ?= $(shell scripts/version)
LINT      := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
LDFLAGS   := -s -w -X quorate/internal/base/buildinfo.Version=$(VERSION)
# The packager runs on this machine, whatever GOARCH is. Sources without git history get the current date.
PACKAGING  = SOURCE_DATE_EPOCH=$${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct 2>/dev/null || date +%s)} GOARCH= \
             $(GO) run ./packaging -version '$(VERSION)'
# What the tests talk to: real peers, a real second kernel, real tools. A missing one is
# installed; where that is not allowed the tests that need it are skipped by name.
PEERS     := keepalived frr bird2 ipvsadm nftables tshark tcpdump user-mode-linux kmod mount util-linux iproute2 iputils-ping arping \
             bind9-dnsutils iptables nginx exim4-daemon-light nsd socat redis-server etcd-server postgresql prometheus chromium snmpd snmp snmptrapd \
             patroni python3-etcd prometheus-alertmanager haproxy wrk conntrackd conntrack \
             systemd dbus firewalld ufw apparmor rpm podman runc gcc libc6-dev openssl qemu-system-x86 cpio xz-utils \
             ansible-core python3-apt jq patch curl apt-utils debootstrap dnf createrepo-c needrestart
TIMEOUT   ?= 40m

# "make install" unpacks the tar archive in STAGE below $(DESTDIR)$(PREFIX). The default PREFIX is /usr/local.
STAGE     := build/stage

.PHONY: all build stage install uninstall demo test test-cluster test-release test-kernel test-rest test-all test-fast
.PHONY: lab turn golden bench soak lint release peers clean
all: build stage

build:
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/ ./cmd/...

stage:
	@command -v $(GO) >/dev/null || { echo 'make: $(GO) is not in PATH. Run "make" as a user who has Go, then "make install".' >&2; exit 1; }
	@rm -f '$(STAGE)/version'
	$(PACKAGING) -arch "$$($(GO) env GOARCH)" -only tar -out '$(STAGE)'
	@echo '$(VERSION)' >'$(STAGE)/version'

# After "make", "sudo make install" needs no Go and writes nothing here. It builds only if the archive is missing, is
# older than a source file, or has another version than the one that was asked for.
install:
	@[ -e '$(STAGE)/version' ] && [ -z "$$(find $(filter-out bin build dist,$(wildcard *)) -newer '$(STAGE)/version' -print -quit)" ] \
		$(if $(filter-out file,$(origin VERSION)),&& grep -qxF '$(VERSION)' '$(STAGE)/version') || $(MAKE) stage
	packaging/install '$(STAGE)'/quorate_*.tar.gz

uninstall:
	packaging/install --remove

# The main job: three directors from one file, a client, a power loss, a report.
demo: build
	@scripts/peers user-mode-linux kmod mount iproute2 || true
	bin/clusterctl demo

# The tiers of docs/contributing/testing.md. The first needs only Go. The others need root, and install PEERS.
test:
	$(GO) vet ./...
	scripts/test -timeout $(TIMEOUT) -tier base

test-cluster test-release test-kernel: peers
	scripts/test -timeout $(TIMEOUT) -tier $(@:test-%=%)

test-all: test
	$(MAKE) test-rest

# The tiers after "make test", in one run, so that they share the CPUs. BESIDE is a command for the idle CPU time.
# SHARES are those of scripts/rotation, or "turn" for what CI runs.
SHARES ?= core,1,2,3,4
test-rest: peers
	scripts/test -timeout $(TIMEOUT) -tier cluster,release,kernel -complete -shares $(SHARES) -beside '$(BESIDE)'

# One test or subtest of any package, tier and share: make lab LAB=TestScenarios/link-and-script
lab: peers
	scripts/lab '$(LAB)'

# Begins a submission: CI gets the quarter after that of LANDED, the last commit that has passed CI.
LANDED ?= @{upstream}
turn:
	scripts/turn '$(LANDED)'

# Rewrites the golden files of the packages in GOLDEN. Review the diff.
GOLDEN ?= ./...
golden:
	QUORATE_TEST_TIER=base $(GO) test $$($(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' $(GOLDEN) | \
		awk '/datadriven/ { print $$1 }') -rewrite

# For the edit loop: no labs, guests or servers, and cached results for packages that have not changed.
test-fast:
	RAPID_SEED=$${RAPID_SEED:-1} $(GO) test -short -vet=off ./...

bench: build
	bench/run

# Long tests that CI does not wait for. SOAK is search, release, extra, or a job of scripts/soak-jobs.
SOAK ?= search
soak: peers
	scripts/soak $(SOAK)

lint:
	$(GO) run $(LINT) run ./...

# Everything that a release consists of, into dist/: binaries, deb, rpm, tar, image, bill of materials, SHA256SUMS.
ARCH ?= amd64,arm64
release:
	$(PACKAGING) -arch $(ARCH)

peers:
	@scripts/peers $(PEERS)

clean:
	rm -rf bin build dist
