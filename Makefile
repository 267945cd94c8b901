# Every command for daily work. CONTRIBUTING.md explains them.
SHELL := /bin/bash
CONFIGURATION ?= Release
ARGS ?=
SECONDS_TO_FUZZ ?= 60
SEEDS ?= 2000
SEED ?=
SCENARIO ?=
HOURS ?=
KAFKA ?=
BUG ?=
N ?= 3
PORT ?= 9092
DIR ?= ./data/cluster
# Set to anything if everything is already built, to skip the build.
BUILT ?=
ALL ?=
# A directory that an earlier "make multi-call" has filled. The steps of a release then take its programs.
NATIVE_PROGRAMS ?=

DOTNET := DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 dotnet
# On few cores, the compilers spend much of their time in the server collector and in profiling their own code.
# The size is hexadecimal; the native compiler does not accept the prefix 0x.
COMPILE := DOTNET_gcServer=0 DOTNET_gcConcurrent=0 DOTNET_GCgen0size=10000000 DOTNET_TieredPGO=0 $(DOTNET)
# Only "make build" needs the analyzers.
PUBLISH := RunAnalyzers=false $(COMPILE) publish
RUN := $(DOTNET) run $(if $(BUILT),--no-build) -c $(CONFIGURATION)
SERVER := artifacts/server/logcluster
PROGRAMS := $(abspath $(or $(NATIVE_PROGRAMS),artifacts/multi-call))
NAME_PROGRAMS = for name in logcluster logctl; do ln -f artifacts/$@/LogCluster.MultiCall artifacts/$@/$$name || exit 1; done
RELEASE_VERSION := $(shell sed -n 's|.*<Version>\(.*\)</Version>.*|\1|p' Directory.Build.props)
APP := src/programs/LogCluster.WebConsole/app
NODE_MODULES := $(APP)/node_modules/.package-lock.json tests/console/node_modules/.package-lock.json
CSHARPIER_VERSION := 1.4.0
CSHARPIER := artifacts/csharpier/$(CSHARPIER_VERSION)/csharpier
UNIT_TESTS := $(filter-out %.Interop.Tests,$(patsubst tests/%/,tests/%,$(wildcard tests/LogCluster.*.Tests/)))

.PHONY: help build server logctl test golden run cluster quickstart dist dist-arm64 image sim fuzz chaos compare bench lint format cover ci ci-long helm-test chart-values setup-link setup-dist setup-helm setup-clients setup-test

help: ## List the available targets
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 15

build: console ## Build all projects; warnings are errors
	$(COMPILE) build LogCluster.sln -c $(CONFIGURATION)

server: setup-link console ## Build the native server binary in artifacts/server
	@$(if $(BUILT),,$(PUBLISH) src/programs/LogCluster.Server -c $(CONFIGURATION) -r linux-x64 -o artifacts/server -v quiet)

logctl: setup-link console ## Build the native logctl binary in artifacts/logctl
	@$(if $(BUILT),,$(PUBLISH) src/programs/LogCluster.Cli -c $(CONFIGURATION) -r linux-x64 -o artifacts/logctl -v quiet)

.PHONY: console console-test
console: artifacts/console/index.html.gz ## Bundle the web console, which both binaries embed
	@:

