# What can be done with this repository. `make help` lists it.
#
# `make demo` and `make test` each work as the only command on a fresh clone: they build what they need first.

CARGO ?= cargo
PROFILE ?= release
HOST = $(shell rustc -vV | sed -n 's/^host: //p')

.DEFAULT_GOAL := help
.PHONY: help demo build builtin test test-quick test-all test-list soak fuzz check bench dist image boot-test screenshot plot clean

help: ## show this list
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 16

demo: build ## start four virtual Pis, deploy, invoke, scale, unplug one, invoke again
	target/debug/bramble demo --tour

build: builtin
	$(CARGO) build --locked -p bramble

# The files that go into built-in function images: static, because the images hold nothing else; optimised as a whole, which saves each
# watchdog a tenth of its memory.
builtin:
	CARGO_PROFILE_RELEASE_LTO=fat RUSTFLAGS="-C target-feature=+crt-static" $(CARGO) build --locked --profile $(PROFILE) --target $(HOST) -p watchdog -p functions
	mkdir -p target/builtin
	cp target/$(HOST)/$(PROFILE)/fwatchdog target/$(HOST)/$(PROFILE)/functions target/builtin/

test: ## run the tests that every change has to pass (says first what it installs and starts)
	scripts/test

test-quick: ## tell soon after an edit whether it holds (CRATE=… names what was edited)
	scripts/test-quick $(CRATE)

test-all: test ## run all tests, also those that need emulated ARM computers or hours (PART=… for some of these)
	scripts/test-all $(PART)

test-list: ## print the names of all tests, and which command runs them
	@scripts/test --list | sed 's/^/make test      /'
	@scripts/test-all --list | sed 's/^/make test-all  /'

soak: ## simulate whole nodes while things go wrong (HISTORIES=100; SEED=… of the first; NODES=…; LOG=1 prints all)
	$(CARGO) build --locked --workspace --example soak
	target/debug/examples/soak --histories $(or $(HISTORIES),100) $(SEED:%=--seed %) $(NODES:%=--nodes %) $(if $(LOG),--log)

fuzz: ## fuzz our parsers, five minutes each (TARGET=… for some; TIME=… in seconds; INPUT=… runs one file)
	FUZZ_SECONDS="$(TIME)" FUZZ_INPUT="$(INPUT)" scripts/fuzz $(TARGET)

check: ## what has to hold before a change lands: format, lints, arrows between crates, licences
	$(CARGO) fmt --all --check
	scripts/lint
	scripts/check-arrows
	scripts/check-dependencies
	scripts/check-guards
	git apply --check tests/planted-bugs.patch
	scripts/check-scripts
	scripts/check-pi-gen
	scripts/check-units

bench: ## print figures: invocation path beside nginx, memory, start times, bytes per commit
	scripts/bench

dist: ## build what Pis run, and its packages, for x86_64, arm64 and armv7 (ARCH=arm64 builds one), into target/dist
	scripts/dist $(ARCH)
	scripts/dist-package $(or $(ARCH),x86_64 arm64 armv7)

image: ## build SD-card images into target/images (root; IMAGE=arm64 or armhf for one; OPTIONS=… to bramble-image)
	OPTIONS="$(OPTIONS)" scripts/image $(IMAGE)

boot-test: ## boot the images in emulated computers and Pis (three quarters of an hour; needs the packages in scripts/boot-test; IMAGE=… for one)
	$(CARGO) build --locked --release -p image-builder
	for image in $(or $(IMAGE:%=target/images/bramble-%.img),$(wildcard target/images/bramble-*.img),target/images/bramble-arm64.img); do \
		scripts/boot-test $$image || exit 1; done

screenshot: build ## draw the portal's pictures in docs/pictures/ (needs chromium-headless-shell and chromium-driver)
	$(CARGO) run --locked -p tests --example screenshot

plot: build ## run a loop of calls on a demo, and draw load, replicas and latency as docs/pictures/scaling.svg
	$(CARGO) run --locked -p tests --example plot

clean:
	$(CARGO) clean
