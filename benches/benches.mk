# The benchmarks, included from the Makefile. benches/runner/catalog.py has their table.

BENCH = CARGO="$(CARGO)" PYTHONPATH=benches python3 -B -m runner \
  $(if $(PROFILE),--profile "$(PROFILE)") $(if $(BINARY),--binary "$(BINARY)")
# Some systems put the host's name into the environment as NAME.
BENCH_NAME = $(or $(if $(filter command line,$(origin NAME)),$(NAME)),wordnet)

.PHONY: bench test-query check-code-precision
bench: ## a benchmark; NAME=list lists them (NAME=wordnet ARGS=... BINARY=prebuilt PROFILE=tuning)
	@$(BENCH) $(BENCH_NAME) $(ARGS)

# `make bench-etcd` is `make bench NAME=etcd`.
bench-%:
	@$(BENCH) $* $(ARGS)

test-query: $(if $(BINARY),,build) ## Cypher's answers to queries derived from LDBC's workloads (ENGRAM_DATA=directory, BINARY=prebuilt)
	@$(BENCH) $(if $(BINARY),,--binary "$(TARGET_DIR)/debug/engram") query-answers $(ARGS)

check-code-precision: ## callers against jedi, rust-analyzer and the TypeScript compiler (ARGS="typescript:DIRECTORY")
	@$(BENCH) code-precision $(ARGS)
