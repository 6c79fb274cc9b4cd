# `make` alone lists the commands. Each of them first gets the programs that it needs.

# With --locked, cargo fails if Cargo.lock is not up to date, instead of changing it.
LOCKED := $(if $(CI),--locked)
HOST := $(shell rustc --print host-tuple)

# Statically linked programs run in any image, so releases and test clusters have them.
CARGO_STATIC := RUSTFLAGS='-C target-feature=+crt-static' cargo build $(LOCKED) --target $(HOST)

# With --package instead of --workspace, cargo would build many dependencies a second time, with fewer features.
CARGO_TEST := cargo test $(LOCKED) --workspace
CARGO_BENCH := cargo bench $(LOCKED) --package tminus-tests
# Runs the command that follows it in a test cluster, whose images have the programs of `cluster-programs`.
IN_CLUSTER := TMINUS_PROGRAMS=target/cluster tests/cluster.sh
# The same beside a second cluster.
IN_CLUSTERS := TMINUS_PROGRAMS=target/cluster tests/clusters.sh

# The tests that `make fuzz` calls with random input, each as CRATE/TEST.
FUZZ_TESTS := agent/clock::ntp_answer::tests::any_answer_is_read_or_refused \
	scheduler/hostile::any_config_map_is_read_or_refused \
	agent-measure/samples::sample_rows::tests::any_row_is_read_or_left_out \
	agent/k6::log::errors_in_log::tests::any_log_is_read \
	agent/k6::script::script_uses::tests::any_code_is_read \
	scheduler/hostile::any_lease_is_shown_as_text_or_refused

PYTHON_FILES = $(shell find . \( -path ./target -o -path ./.tools \) -prune -o -name '*.py' -print)

.DEFAULT_GOAL := help

.PHONY: help
help: ## Lists these commands
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: demo
demo: ## Starts four real k6 runners at the same instant on this machine
	@tools/demo.sh

.PHONY: build
build: ## Builds both programs, static, into target/…/release
	$(CARGO_STATIC) --package tminus-agent --package tminus-scheduler --release
	ln -sf tminus target/$(HOST)/release/tminus-scheduler

.PHONY: dist
dist: build ## Packs both programs and the examples for any Linux: tminus-VERSION-linux-ARCH.tar.gz; for another architecture: ARCH=arm64
	@if [ -z "$(ARCH)" ]; then tools/dist.sh target/$(HOST)/release; else \
		programs=$$(tools/build.sh $(ARCH) --release $(LOCKED)) && \
		tools/dist.sh "$$programs" linux-$(ARCH) target/$(HOST)/release/tminus; fi

.PHONY: quick
quick: ## Answers within two minutes: formatting, the unit tests, and a few runs with the real k6
	cargo fmt --all --check
	@tools/get.sh k6 >/dev/null
	cargo build $(LOCKED) --workspace --bins --tests
	tests/local-suites.sh quick

.PHONY: test
test: ## Runs the unit tests, and both programs with the real k6 and chronyd; with another k6: K6=/path/to/k6
	@tools/get.sh chronyd tmux chromium >/dev/null
	@k6=$$(tools/get.sh k6) && "$$k6" version
	cargo build $(LOCKED) --workspace --bins --tests
	tests/local-suites.sh all

.PHONY: test-programs
test-programs: ## Runs the black-box tests of `make test` on programs that are already built: TMINUS_PROGRAMS=DIRECTORY
	@# The tests would take a debug build in place of a program that is missing.
	@for program in tminus tminus-agent; do \
		"$${TMINUS_PROGRAMS:?name the directory of the programs}/$$program" --version || exit; \
	done
	@tools/get.sh chronyd tmux chromium >/dev/null
	@k6=$$(tools/get.sh k6) && "$$k6" version
	cargo build $(LOCKED) --workspace --bins --test local
	tests/local-suites.sh black_box

