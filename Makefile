# Two commands on a fresh machine: `make demo` and `make test`. Both install what is missing, build
# once (the same profile, features and flags, so the second finds the first one's work) and run.

SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
.PHONY: help bootstrap build demo test test-cluster test-compat golden references test-s3 test-http test-long test-model test-neon test-split check fix deny simulate simulate-mutants simulate-determinism bench bench-failover bench-idle bench-tenants bench-move bench-etcd bench-import bench-spread bench-spread-cluster bench-index bench-edges bench-gossip demo-data image compose-test

CARGO ?= cargo
TARGET_DIR := $(or $(CARGO_TARGET_DIR),target)
# Flags come from .cargo/config.toml. Others in the environment would rebuild all of it, RocksDB too.
unexport RUSTFLAGS CARGO_ENCODED_RUSTFLAGS

# An example is always built: with it cargo chooses the features that it also chooses
# for tests. A plain build leaves out those of dev-dependencies, and each switch would recompile.
SELECT := --workspace --locked
TESTS := --tests --examples

# Profile of the binary that goes into an image: dev is what demo and test build.
PROFILE ?= release
PROFILE_DIR = $(if $(filter dev,$(PROFILE)),debug,$(PROFILE))
TAG ?= latest

help: ## this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

bootstrap: ## install what the build needs and this machine lacks (Debian, Ubuntu)
	@scripts/bootstrap.sh

build: bootstrap ## the binary, as demo and test use it
	@$(CARGO) build $(SELECT) --bin engram --example folded_edges

.PHONY: build-all
build-all: bootstrap
	@$(CARGO) build $(SELECT) --bins --examples

demo: build ## a cluster of three processes on this machine, real data, a guided tour (ARGS=--keep)
	@$(TARGET_DIR)/debug/engram demo $(ARGS)

# Runs those of the ignored tests in the targets $(1) for which this machine has what they need.
conditional_tests = names=$$(scripts/conditional-tests.sh); \
  [ -z "$$names" ] || $(CARGO) test $(SELECT) $(1) --quiet -- --ignored --test-threads=1 $$names

test: bootstrap ## unit, property, model and cluster tests
	@$(CARGO) test $(SELECT) --doc --quiet
	@if $(CARGO) nextest --version >/dev/null 2>&1; then \
	  $(CARGO) nextest run $(SELECT) $(TESTS) --no-tests=warn $(ARGS); \
	else \
	  echo "cargo-nextest is not installed: running the same tests with cargo test"; \
	  $(CARGO) test $(SELECT) $(TESTS) $(ARGS); \
	fi
	@$(if $(ARGS),:,$(call conditional_tests,$(TESTS)))
	@$(if $(ARGS),:,$(MAKE) --no-print-directory test-python)

.PHONY: test-python python-stubs dist bench-python
test-python: build ## the Python package and the MCP server against real nodes (ARGS="-k NAME")
	@scripts/test-python.sh $(TARGET_DIR)/debug/engram $(ARGS)

python-stubs: ## regenerate the Python package's messages after a change of engram.v1
	@"$$(scripts/python-venv.sh)/bin/python" python/generate_stubs.py

# Without RocksDB, so that the optimised build is a matter of two minutes. Fifty times as many cases, and
# of whole replicas five hundred times: 100,000 for each property of edges.
LONG := $(CARGO) test --locked --profile simulation --lib
test-long: bootstrap ## tests that take minutes: properties on 100,000 cases, spreads whose nodes die, index topology, 100 nodes
	@ENGRAM_CASES_FACTOR=$${ENGRAM_CASES_FACTOR:-50} $(LONG) -p engram-core --no-default-features -- edges:: spread::tests::push spread::tests::partial
	@ENGRAM_CASES_FACTOR=$${ENGRAM_REPLICA_CASES_FACTOR:-500} $(LONG) -p engram-core --no-default-features -- partition::tests::converge
	@$(LONG) -p engram-core --no-default-features -- --ignored index::tests::product::vectors_of_384
	@$(LONG) -p engram-simulation --features planted -- --ignored

CLUSTER := --test backup --test cluster --test faults --test moves --test kill --test split --test purge --test load
test-cluster: bootstrap ## tests with real processes only: kills, pauses, moves, growth, backups; needs the right to mount
	@if $(CARGO) nextest --version >/dev/null 2>&1; then \
	  $(CARGO) nextest run $(SELECT) $(CLUSTER) $(ARGS); \
	else \
	  $(CARGO) test $(SELECT) $(CLUSTER) $(ARGS) -- --test-threads=1; \
	fi
	@$(if $(ARGS),:,$(CARGO) test $(SELECT) --test faults -- --ignored --test-threads=1)

golden: bootstrap ## keep data of this release for the tests of later ones; once, before it is published
	@$(CARGO) test $(SELECT) --test contract -- --ignored freeze_this_release

