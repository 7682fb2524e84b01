# Run `make help` for a list of targets. `make demo` and `make test` work on a fresh clone and build what they need.

CARGO ?= cargo
HOST = $(shell rustc -vV | sed -n 's/^host: //p')
DENY = scripts/tool cargo-deny --locked
CHECKS = check-format check-commits check-lints check-dependencies check-modules check-guards check-tiers check-scripts check-browsers check-workflows check-appliance check-docs

.DEFAULT_GOAL := help
.PHONY: help demo build builtin test test-quick test-all test-list soak fuzz check $(CHECKS) bench signing-key dist image release boot-test screenshot plot clean

help: ## Show this list
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 20

demo: build ## Start four virtual Pis, deploy and scale a function, and unplug a Pi
	target/debug/bramble demo --tour

# Selecting the whole workspace gives the dependencies the same features as in the tests, which then reuse this build.
build: ## Build target/debug/bramble and the built-in functions
	$(CARGO) build --locked --workspace --bin bramble --bin fwatchdog --bin functions

# The optimised built-in functions, for benchmarks. Link-time optimisation saves each watchdog a tenth of its memory.
builtin:
	CARGO_PROFILE_RELEASE_LTO=fat RUSTFLAGS="-C target-feature=+crt-static" $(CARGO) build --locked --release --target $(HOST) -p watchdog -p functions
	install -D -t target/builtin target/$(HOST)/release/fwatchdog target/$(HOST)/release/functions

test: ## Run the main tests, with one end-to-end test per component (TIERS="first second" runs those of the gate)
	scripts/test $(TIERS)

test-quick: ## Run the unit tests (CRATE=api limits them to that crate and the crates that use it)
	scripts/tool cargo-nextest nextest run --locked --workspace --lib --bins $(CRATE:%=--filterset 'rdeps(%)')

test-all: ## Run every test, including those that take hours (PART=arm runs one part of scripts/test-all)
	$(if $(PART),,scripts/test first second long)
	scripts/test-all $(PART)

test-list: ## List the tests with their tiers, and the parts of test-all
	@scripts/test list
	@scripts/test-all --list

soak: ## Simulate whole nodes with random faults (HISTORIES=100, SEED=…, NODES=…; LOG=1 prints the logs)
	$(CARGO) build --locked --workspace --example soak
	target/debug/examples/soak --histories $(or $(HISTORIES),100) $(SEED:%=--seed %) $(NODES:%=--nodes %) $(if $(LOG),--log)

fuzz: ## Fuzz our parsers for five minutes each (TARGET=…, TIME=… in seconds; INPUT=… replays one file)
	FUZZ_SECONDS="$(TIME)" FUZZ_INPUT="$(INPUT)" scripts/fuzz $(TARGET)

check: $(CHECKS) ## Check formatting, lints, dependencies, licences, scripts, browser support, workflows and documentation

check-format:
	$(CARGO) fmt --all --check

check-commits:
	scripts/check-commits

check-lints:
	scripts/lint

check-dependencies:
	$(DENY) check licenses sources
	$(DENY) --exclude-dev check --allow unused-wrapper bans
	$(DENY) --exclude-dev --manifest-path controller/cluster/Cargo.toml check --config .config/deny-pure.toml bans
	scripts/check-features

check-modules:
	scripts/check-modules

check-guards:
	scripts/check-guards
	git apply --check tests/planted-bugs.patch

check-tiers:
	scripts/check-tiers

check-scripts:
	scripts/check-scripts
	scripts/read-light --check

check-browsers:
	scripts/tool eslint --config .config/browsers/eslint.config.mjs --no-inline-config web/static web/setup web/templates

check-workflows:
	scripts/tool actionlint -shellcheck "scripts/tool shellcheck" .github/workflows/*.yml

check-appliance:
	scripts/check-pi-gen
	scripts/check-units

check-docs:
	$(CARGO) build --locked --workspace --bins
	scripts/check-docs

bench: ## Measure speed, memory use and writes (PART=density runs only the realistic programs, and compares them with their aims)
	scripts/bench $(PART)

signing-key: ## Print the path of the key that signs updates, and create one if there is none
	@scripts/signing-key create

dist: ## Build release programs and packages for x86_64, arm64 and armv7 in target/dist (ARCH=arm64 builds one)
	BRAMBLE_SIGNING_KEY=$$(scripts/signing-key optional) && export BRAMBLE_SIGNING_KEY && \
		scripts/dist $(ARCH) && scripts/dist-package $(or $(ARCH),x86_64 arm64 armv7)

image: ## Build SD card images in target/images, as root (IMAGE=arm64 or armhf builds one; OPTIONS=… for bramble-image)
	OPTIONS="$(OPTIONS)" scripts/image $(IMAGE)

release: ## Build, sign and verify all downloads in target/releases, as root (needs a signing key; see scripts/release)
	scripts/release

boot-test: ## Boot the images in emulators, which takes hours (IMAGE=… boots one; see scripts/boot-test)
	scripts/test-needs emulators
	$(CARGO) build --locked --release -p image-builder
	for image in $(or $(IMAGE:%=target/images/bramble-%.img),$(wildcard target/images/bramble-*.img),target/images/bramble-arm64.img); do \
		scripts/boot-test $$image || exit 1; done

screenshot: build ## Update the portal screenshots in docs/pictures (PART=race takes one; needs chromium-headless-shell and chromium-driver)
	$(CARGO) run --locked --example screenshot $(PART)

plot: build ## Put a demo under load, and plot calls, replicas and latency in docs/pictures/scaling.svg
	$(CARGO) run --locked --example plot

clean: ## Delete target/
	$(CARGO) clean
