# Shortcuts. `go run -v ./cmd/lictor dev` and `go test ./...` need none of this.
FUZZTIME ?= 30s
COUNT ?= 100
PKG ?= ./...

.PHONY: help build dist dev-docker test test-race test-repeat test-release compat bench docs fuzz fmt lint vuln check ci

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## stripped binaries in bin/
	go build -ldflags '-s -w' -o bin/ ./cmd/...

dist: ## what is released, for all platforms, in dist/; needs jq and mmdebstrap
	build/dist

SUDO = $(shell [ "$$(id -u)" = 0 ] || echo sudo --preserve-env=DOCKER_HOST)
dev-docker: ## the images for this machine, and lictor dev with containers of them; needs Docker on Linux, jq and mmdebstrap
	build/dist linux/$$(go env GOARCH)
	for image in dist/*.image.tar; do $(SUDO) docker load --input "$$image" || exit 1; done
	go build -o bin/ ./cmd/lictor
	$(SUDO) bin/lictor dev -docker

test: ## the tests of the tier unit
	go test ./...

test-race: ## the same with the race detector
	go test -race ./...

test-repeat: ## tests again and again in random order, to find those that fail by chance: make test-repeat PKG=./internal/cluster/gossip
	go test -count=$(COUNT) -shuffle=on -timeout 60m $(PKG)

test-release: ## the parts of the release gate that are due; all take up to three hours
	.ci/release

compat: ## clients that others have published against our consul; needs the network for what they consist of
	go run ./test/compat/clienttests
	go run ./test/compat/thirdparty

bench: ## a fleet of tasks under deployments: the figures of docs/evaluate/performance.md
	go run ./test/bench

docs: ## regenerate the generated pages in docs/reference
	go test -tags ci ./cmd/lictor ./deploy/acceptance ./internal/agent/config ./internal/mesh/proxysupport ./internal/model/finding ./test/reference -run '^TestReference' -update

fuzz: ## each fuzz target for FUZZTIME
	.ci/fuzz $(FUZZTIME)

fmt: ## format the Go files
	gofmt -w $$(git ls-files '*.go')

lint: ## the linters; needs micromamba
	.ci/run lint

vuln: ## govulncheck; needs the vulnerability database over the network
	.ci/run release:vuln

check: ## lint and the unit tests, before every commit
	.ci/run lint unit

ci: ## everything that a change has to pass; needs root on Debian
	.ci/run