references: bootstrap ## regenerate docs/reference from the code
	@ENGRAM_WRITE_REFERENCES=1 $(CARGO) test $(SELECT) --test contract -- reference::the_

test-compat: bootstrap ## release 0.1 against this version: its command line, its libraries, a rolling upgrade
	@CARGO=$(CARGO) scripts/test-compat.sh $(CARGO) test $(SELECT) --test contract -- \
	  --include-ignored --test-threads=1 released_binary:: $(ARGS)

test-s3: bootstrap ## backups in a bucket of a local server (moto, from PyPI) that speaks S3's protocol
	@scripts/test-s3.sh $(CARGO) test $(SELECT) -p engram-node --test backup -- --ignored

test-http: build ## schemathesis (from PyPI) against the HTTP/JSON API of a real node (ARGS="--max-examples 200")
	@scripts/test-http.sh $(TARGET_DIR)/debug/engram $(ARGS)

.PHONY: test-monitoring
test-monitoring: build ## a real Prometheus and a collector watch three nodes: metrics, alerts, the dashboard, traces
	@scripts/test-monitoring.sh $(TARGET_DIR)/debug/engram $(ARGS)

.PHONY: test-console bench-console
test-console: build ## the web console in Chromium (from Debian) against real nodes (ARGS="-k NAME")
	@scripts/test-console.sh $(TARGET_DIR)/debug/engram $(ARGS)

bench-console: build ## frame times of the web console with 2,000 memories on screen
	@scripts/test-console.sh $(TARGET_DIR)/debug/engram -s bench_frames.py

.PHONY: test-helm
test-helm: build ## the Helm chart: lint, schemas, and its rendered pods as real processes; needs root or sudo
	@scripts/test-helm.sh $(TARGET_DIR)/debug/engram $(ARGS)

test-neon: ## distance kernels and index topology on emulated aarch64; skipped where the tools are missing
	@scripts/test-neon.sh

test-model: bootstrap ## writer, workers and a reader of an index in orders that shuttle chooses
	@$(LONG) -p engram-core --no-default-features --features model -- index::tests::model

test-split: RUNS ?= 20
test-split: build-all ## split a cluster of real processes again and again, changing associations on both sides (RUNS=20)
	@$(TARGET_DIR)/debug/split --runs $(RUNS) $(ARGS)

.PHONY: jepsen jepsen-long jepsen-planted
JEPSEN_OUTPUT ?= $(TARGET_DIR)/jepsen/$(shell date +%Y%m%d-%H%M%S)
JEPSEN_SELECTION := kill-all,pause,partition-one,partition-bridge,torn-writes,fsync-failure,join,kill+partition-halves+clock

jepsen: build-all ## real clusters under eight kinds of faults, with checkers: jepsen/README.md
	@$(TARGET_DIR)/debug/engram-jepsen run --nemesis $(JEPSEN_SELECTION) --vary --time 25 --output $(JEPSEN_OUTPUT) $(ARGS)

jepsen-long: JEPSEN_JOBS ?= 3
jepsen-long: bootstrap ## all workloads under each nemesis for 60 s, on 3 and 5 nodes (JEPSEN_JOBS=3)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@CARGO=$(CARGO) scripts/test-compat.sh $(TARGET_DIR)/$(PROFILE_DIR)/engram-jepsen run --nemesis all --nodes 3,5 --vary \
	  --time 60 --jobs $(JEPSEN_JOBS) --output $(JEPSEN_OUTPUT) $(ARGS)

# Its own target directory keeps the binary with planted bugs apart; compiled dependencies are shared.
jepsen-planted: build-all ## bugs planted in real nodes, each of which a checker must catch
	@CARGO_BUILD_BUILD_DIR=$(abspath $(TARGET_DIR)) $(CARGO) build $(SELECT) --target-dir $(TARGET_DIR)/planted \
	  --features engram-simulation/planted --bin engram --example folded_edges
	@jepsen/planted.sh $(TARGET_DIR)/debug/engram-jepsen $(TARGET_DIR)/planted/debug/engram $(JEPSEN_OUTPUT)

check: bootstrap ## read-only: formatting, lints, licences and sources of dependencies
	@$(CARGO) fmt --all --check
	@$(CARGO) clippy $(SELECT) --all-targets -- -D warnings
	@scripts/check-python.sh
	@scripts/check-console.sh
	@scripts/check_dependencies.py
	@scripts/deny.sh

fix: bootstrap ## formatting, and lints that can be fixed by themselves
	@$(CARGO) fmt --all
	@$(CARGO) clippy $(SELECT) --all-targets --fix --allow-dirty --allow-staged

deny: ## licences, bans, sources; advisories where their database can be reached
	@scripts/deny.sh