.PHONY: test-slow
test-slow: ## Runs the few tests that are too slow for `make test`: whole searches for a limit, the manual's examples to their end, and the largest tables
	@tools/get.sh k6 >/dev/null
	cargo build $(LOCKED) --workspace --bins --tests
	@# wrong_clocks is ignored where it cannot run.
	$(CARGO_TEST) --tests -- --test-threads $(or $(TEST_THREADS),8) --ignored --skip wrong_clocks:: --skip alone:: --skip shared_ntp_server::
	$(CARGO_TEST) --test local -- --test-threads 1 --ignored --skip wrong_clocks:: alone::

.PHONY: test-ntp
test-ntp: ## Starts 15 and then 40 runners that reach the real NTPsec from one address
	@tools/get.sh k6 ntpsec >/dev/null
	cargo build $(LOCKED) --workspace --bins --tests
	tests/ntpsec.sh $(CARGO_TEST) --test local --offline -- --ignored --nocapture shared_ntp_server::fifteen
	tests/ntpsec.sh $(CARGO_TEST) --test local --offline -- --ignored --nocapture shared_ntp_server::forty

.PHONY: test-unit
test-unit: ## Runs only the unit tests, which need nothing but Rust
	$(CARGO_TEST) --lib --bins

.PHONY: test-generated
test-generated: ## Holds the results of random load tests against what the target saw: TMINUS_ROUNDS=200, TMINUS_SEED=…
	cargo build $(LOCKED) --workspace --bins --tests
	TMINUS_ROUNDS=$(or $(TMINUS_ROUNDS),200) $(CARGO_TEST) --test local generated_loads

.PHONY: test-compatibility
test-compatibility: ## Follows the last release's manual with today's programs, and mixes them with its programs
	@tools/get.sh k6 last-release >/dev/null
	cargo build $(LOCKED) --workspace --bins --test compatibility
	$(CARGO_TEST) --test compatibility -- --test-threads 4

.PHONY: test-images
test-images: ## Compiles what the Dockerfiles copy, as root
	tests/images.sh

.PHONY: test-cluster-core
test-cluster-core: ## Runs the part of test-cluster that CI has time for, with debug builds: baked images and the shipped Job
	cargo build $(LOCKED) --workspace --bins --test cluster
	TMINUS_PROGRAMS=target/debug tests/cluster-suites.sh core

# Most tests send the agent to their pods. A debug build is three times as large, and would take most of their time.
.PHONY: cluster-programs
cluster-programs:
	$(CARGO_STATIC) --package tminus-agent --release
	cargo build $(LOCKED) --workspace --bins --test cluster --test faults
	mkdir -p target/cluster
	ln -f target/$(HOST)/release/tminus-agent target/debug/tminus target/cluster

.PHONY: test-cluster
test-cluster: cluster-programs ## Runs the tests on a real Kubernetes, as root; with another version: KUBERNETES=1.29.4
	TMINUS_PROGRAMS=target/cluster tests/cluster-suites.sh all

.PHONY: test-recipes
test-recipes: cluster-programs ## Runs the manual's recipes in act and gitlab-ci-local, on a real Kubernetes, as root
	@tools/get.sh pipeline-runners >/dev/null
	$(IN_CLUSTER) $(CARGO_TEST) --test cluster --offline -- --ignored build_servers::

.PHONY: test-target
test-target: cluster-programs ## Observes a target and searches for its limit, on a real Kubernetes, as root
	@tools/get.sh metrics-server prometheus >/dev/null
	$(IN_CLUSTER) $(CARGO_TEST) --test cluster --offline -- --test-threads 3 observed::

.PHONY: test-nodes
test-nodes: cluster-programs ## Runs one load test in pods for amd64 and, emulated, for arm64, on a real Kubernetes, as root
	mkdir -p target/nodes
	@# Both agents are sent to the pods. Two debug builds would be too large for that, even without their symbols.
	ln -f target/cluster/* target/nodes
	cp "$$(tools/build.sh arm64 --package tminus-agent $(LOCKED) --config 'profile.dev.package.tminus-agent.strip="symbols"')/tminus-agent" \
		target/nodes/tminus-agent-arm64
	TMINUS_ARM64=.tools/arm64 TMINUS_PROGRAMS=target/nodes \
		tests/cluster.sh $(CARGO_TEST) --test cluster --offline -- arm64::

.PHONY: faults
faults: cluster-programs ## Runs load tests under random faults on a real Kubernetes, as root: TMINUS_ROUNDS=10, TMINUS_SEED=…
	$(IN_CLUSTER) $(CARGO_TEST) --test faults --offline -- --nocapture one_cluster::
	$(IN_CLUSTERS) $(CARGO_TEST) --test faults --offline -- --nocapture two_clusters::

.PHONY: fuzz
fuzz: ## Looks for input that makes a program panic: SECONDS=60 of each kind
	for test in $(FUZZ_TESTS); do \
		$$(tools/get.sh cargo-bolero) bolero test --sanitizer NONE -T $(or $(SECONDS),60)s \
			--package tminus-$${test%%/*} $${test#*/} || exit; \
	done

