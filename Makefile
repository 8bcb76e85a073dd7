# Two commands on a fresh machine: `make demo` and `make test`. Both install what is missing, build
# once (the same profile, features and flags, so the second finds the first one's work) and run.

SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
.PHONY: help bootstrap build demo test golden references test-s3 test-http test-long test-model test-neon test-split check fix deny simulate simulate-mutants simulate-determinism demo-data image compose-test

CARGO ?= cargo
TARGET_DIR := $(or $(CARGO_TARGET_DIR),target)
# Flags come from .cargo/config.toml. Others in the environment would rebuild all of it, RocksDB too.
unexport RUSTFLAGS CARGO_ENCODED_RUSTFLAGS

# An example is always built: with it cargo chooses the features that it also chooses
# for tests. A plain build leaves out those of dev-dependencies, and each switch would recompile.
SELECT := --workspace --locked
TESTS := --tests --examples

# What is shipped or measured: the release profile, with RocksDB compiled from source.
RELEASE := $(TARGET_DIR)/release
BUILD_RELEASE := scripts/with-source-rocksdb.sh $(CARGO) build $(SELECT) --release
TAG ?= latest

MAIN := demo build release tuning test test-all check fix simulate bench references docs dist help-all
LIST := sed -E 's/:.*\#\# /\t/' | expand -t 24

.PHONY: help-all
help:
	@for name in $(MAIN); do grep -hE "^$$name:.*## " $(MAKEFILE_LIST); done | $(LIST)

help-all: ## every target: single suites, long runs and packaging
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sort | $(LIST)

bootstrap: ## install what the build needs and this machine lacks (Debian, Ubuntu)
	@scripts/bootstrap.sh

build: bootstrap ## the binary, as demo and test use it
	@$(CARGO) build $(SELECT) --bin engram --example folded_edges

.PHONY: release
release: bootstrap ## the optimised binary, target/release/engram, which needs no library of this checkout
	@$(BUILD_RELEASE) --bin engram

.PHONY: tuning docs
tuning: bootstrap ## an optimised binary that is rebuilt incrementally, for benchmarks and `perf`: target/tuning/engram
	@scripts/with-source-rocksdb.sh $(CARGO) build $(SELECT) --profile tuning --bin engram

docs: ## the manual as a searchable site
	@scripts/build-docs.sh

.PHONY: build-tests
build-tests: bootstrap
	@$(CARGO) test $(SELECT) $(TESTS) --no-run

.PHONY: build-all
build-all: bootstrap
	@$(CARGO) build $(SELECT) --bin engram --bin engram-jepsen --bin split --example folded_edges

demo: build ## a cluster of three processes on this machine, real data, a guided tour (ARGS=--keep)
	@$(TARGET_DIR)/debug/engram demo $(ARGS)

# Runs those of the ignored tests in the targets $(1) for which this machine has what they need.
conditional_tests = names=$$(scripts/conditional-tests.sh); \
  [ -z "$$names" ] || $(CARGO) test $(SELECT) $(1) --quiet -- --ignored --test-threads=1 $$names

test: bootstrap ## unit, property, model and cluster tests
	@$(CARGO) test $(SELECT) --doc --quiet
	@if $(CARGO) nextest --version >/dev/null 2>&1; then \
	  NEXTEST_TEST_THREADS=$${NEXTEST_TEST_THREADS:-$$((3 * $(JOBS)))} $(CARGO) nextest run $(SELECT) $(TESTS) --no-tests=warn $(ARGS); \
	else \
	  echo "cargo-nextest is not installed: running the same tests with cargo test"; \
	  $(CARGO) test $(SELECT) $(TESTS) $(ARGS); \
	fi
	@$(if $(ARGS),:,$(call conditional_tests,$(TESTS)))
	@$(if $(ARGS),:,$(MAKE) --no-print-directory test-python ARGS="-p xdist.plugin -n $(JOBS) --maxprocesses 4 --dist loadfile")
	@$(if $(ARGS),:,$(MAKE) --no-print-directory test-clients ARGS=--short)