# One build serves all three: planted bugs are compiled in, and none is active unless it is named.
# With SHARED=1 libraries are taken as `make test` has built them: less to build, and seeds take a little longer.
# The example is there for the features, as above.
ifdef SHARED
SIMULATE := $(CARGO) build $(SELECT) --quiet --config simulation/shared.toml --features engram-simulation/planted \
  --bin simulate --example folded_edges && $(TARGET_DIR)/debug/simulate
else
SIMULATE := $(CARGO) run --locked --quiet --profile simulation -p engram-simulation --features planted --
endif
JOBS ?= $(shell nproc 2>/dev/null || echo 2)

simulate: SEEDS ?= 200
simulate: bootstrap ## whole clusters in one process, seed by seed (SEEDS=200 ARGS="--first 1")
	@$(SIMULATE) run --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

.PHONY: bench-scale
bench-scale: NODES ?= 3,5,9,16
bench-scale: bootstrap ## messages and bytes per write, recall and spread in the simulation, and processor time on real nodes (NODES=3,5,9,16)
	@$(SIMULATE) scale --nodes $(NODES) $(ARGS)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@$(TARGET_DIR)/$(PROFILE_DIR)/peer --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram --costs $(NODES) --seconds 2

simulate-determinism: SEEDS ?= 10
simulate-determinism: bootstrap ## the same seed twice must be the same run, event by event (SEEDS=10)
	@$(SIMULATE) determinism --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

simulate-mutants: SEEDS ?= 500
simulate-mutants: bootstrap ## planted bugs, each of which the simulation must find (ARGS="--name X")
	@$(SIMULATE) mutants --seeds $(SEEDS) --jobs $(JOBS) $(ARGS)

.PHONY: fuzz
fuzz: TARGETS ?= npy filter snapshot backup log-record wal
fuzz: FUZZ_SECONDS ?= 300
fuzz: bootstrap ## coverage-guided fuzzing of the parsers: fuzz/README.md (TARGETS=snapshot FUZZ_SECONDS=300)
	@RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/fuzz/instrument.sh $(CARGO) build $(SELECT) --example fuzz \
	  --features engram-fuzz/libfuzzer --config profile.dev.package.engram-core.opt-level=1
	@fuzz/run.sh $(TARGET_DIR)/debug/examples/fuzz $(TARGET_DIR)/fuzz $(FUZZ_SECONDS) $(TARGETS)

bench: bootstrap ## WordNet through three nodes: import, recall, spread (ENGRAM_DATA=directory that holds wordnet/)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@scripts/bench-cluster.sh $(TARGET_DIR)/$(PROFILE_DIR) wordnet $(ARGS)

bench-failover: bootstrap ## time without writes after kill -9 of a primary, over 20 kills (ARGS=--kills N)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@$(TARGET_DIR)/$(PROFILE_DIR)/failover --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram $(ARGS)

bench-idle: bootstrap ## what many spaces cost that nobody uses, and their first writes after a kill (ARGS="--spaces N --partitions N")
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@$(TARGET_DIR)/$(PROFILE_DIR)/idle --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram $(ARGS)

bench-tenants: bootstrap ## one tenant's p99 while another sends ten times its rate limit (RATE=calls per second)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@$(TARGET_DIR)/$(PROFILE_DIR)/peer --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram --tenants $(or $(RATE),200) $(ARGS)

bench-move: bootstrap ## a replica with 100,000 memories moves while clients write and read (ARGS="--memories N")
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@$(TARGET_DIR)/$(PROFILE_DIR)/moves --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram $(ARGS)

bench-etcd: bootstrap ## replicated writes beside etcd's, in turns (needs etcd; Debian: etcd-server)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@$(TARGET_DIR)/$(PROFILE_DIR)/peer --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram $(ARGS)

.PHONY: bench-history
bench-history: bootstrap ## watch beside etcd's, forks, reads of branches and tags, diff, merge, the cost to writes (needs etcd and ENGRAM_DATA; ARGS="watch fork")
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@$(TARGET_DIR)/$(PROFILE_DIR)/history --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram $(ARGS)

.PHONY: bench-code
bench-code: bootstrap ## the code graph: indexing, watching, conflicts, embeddings, queries (ARGS="index watch --files 2000")
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@$(TARGET_DIR)/$(PROFILE_DIR)/code_graph --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram $(ARGS)

.PHONY: bench-sync
bench-sync: bootstrap ## device sync beside PostgreSQL with pgvector (ARGS="transfer --sizes 1000")
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@scripts/bench-sync.sh $(TARGET_DIR)/$(PROFILE_DIR) $(ARGS)

bench-import: bootstrap ## a graph without embeddings from JSONL into one node: target/benchmarks/import.md (ARGS="--memories N --edges N")
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@scripts/bench_import.py $(TARGET_DIR)/$(PROFILE_DIR) $(ARGS)