.PHONY: nightly
nightly: ## Runs what is too long for each change, as root: searches, many faults, fuzzing, arm64, Kubernetes 1.29
	$(MAKE) test-ntp test-recipes test-target test-slow oldest-kubernetes faults-and-histories test-nodes fuzz

# Each part is a target, so that `make --keep-going nightly` runs them all.
.PHONY: faults-and-histories many-histories many-faults oldest-kubernetes
# The fault rounds mostly wait. The simulation has its own clock, so it can use the CPU time that they leave.
faults-and-histories:
	echo many-faults many-histories | xargs --max-args 1 --max-procs 2 $(MAKE)
many-histories:
	TMINUS_SEED=$$(date +%s)00000 TMINUS_ROUNDS=20000 chrt --idle 0 $(CARGO_TEST) --lib random_histories
many-faults:
	TMINUS_ROUNDS=100 $(MAKE) faults
oldest-kubernetes:
	KUBERNETES=1.29.4 $(MAKE) test-cluster

.PHONY: bench
bench: export TMINUS_PROGRAMS := target/$(HOST)/release
bench: build ## Measures on a real Kubernetes, as root: starts of six pods, tests of minutes next to plain k6, and a thousand runners
	$(CARGO_BENCH) --bench '*' --no-run
	cargo build $(LOCKED) --workspace --bins --tests
	TMINUS_LAST_RELEASE=$$(tools/get.sh last-release-optimized) tests/cluster.sh $(CARGO_BENCH) --offline --bench start
	tests/clusters.sh $(CARGO_BENCH) --offline --bench clusters
	tests/cluster.sh $(CARGO_BENCH) --offline --bench long_test --bench scale
	$(CARGO_BENCH) --bench tallies --bench percentiles --bench interleaving --bench limit
	TMINUS_LAST_RELEASE=$$(tools/get.sh last-release-optimized) $(CARGO_BENCH) --bench history

.PHONY: check
check: ## Checks formatting, lints of the code, the scripts and the workflows, and the licences and sources of the dependencies
	cargo=$$(tools/get.sh linting-cargo) && \
		$$cargo fmt --all --check && \
		$$cargo clippy --workspace --all-targets $(LOCKED) -- --deny warnings && \
		$$cargo clippy --workspace --test '*' $(LOCKED) -- --deny warnings && \
		RUSTDOCFLAGS='--deny warnings' $$cargo doc --workspace --no-deps --document-private-items $(LOCKED)
	linters=$$(tools/get.sh linters) && \
		$$linters/shellcheck .ci/run .github/scripts/*.sh tests/*.sh tools/*.sh examples/*.sh scheduler/kubernetes/src/*/*.sh && \
		$$linters/actionlint -shellcheck $$linters/shellcheck .github/workflows/*.yaml
	linters=$$(tools/get.sh python-linters) && \
		$$linters/ruff check --no-cache --select E4,E7,E9,F,B,UP --target-version py315 $(PYTHON_FILES) && \
		$$linters/python -m mypy --strict --python-version 3.15 --cache-dir target/mypy $(PYTHON_FILES)
	tools/check-recipes.sh
	$$(tools/get.sh cargo-deny) $(LOCKED) check bans licenses sources

.PHONY: advisories
advisories: ## Looks for known weaknesses of the dependencies, in the database of RustSec
	$$(tools/get.sh cargo-deny) $(LOCKED) check advisories