# What `NEXTEST_PROFILE=foreground make test` leaves out. Without nextest, that runs every test.
.PHONY: test-background
test-background:
	@! $(CARGO) nextest --version >/dev/null 2>&1 || $(CARGO) nextest run $(SELECT) $(TESTS) --profile background

.PHONY: test-cluster
test-cluster: bootstrap ## of those, only the tests of the whole product, most with real processes
	@$(CARGO) test $(SELECT) --test it -- --test-threads=1 $(ARGS)

.PHONY: test-all test-planted test-install
ALL := test-clients test-planted test-long test-model test-models test-neon test-s3 test-http test-helm test-monitoring \
  test-answers-planted test-promises test-promises-planted test-large-sync jepsen jepsen-planted test-install test-wheels test-aarch64 \
  test-wine test-wasm check-targets check-workflows
# These run the binary that was installed, which saves a second release build.
ON_INSTALLED := test-split compose-test
INSTALLED := TAG=test-all BINARY=$(TARGET_DIR)/install/engram
test-all: bootstrap ## the suites that CI does not run, except `fuzz`, `simulate-mutants`, `jepsen-long`, `soak` and `test-query`
	@scripts/run-checks.sh $(foreach name,$(ALL),"$(MAKE) --no-print-directory $(name)") \
	  $(foreach name,test-tck test-clients,"$(MAKE) --no-print-directory $(name) TEST_LAYOUT=cluster") \
	  "$(MAKE) --no-print-directory test-tck TEST_LAYOUT=outside" \
	  "$(MAKE) --no-print-directory test-answers QUERIES=10000" \
	  $(foreach name,$(ON_INSTALLED),"$(MAKE) --no-print-directory $(name) $(INSTALLED)")

test-planted: bootstrap ## the small simulations must find their planted bugs, and a release build must refuse them
	@$(LONG_PLANTED) -- planted
	@{ ! $(CARGO) check --locked --release -p engram-types --features planted 2>&1; } | grep 'is for tests'

test-install: bootstrap ## `cargo install --git` of the last commit gives a binary that adds and searches a text
	@CARGO=$(CARGO) scripts/with-source-rocksdb.sh scripts/test-install.sh $(ARGS)

.PHONY: test-tck
test-tck: bootstrap ## openCypher's conformance suite (ARGS="Match1 Create2" selects scenarios by name)
	@CARGO=$(CARGO) ENGRAM_TCK_FILTERS="$(ARGS)" scripts/test-tck.sh $(CARGO) test $(SELECT) --test it -- --ignored --nocapture cypher::tck::

.PHONY: build-query-tester test-answers test-answers-planted
QUERY_TESTER := $(TARGET_DIR)/debug/query-tester
build-query-tester: bootstrap
	@$(CARGO) build $(SELECT) --bin query-tester --example folded_edges

test-answers: QUERIES ?= 100000
test-answers: FIRST ?= 0
test-answers: build-query-tester ## seeded Cypher queries on several layouts, against a naive evaluator (QUERIES=100000 FIRST=0)
	@$(QUERY_TESTER) --queries $(QUERIES) --first $(FIRST) $(ARGS)

test-answers-planted: build-query-tester ## bugs planted in the planner and the executor, each of which those queries must find
	@bugs=$$(grep -oE '"query-[a-z-]+"' crates/base/types/src/planted/registry.rs | tr -d '"'); \
	  for bug in $$bugs; do $(QUERY_TESTER) --queries 30000 --plant $$bug; done

.PHONY: test-python python-stubs dist
test-python: build ## the Python package and the MCP server against real nodes (ARGS="-k NAME")
	@scripts/test-python.sh $(TARGET_DIR)/debug/engram $(ARGS)

.PHONY: test-clients
test-clients: build ## Neo4j's drivers and the frameworks on them, over Bolt against real nodes (ARGS="driver-6 -k NAME")
	@scripts/test-clients.sh $(TARGET_DIR)/debug/engram $(ARGS)