bench-spread: bootstrap ## a local spread beside a plain CSR loop, databases and graph libraries: target/benchmarks/spread.md (ENGRAM_WORDNET=directory with its files)
	@$(CARGO) build --release --locked -p engram-benches --no-default-features --bin spread
	@scripts/bench_spread.py $(TARGET_DIR)/release/spread $(ARGS)

.PHONY: bench-consolidate
bench-consolidate: bootstrap ## consolidation on WordNet: purity beside k-means, and growth of its time (ENGRAM_DATA=directory that holds wordnet/)
	@$(CARGO) run --release --locked -p engram-benches --no-default-features --bin consolidate

bench-spread-cluster: bootstrap ## spreads through three real nodes, and one: target/benchmarks/spread-cluster.md (ENGRAM_DATA=directory that holds wordnet/)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@scripts/bench_spread_cluster.py $(TARGET_DIR)/$(PROFILE_DIR) $(ARGS)

bench-index: bootstrap ## the vector index beside hnswlib, usearch, faiss and hnsw_rs (ENGRAM_DATA=directory that holds wordnet/)
	@scripts/bench-index.sh $(ARGS)

bench-filter: bootstrap ## filtered recall beside pgvector and Qdrant Edge (ENGRAM_DATA=directory that holds wordnet/, ARGS="--scale 10 --no-peers")
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@scripts/bench-filter.sh $(TARGET_DIR)/$(PROFILE_DIR) $(ARGS)

.PHONY: check-code-precision
check-code-precision: bootstrap ## resolved calls against jedi, and against rust-analyzer (ARGS="--rust-analyzer PROGRAM")
	@$(CARGO) build $(SELECT) --example resolved_calls --profile $(PROFILE)
	@benches/code/precision.sh $(TARGET_DIR)/$(PROFILE_DIR)/examples/resolved_calls $(ARGS)

.PHONY: bench-embed
bench-embed: bootstrap ## the built-in embedding model beside Python's onnxruntime (ENGRAM_DATA=directory that holds retrieval/)
	@$(CARGO) build $(SELECT) --example embed_texts --profile $(PROFILE)
	@benches/embed/run.sh throughput.py $(TARGET_DIR)/$(PROFILE_DIR)/examples/embed_texts $(ARGS)

bench-quality: bootstrap ## retrieval quality of every search mode, and BM25 beside bm25s (ENGRAM_DATA=directory that holds retrieval/, ARGS="--keep DIR")
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@scripts/bench-text.sh quality $(TARGET_DIR)/$(PROFILE_DIR) $(ARGS)

bench-search: bootstrap ## search beside plain recall on 100,000 passages, and adding a directory again (ENGRAM_DATA=directory that holds retrieval/ and wordnet/)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@scripts/bench-text.sh speed $(TARGET_DIR)/$(PROFILE_DIR) $(ARGS)

bench-python: bootstrap ## the Python client beside a bare stub and the command line
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@benches/python/run.sh $(TARGET_DIR)/$(PROFILE_DIR)/engram $(ARGS)

bench-edges: bootstrap ## bytes of an association after many observations of it were folded
	@$(CARGO) run --locked --profile simulation -p engram-benches --no-default-features --bin edges -- $(ARGS)

bench-gossip: bootstrap ## clusters of 3 to 300 nodes in virtual time: convergence after a split, bytes of gossip; draws target/benchmarks/gossip.svg
	@mkdir -p target/benchmarks
	@$(CARGO) run --locked --profile simulation -p engram-simulation --features planted --bin gossip -- --svg target/benchmarks/gossip.svg $(ARGS)

demo-data: ## draw the demo's sample again (ENGRAM_DATA=directory that holds wordnet/)
	@scripts/make_demo_data.py \
	  --wordnet "$${ENGRAM_DATA:?set it to the directory that holds wordnet/}/wordnet" \
	  --out engram-node/assets/wordnet

dist: $(if $(BINARY),,bootstrap) ## the Python wheels and a stripped binary archive, in target/dist (PROFILE=release|dev, BINARY=prebuilt)
	@$(if $(BINARY),:,$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE))
	@scripts/dist.sh $(or $(BINARY),$(TARGET_DIR)/$(PROFILE_DIR)/engram) $(TARGET_DIR)/dist

image: bootstrap ## a container image, engram:TAG (PROFILE=release|dev, BASE=image)
	@$(CARGO) build $(SELECT) --bins --examples --profile $(PROFILE)
	@deploy/build-image.sh --binary $(TARGET_DIR)/$(PROFILE_DIR)/engram --tag $(TAG)

compose-test: PROFILE = dev
compose-test: image ## start the compose cluster, use it, kill a container, check, take it down
	@TAG=$(TAG) deploy/try-compose.sh