artifacts/console/index.html.gz: $(firstword $(NODE_MODULES)) $(APP)/../openapi.json $(wildcard $(APP)/*.*) $(shell find $(APP)/src -type f ! -name '*.d.ts')
	@cd $(APP) && npm run --silent build

%/node_modules/.package-lock.json: %/package-lock.json
	@src/packaging/install node
	@cd $* && npm ci --silent

console-test: setup-test server logctl ## Test the console in Chromium against real nodes; SCREENSHOTS=/DIR saves each view
	@cd tests/console && npm test --silent -- $(ARGS)

setup-link:
	@src/packaging/install link

dist-arm64: dist ## Also package both binaries for 64-bit ARM
	@src/packaging/install arm64
	@$(PUBLISH) src/programs/LogCluster.MultiCall -c $(CONFIGURATION) -r linux-arm64 -o artifacts/arm64/programs -v quiet -p:RuntimeIdentifiers=linux-arm64 \
	  -p:ArtifactsPath=$(CURDIR)/artifacts/arm64 -p:CppCompilerAndLinker=clang -p:ObjCopyName=aarch64-linux-gnu-objcopy
	@src/packaging/build $(PROGRAMS) artifacts/dist arm64 artifacts/arm64/programs/LogCluster.MultiCall

setup-dist:
	@src/packaging/install dist

setup-clients:
	@src/packaging/install clients

setup-test: $(NODE_MODULES) tests/setup/azurite/node_modules/.package-lock.json
	@src/packaging/install all
	@src/packaging/install minio-server
	@tests/setup/kafka-classes

run: server ## Run a node; ARGS="--set listeners=PLAINTEXT://127.0.0.1:19192 --set log.dirs=DIR"
	@exec $(SERVER) $(ARGS)

cluster: server ## Run a local cluster; N=3 PORT=9092 DIR=./data/cluster ARGS="--set ..."
	@exec $(SERVER) dev --nodes $(N) --port $(PORT) --dir $(DIR) $(ARGS)

quickstart: ## Start a local-only development node with data in ./data; PORT=9092 sets the port, N=3 starts three nodes
	@exec src/packaging/quickstart dev --port $(PORT) $(if $(filter command,$(origin N)),--nodes $(N)) $(ARGS)

dist: setup-dist multi-call ## Build and test the installation packages in artifacts/dist
	@rm -rf artifacts/dist
	@src/packaging/build $(PROGRAMS) artifacts/dist
	@src/packaging/try-dist artifacts/dist 19092

.PHONY: setup-image image-test release release-test
setup-image:
	@src/packaging/install image

.PHONY: multi-call test-programs
multi-call: setup-link console
ifeq ($(NATIVE_PROGRAMS),)
	@$(PUBLISH) src/programs/LogCluster.MultiCall -c $(CONFIGURATION) -r linux-x64 -o artifacts/multi-call -v quiet
	@$(NAME_PROGRAMS)
endif

# For make ci: the same code, compiled in less time; see src/NativeProgram.props.
test-programs: setup-link console
	@rm -rf artifacts/$@
	@$(PUBLISH) src/programs/LogCluster.MultiCall -c $(CONFIGURATION) -r linux-x64 -o artifacts/$@ -v quiet -p:ForTests=true
	@$(NAME_PROGRAMS)

image: setup-image multi-call ## Build the container images in artifacts/image without Docker, and test the default image
	@rm -rf artifacts/image
	@src/packaging/image $(RELEASE_VERSION) artifacts/image amd64 $(PROGRAMS)/logcluster
	@src/packaging/try-image artifacts/image/logcluster-$(RELEASE_VERSION)-image-amd64.tar.xz 19094

image-test: image packages ## Test the images with podman, Compose, Testcontainers and the examples; ARGS=PATTERN selects tests
	@for tools in all podman docker-compose; do src/packaging/install $$tools || exit 1; done
	@PATH="$(PROGRAMS):$$PATH" tests/containers/run $(RELEASE_VERSION) '$(ARGS)'

release: ## Build the release artifacts for the current tag in artifacts/release; IMAGE_REPOSITORY=REGISTRY/logcluster
	@src/packaging/release $(RELEASE_VERSION) $(PROGRAMS)

.PHONY: sbom
sbom: $(if $(BUILT),,test-programs) ## Write and check the bill of materials of the binaries, without an image, in artifacts/logcluster.cdx.json
	@src/packaging/install syft
	@PATH=$$PATH:$(CURDIR)/artifacts/syft/bin; \
	  if command -v syft >/dev/null; then src/packaging/sbom $(RELEASE_VERSION) x64 >artifacts/logcluster.cdx.json; \
	  else echo "The SBOM is not checked: install syft or micromamba."; fi

release-test: ## Run or resume all release checks, with or without a tag; STEPS="release image-test" selects checks, STEPS=status lists results
	@src/packaging/release-test $(STEPS)

setup-helm:
	@src/packaging/install helm

helm-test: setup-helm $(if $(KUBE_CONTEXT),setup-clients console,$(if $(KUBE_MINI),setup-test multi-call)) ## Test chart installation, failures, upgrades and scaling on Kubernetes; KUBE_CONTEXT=NAME KUBE_IMAGE=REPOSITORY:TAG
	@$(if $(KUBE_CONTEXT)$(KUBE_MINI),,$(error Specify a Kubernetes cluster with KUBE_CONTEXT and KUBE_IMAGE; see CONTRIBUTING.md))
	@$(if $(KUBE_CONTEXT),,previous=$$(tests/setup/previous-release) && PREVIOUS_RELEASE=$$previous NATIVE_PROGRAMS=$(PROGRAMS)) KUBERNETES_TESTS=yes \
	  RunAnalyzers=false $(DOTNET) test tests/LogCluster.Interop.Tests -c $(CONFIGURATION) --logger 'console;verbosity=detailed' \
	    --filter 'FullyQualifiedName~Interop.Kubernetes$(if $(ARGS),&($(ARGS)))'

.PHONY: packages packages-test
packages: console ## Build the NuGet packages (LogCluster.Testing, LogCluster.Aspire.Hosting and the logctl tool) in artifacts/packages
	@rm -rf artifacts/packages
	@for project in src/programs/LogCluster.{Testing,Aspire.Hosting,Cli}; do \
	  $(DOTNET) restore $$project -v quiet && ImageTag=$(RELEASE_VERSION) RunAnalyzers=false $(COMPILE) pack $$project --no-restore -o artifacts/packages -v quiet || exit 1; \
	done

packages-test: packages ## Install the NuGet packages in an empty directory, and run the sample tests from docs/examples/testing
	@src/packaging/try-packages artifacts/packages tool testing

.PHONY: docs
docs: ## Generate docs/reference from the code
	@for program in Server Cli; do \
	  LOGCLUSTER_UPDATE_SNAPSHOTS=1 $(DOTNET) test tests/LogCluster.$$program.Tests -c $(CONFIGURATION) $(if $(BUILT),--no-build) \
	    --filter FullyQualifiedName~ReferencePageTests || exit 1; \
	done

.PHONY: site
site: ## Build the searchable documentation site in artifacts/site
	@src/packaging/install site
	@src/packaging/site artifacts/site
	@node src/packaging/site-check.js artifacts/site

chart-values: ## Regenerate the values table in the Helm chart README
	@src/packaging/chart-values helm/logcluster >artifacts/values.md && mv artifacts/values.md helm/logcluster/README.md

test: ## Run the fast tests and a smoke test per client; ALL=yes adds the slow tests and uses the native binaries
	@$(if $(BUILT),,$(MAKE) --no-print-directory $(if $(ALL),setup-test setup-helm server logctl,setup-clients console))
	@$(if $(BUILT),,RunAnalyzers=false $(COMPILE) build tests/Tests.slnf -c $(CONFIGURATION) -v minimal)
	@tests/setup/run-tests $(CONFIGURATION) $(if $(ALL),all,short)

golden: ## Check our formats against fixtures that Apache Kafka wrote; LOGCLUSTER_GOLDEN=DIR selects other fixtures
	@$(RUN) --project tests/LogCluster.Golden

sim: ## Run the simulator with SEEDS=2000 seeds; SEED=7 replays one seed with its trace
	@$(RUN) --project tests/LogCluster.Simulation.Runner -- $(if $(SEED),--seed $(SEED),--seeds $(SEEDS)) $(ARGS)

fuzz: ## Fuzz the decoder and a real node with malformed and oversized Kafka, AMQP and RocketMQ input; SECONDS_TO_FUZZ=60
	@$(RUN) --project tests/LogCluster.Fuzz -- --seconds $$(($(SECONDS_TO_FUZZ) / 5)) $(ARGS)
	@$(RUN) --project tests/LogCluster.Fuzz -- --seconds $$(($(SECONDS_TO_FUZZ) / 5)) --nodes 1 $(ARGS)
	@$(RUN) --project tests/LogCluster.Fuzz -- --seconds $$(($(SECONDS_TO_FUZZ) / 5)) --costs all $(ARGS)
	@$(RUN) --project tests/LogCluster.Fuzz -- --seconds $$(($(SECONDS_TO_FUZZ) / 5)) --protocol amqp $(ARGS)
	@$(RUN) --project tests/LogCluster.Fuzz -- --seconds $$(($(SECONDS_TO_FUZZ) / 5)) --protocol rocketmq $(ARGS)

chaos: setup-test server ## Inject faults into three nodes under client load for five minutes; HOURS=2, SEED=7, SCENARIO=kills,disks, KAFKA=yes, BUG=NAME
	@$(if $(BUILT),,for project in LogCluster.Chaos $(if $(BUG),LogCluster.BuggyNode); do $(DOTNET) build chaos-tests/$$project -c Release -v quiet --nologo || exit 1; done)
	@CHAOS_BUG=$(BUG) chaos-tests/run $(if $(SCENARIO),--scenario $(SCENARIO)) $(if $(SEED),--seed $(SEED)) $(if $(HOURS),--hours $(HOURS)) $(if $(KAFKA),--kafka yes)

compare: server ## Compare admin, group and transaction responses with Apache Kafka; requires KAFKA_HOME or tests/setup/fetch-kafka
	@tests/setup/compare $(CONFIGURATION)

.PHONY: compare-amqp
compare-amqp: server ## Compare the responses to 1,000 AMQP method sequences with RabbitMQ; ARGS="--nodes 3"
	@$(RUN) --project tests/LogCluster.AmqpComparison -- $(ARGS)

.PHONY: frameworks
frameworks: server tests/frameworks/node_modules/.package-lock.json ## Test five RabbitMQ frameworks against three nodes, against RabbitMQ, and during node failures; ARGS="celery kills"
	@src/packaging/install frameworks
	@$(DOTNET) run -c $(CONFIGURATION) --project tests/frameworks -- $(ARGS)

bench: setup-test $(if $(NATIVE_PROGRAMS),console,server logctl) ## Run the benchmarks for 15 minutes; ARGS=report rewrites bench/RESULTS.md, and bench/README.md lists other suites
	@bench/run $(ARGS)

$(CSHARPIER):
	@$(DOTNET) tool install csharpier --version $(CSHARPIER_VERSION) --tool-path $(@D) >/dev/null

lint: $(CSHARPIER) $(NODE_MODULES) ## Check formatting and terminology; every build checks the code style
	@dotnet test tests/LogCluster.Architecture.Tests -c Release $(if $(BUILT),--no-build) -v quiet --filter TidinessTests.Texts
	@echo "README.md has $$(wc -c <README.md) bytes."
	@$(CSHARPIER) check --no-msbuild-check src tests bench chaos-tests docs
	@cd $(APP) && npm run --silent check
	@cd tests/console && npm run --silent format -- --check && npm run --silent lint
	@src/packaging/install actionlint
	@PATH=$$PATH:$(CURDIR)/artifacts/actionlint/bin; \
	  if command -v actionlint >/dev/null; then actionlint; else echo "The workflows are not checked: install actionlint or micromamba."; fi

format: $(CSHARPIER) $(NODE_MODULES) ## Format the code
	@$(CSHARPIER) format --no-msbuild-check src tests bench chaos-tests docs
	@cd tests/console && npm run --silent format -- --write

cover: ## Measure unit test line coverage in artifacts/coverage
	@tests/setup/cover $(UNIT_TESTS)

ci: ## Run all required pre-merge checks
	@tests/setup/ci

ci-long: ## Run ci plus the long tests, more seeds, and an hour of fuzzing
	@$(MAKE) --no-print-directory site
	@LONG=yes SEEDS=$(SEEDS) tests/setup/ci
	@$(MAKE) --no-print-directory fuzz BUILT=yes SECONDS_TO_FUZZ=3600 ARGS="--nodes 3"
	@# With --nodes, "make fuzz" omits the decoders.
	@$(DOTNET) run --no-build -c $(CONFIGURATION) --project tests/LogCluster.Fuzz -- --seconds 600