python-stubs: ## regenerate the Python package's messages after a change of engram.v1
	@"$$(scripts/python-venv.sh)/bin/python" python/generate_stubs.py

# Optimised, and without RocksDB. Properties get fifty times as many cases, and those of whole replicas five hundred times.
LONG := $(CARGO) test --locked --profile simulation --lib
# One selection of packages, so that two targets share a build.
LONG_PLANTED := $(LONG) -p engram-simulation -p engram-types --features planted
test-long: bootstrap ## tests that take minutes: properties on 100,000 cases, spreads whose nodes die, index topology, 100 nodes
	@ENGRAM_CASES_FACTOR=$${ENGRAM_CASES_FACTOR:-50} $(LONG) -p engram-core --no-default-features -- edges:: spread::tests::asynchronous spread::tests::partial
	@ENGRAM_CASES_FACTOR=$${ENGRAM_REPLICA_CASES_FACTOR:-500} $(LONG) -p engram-core --no-default-features -- partition::tests::converge
	@ENGRAM_CASES_FACTOR=$${ENGRAM_CASES_FACTOR:-50} $(LONG) -p engram-core --no-default-features -- partition::tests::columns
	@$(LONG) -p engram-core --no-default-features -- --ignored index::tests::product::
	@$(if $(ENGRAM_DATA),$(LONG) -p engram-core --no-default-features -- --ignored recall_on_wordnet,echo "SKIPPED recall_on_wordnet: it needs ENGRAM_DATA")
	@$(LONG_PLANTED) -- --ignored
	@$(CARGO) test $(SELECT) --test it -- --ignored algorithms_on_a_graph_that_fits_no_node page_rank_sweeps_on_three_nodes \
	  fragments_follow_scopes_expiry_branches_and_tags

golden: GOLDEN = engram-node/tests/golden/$(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
golden: build ## keep the data of this release for the tests of later ones; once, before it is published
	@scripts/freeze_release.py $(TARGET_DIR)/debug/engram $(GOLDEN)
	@scripts/freeze_killed_replicas.py $(TARGET_DIR)/debug/engram $(GOLDEN)
	@$(CARGO) test $(SELECT) --test it -- --ignored freeze_this_release

references: bootstrap ## regenerate docs/reference from the code
	@ENGRAM_WRITE_REFERENCES=1 $(CARGO) test $(SELECT) --test it -- contract::reference::the_
	@ENGRAM_WRITE_REFERENCES=1 $(CARGO) test --locked -p engram-cypher --lib -- functions::tests::reference
	@$(MAKE) --no-print-directory typescript-types

test-s3: bootstrap ## backups and source trees in a bucket of a local server (moto, from PyPI) that speaks S3's protocol
	@scripts/test-s3.sh $(CARGO) test $(SELECT) --test it -- --ignored backup:: code::sources::

test-http: build ## schemathesis (from PyPI) against the HTTP/JSON API of a real node (ARGS="--max-examples 200")
	@scripts/test-http.sh $(TARGET_DIR)/debug/engram $(ARGS)

.PHONY: test-monitoring
test-monitoring: build ## a real Prometheus and a collector watch three nodes: metrics, alerts, the dashboard, traces
	@scripts/test-monitoring.sh $(TARGET_DIR)/debug/engram $(ARGS)

.PHONY: test-console
test-console: build ## the web console in Chromium (from Debian) against real nodes (ARGS="-k NAME")
	@scripts/test-console.sh $(TARGET_DIR)/debug/engram $(ARGS)

.PHONY: typescript typescript-types test-typescript
typescript: ## the tarball of the TypeScript client: target/engram-graph-VERSION.tgz
	@scripts/pack-typescript.sh $(TARGET_DIR)

typescript-types: ## regenerate the TypeScript client's types from docs/reference/openapi.json
	@scripts/typescript-tools.sh
	@node typescript/generate.mjs

test-typescript: build ## the TypeScript client, installed from its tarball, under Node and in Chromium against real nodes (ARGS=faults)
	@scripts/test-typescript.sh $(TARGET_DIR)/debug/engram $(ARGS)

.PHONY: wasm test-javascript test-wasm
WASM := $(abspath $(TARGET_DIR))/engram-pack
wasm: ## the WebAssembly module that reads packs, with its JavaScript and examples: target/engram-pack
	@wasm/build.sh $(TARGET_DIR)

test-javascript: ## how the JavaScript of packs reads from web servers; it needs no build
	@command -v node >/dev/null || scripts/apt-install.sh nodejs
	@node --test wasm/tests/transport.test.mjs

test-wasm: build wasm ## the module beside a node and a pack, under Node and in Chromium (ENGRAM_DATA=directory that holds wordnet/)
	@ENGRAM_WASM=$(WASM) $(CARGO) test $(SELECT) --test it -- pack::parity::
	@wasm/tests/run.sh $(TARGET_DIR)/debug/engram $(WASM)

.PHONY: test-helm
test-helm: build ## the Helm chart: lint, schemas, and its rendered pods as real processes; needs root or sudo
	@scripts/test-helm.sh $(TARGET_DIR)/debug/engram $(ARGS)

test-neon: ## distance kernels and index topology on emulated aarch64; skipped where the tools are missing
	@scripts/test-neon.sh

.PHONY: test-models
test-models: bootstrap ## published embedders, the reranker and a tokenizer against a reference; downloads about 800 MB
	@$(CARGO) test $(SELECT) --lib -- --ignored tests::published:: $(ARGS)

test-model: bootstrap ## writer, workers and a reader of an index in orders that shuttle chooses
	@$(LONG) -p engram-core --no-default-features --features model -- index::tests::model

test-split: RUNS ?= 20
# It checks a promise of speed, so the nodes are optimised.
test-split: build-all $(if $(BINARY),,release) ## split a cluster of real processes again and again, changing associations on both sides (RUNS=20 BINARY=prebuilt)
	@ENGRAM_BIN=$(or $(BINARY),$(RELEASE)/engram) $(TARGET_DIR)/debug/split --runs $(RUNS) $(ARGS)

.PHONY: jepsen jepsen-long jepsen-planted soak
JEPSEN_OUTPUT ?= $(TARGET_DIR)/jepsen/$(shell date +%Y%m%d-%H%M%S)
JEPSEN_SPLITS := partition-halves,partition-one,partition-one-way,partition-bridge,partition-flapping
JEPSEN_SELECTION := kill-all,pause,partition-one,partition-bridge,torn-writes,fsync-failure,join,kill+partition-halves+clock

jepsen: build-all ## real clusters under eight kinds of faults, with checkers: jepsen/README.md
	@$(TARGET_DIR)/debug/engram-jepsen run --nemesis $(JEPSEN_SELECTION) --vary --time 25 --output $(JEPSEN_OUTPUT) $(ARGS)
	@$(TARGET_DIR)/debug/engram-jepsen run --workload disasters --nemesis none --time 25 --output $(JEPSEN_OUTPUT)/disasters
	@$(TARGET_DIR)/debug/engram-jepsen run --workload availability --nemesis $(JEPSEN_SPLITS) --vary --time 25 --output $(JEPSEN_OUTPUT)/availability
	@$(TARGET_DIR)/debug/engram-jepsen run --workload large --nemesis kill,lost-writes,torn-writes,disk-full --time 40 --output $(JEPSEN_OUTPUT)/large

jepsen-long: JEPSEN_JOBS ?= 3
jepsen-long: release ## all workloads under each nemesis for 60 s, on 3 and 5 nodes (JEPSEN_JOBS=3)
	@$(BUILD_RELEASE) --bin engram-jepsen
	@$(RELEASE)/engram-jepsen run --nemesis all --nodes 3,5 --vary \
	  --time 60 --jobs $(JEPSEN_JOBS) --output $(JEPSEN_OUTPUT) $(ARGS)

soak: build-all $(if $(BINARY),,release) ## five nodes for an hour under load and faults: nothing is lost, and memory, descriptors and disk stay flat
	@$(TARGET_DIR)/debug/engram-jepsen run --binary $(or $(BINARY),$(RELEASE)/engram) --nodes 5 --time 3600 --rate 100 \
	  --workload register,set,scopes,session,edges,spread --nemesis kill-last+partition-one+read-replicas --output $(JEPSEN_OUTPUT) $(ARGS)

# Its own target directory keeps the binary with planted bugs apart; compiled dependencies are shared.
.PHONY: build-planted
PLANTED := $(TARGET_DIR)/planted/debug/engram
build-planted: bootstrap
	@CARGO_BUILD_BUILD_DIR=$(abspath $(TARGET_DIR)) $(CARGO) build $(SELECT) --target-dir $(TARGET_DIR)/planted \
	  --features engram-node/planted --bin engram --example folded_edges

jepsen-planted: build-all build-planted ## bugs planted in real nodes, each of which a checker must catch
	@jepsen/planted.sh $(TARGET_DIR)/debug/engram-jepsen $(PLANTED) $(JEPSEN_OUTPUT)

.PHONY: test-promises test-promises-planted
PROMISES := $(CARGO) test $(SELECT) --test it -- --nocapture promises::model::sequences
test-promises: SEQUENCES ?= 2000
test-promises: FIRST ?= 0
test-promises: bootstrap ## seeded sequences over all features on real nodes, against a model (SEQUENCES=2000 FIRST=0)
	@ENGRAM_PROMISES_FIRST=$(FIRST) ENGRAM_PROMISES_SEQUENCES=$(SEQUENCES) $(PROMISES)

.PHONY: test-large-sync
test-large-sync: bootstrap ## a sync in which 8,400 documents are in conflict
	@$(CARGO) test $(SELECT) --test it -- --ignored more_contested_documents

test-promises-planted: build-planted ## bugs planted in real nodes, each of which those sequences must find
	@scripts/test-promises-planted.sh $(PLANTED) $(PROMISES)

CLIPPY := $(CARGO) clippy $(SELECT) --all-targets -- -D warnings
# CI compiles with Clippy, and cargo repeats the warnings of what it has compiled.
ifneq ($(filter %/.ci/rustc,$(RUSTC_WORKSPACE_WRAPPER)),)
CLIPPY := $(CARGO) build $(SELECT) --quiet --lib --bins $(TESTS) 2>&1 | { ! grep .; }
endif

check: bootstrap ## read-only: formatting, lints, licences and sources of dependencies
	@$(CARGO) fmt --all --check
	@$(CLIPPY)
	@scripts/check-python.sh
	@scripts/check-console.sh
	@scripts/check-typescript.sh
	@scripts/check_dependencies.py
	@# This peer of `make bench NAME=index` is outside the workspace, so no other build notices a stale lock file.
	@$(CARGO) update --quiet --workspace --locked --manifest-path benches/hnsw_rs/Cargo.toml
	@scripts/deny.sh

fix: bootstrap ## formatting, and lints that can be fixed by themselves
	@$(CARGO) fmt --all
	@$(CARGO) clippy $(SELECT) --all-targets --fix --allow-dirty --allow-staged
	@scripts/check-typescript.sh --write

deny: ## licences, bans, sources; advisories where their database can be reached
	@scripts/deny.sh

# One build serves all three: planted bugs are compiled in, and none is active unless it is named.
SIMULATE := $(CARGO) run --locked --quiet --profile simulation -p engram-simulation --features planted --
# BUILD=dev runs what `make test` has compiled: slower seeds, and no second build of the product.
ifeq ($(BUILD),dev)
SIMULATE := $(CARGO) build $(SELECT) --quiet --bin simulate --example folded_edges && $(TARGET_DIR)/debug/simulate
endif
JOBS ?= $(shell nproc 2>/dev/null || echo 2)

simulate: SEEDS ?= 200
simulate: bootstrap ## whole clusters in one process, seed by seed (SEEDS=200 ARGS="--first 1")
	@$(SIMULATE) run --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

.PHONY: simulate-scenario costs
simulate-scenario: SEEDS ?= 300
simulate-scenario: bootstrap ## short runs of one protocol: simulation/README.md (NAME=quotas SEEDS=300)
	@$(SIMULATE) scenario $(NAME) --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

costs: bootstrap ## record what each call costs in simulation/costs.txt, after an intended change
	@ENGRAM_WRITE_COSTS=1 $(CARGO) test $(SELECT) --lib --quiet -- scale::costs::

.PHONY: simulate-scale
simulate-scale: NODES ?= 3,16,64
simulate-scale: bootstrap ## messages and bytes per write, recall and spread (NODES=3,16,64)
	@$(SIMULATE) scale --nodes $(NODES) $(ARGS)

simulate-determinism: SEEDS ?= 10
simulate-determinism: bootstrap ## the same seed twice must be the same run, event by event (SEEDS=10)
	@$(SIMULATE) determinism --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

simulate-mutants: SEEDS ?= 500
simulate-mutants: bootstrap ## planted bugs, each of which the simulation must find (ARGS="--name X")
	@$(SIMULATE) mutants --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

.PHONY: fuzz
fuzz: TARGETS ?= npy filter cypher packstream snapshot backup log-record wal
fuzz: FUZZ_SECONDS ?= 300
fuzz: bootstrap ## coverage-guided fuzzing of the parsers: fuzz/README.md (TARGETS=snapshot FUZZ_SECONDS=300)
	@RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/fuzz/instrument.sh $(CARGO) build $(SELECT) --example fuzz \
	  --features engram-fuzz/libfuzzer --config profile.dev.package.engram-core.opt-level=1
	@fuzz/run.sh $(TARGET_DIR)/debug/examples/fuzz $(TARGET_DIR)/fuzz $(FUZZ_SECONDS) $(TARGETS)

include benches/benches.mk

demo-data: ## draw the demo's sample again (ENGRAM_DATA=directory that holds wordnet/)
	@scripts/make_demo_data.py \
	  --wordnet "$${ENGRAM_DATA:?set it to the directory that holds wordnet/}/wordnet" \
	  --out tools/demo/assets/wordnet

.PHONY: build-tools check-targets check-workflows test-wheels test-aarch64 test-wine
build-tools:
	@[ "$$(uname -s)" != Linux ] || scripts/bootstrap.sh --without-rocksdb

dist: $(if $(BINARY),,build-tools) ## portable wheels and archives for x86-64 and aarch64, in target/dist (TARGETS=host, BINARY=prebuilt)
	@BINARY=$(BINARY) scripts/dist.sh $(TARGETS)

test-wheels: TARGETS ?= $(if $(BINARY),,host)
test-wheels: dist ## `pip install` of the wheels into a clean environment, then the README's examples
	@scripts/test_wheels.py $(TARGET_DIR)/dist

test-aarch64: dist ## the aarch64 archive under qemu-user, on a directory that x86-64 wrote
	@scripts/test-aarch64.sh $(TARGET_DIR)/dist

test-wine: build-tools ## the tests of crates/base/platform and of the model's download, built for Windows and run under Wine
	@scripts/test-wine.sh

check-targets: build-tools ## type-check for Windows and macOS (TARGETS=x86_64-pc-windows-msvc)
	@scripts/check-targets.sh $(TARGETS)

check-workflows: ## actionlint (from conda-forge) on the release workflow
	@scripts/check-workflows.sh

image: $(if $(BINARY),,release) ## a container image, engram:TAG (BASE=image BINARY=prebuilt)
	@deploy/build-image.sh --binary $(or $(BINARY),$(RELEASE)/engram) --tag $(TAG)

compose-test: image ## start the compose cluster, use it, kill a container, check, take it down
	@TAG=$(TAG) deploy/try-compose.sh
