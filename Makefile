# `make help` lists the verbs marked with ##, and `make help ALL=1` also those marked with #.
# A verb that depends on `deps` always runs, so it needs no .PHONY.

PYTHON ?= $(shell command -v python$(file < .python-version) || echo python3)
BIN := .venv/bin
RUN := $(BIN)/python -m
CPUS := $(shell nproc)
# Servers and tests start hundreds of times, and faster with cached bytecode.
unexport PYTHONDONTWRITEBYTECODE
.PHONY: help run stop deps

# A PYTHON that you name replaces a .venv of another Python. Otherwise, only one that is too old is replaced.
IDENTITY := -c 'import os, sys; print(os.path.realpath(sys.base_prefix), sys.version)'
ifneq ($(origin PYTHON),file)
ifneq ($(shell $(PYTHON) $(IDENTITY)),$(shell $(BIN)/python $(IDENTITY) 2>/dev/null || echo none))
RECREATE := --recreate
.PHONY: .venv/.installed
endif
endif

help:
	@awk -F ':.* #+ ' '/^[a-z0-9-]+:.* $(if $(ALL),#+,##) /{printf "  make %-16s %s\n", $$1, $$2}' Makefile
	@$(if $(ALL),,echo; echo "For all verbs: make help ALL=1")

# Trying it
run: ## start a simulated cloud of three servers in ./zone; needs no root
	@$(PYTHON) -m tools.envs.deps --runtime $(RECREATE)
	@$(BIN)/oned demo --dir zone --examples
stop: ## stop the servers of `make run`, and keep their data
	@$(BIN)/oned zone down --dir zone
up: deps ## start a zone of three servers on kind, or on the cluster of KUBECONFIG
	$(RUN) tools.envs.cluster up
cloud: deps ## add two hypervisors and a VM to that zone, or to a local one (ZONE=./zone)
	$(RUN) tools.envs.cloud up
down: deps registry-down ## remove what `make up`, `make cloud` and `make registry` created
	-$(RUN) tools.envs.cloud down
	$(RUN) tools.envs.cluster down
hosts: deps # start only the two hypervisors, to register them yourself
	$(RUN) tools.envs.cloud hosts
cloud-down: deps # remove the hypervisors and their VMs, and keep the zone
	$(RUN) tools.envs.cloud down
registry: deps # start kind without an operator, and a registry at localhost:5001 that its nodes reach too
	$(RUN) tools.envs.registry up
registry-down: deps # stop that registry, and delete its content
	$(RUN) tools.envs.registry down

# Testing. tests/parts lists the PARTS. Verbs that run pytest directly take PYTEST_ARGS="-k quorum -x".
test: deps ## run ruff, unit tests, the simulator and three real servers, in five minutes; needs only Python
	$(RUN) tools.test $(or $(PARTS),quick)
lint: deps ## check format, lint, types, import contracts, searches of XML, new JavaScript, generated files and the manual's links
	$(RUN) tools.lint
test-system: deps ## test real processes and hosts, the chart and kind; needs root, Go, Node.js and micromamba (PARTS=processes)
	$(RUN) tools.test $(or $(PARTS),system)
test-all: deps ## run the other parts that have not passed with their present inputs (PARTS="guests sweep")
	$(RUN) tools.test $(or $(PARTS),due)
test-status: deps ## print the last result of each of those parts
	@$(RUN) tools.test_status
acceptance: deps ## take a VM of TEMPLATE=name through its life cycle in your own zone (PORT=22, FENCE=host, NEEDS=nfs)
	$(RUN) proof.acceptance --template "$(or $(TEMPLATE),$(error name a VM template of your zone: TEMPLATE=name))" --needs $(NEEDS) \
	  $(if $(PORT),--port "$(PORT)") $(if $(FENCE),--fence "$(FENCE)") $(if $(SSH),--ssh "$(SSH)") $(if $(MINUTES),--minutes "$(MINUTES)")
# These tests need only the cluster's API and a NodePort, and break no node.
ANY_CLUSTER := ready_zone leader_pod_killed lost_volume rolling_update grow_and_shrink hibernate
test-cluster: deps # install the operator on the spare cluster of KUBECONFIG, and test zones there (IMAGE_REGISTRY=host/path)
	$(if $(and $(KUBECONFIG),$(IMAGE_REGISTRY)),,$(error set KUBECONFIG and IMAGE_REGISTRY))
	@case "$$(kubectl config current-context)" in kind-*) echo "this is a kind cluster: use make e2e" >&2; exit 1;; esac
	CI=true ONEZONE_E2E_ANY_CONTEXT=1 $(BIN)/pytest $(ANY_CLUSTER:%=tests/e2e/test_%.py) -m e2e -k "not kill_process_of_pod and not bad_image" -v -s $(PYTEST_ARGS)
test-times: test # then write the time of each of its files to proof/results/test-times.csv
	$(RUN) tools.test_times
costs: deps # count the calls, SQL and log bytes of common operations (COST_ARGS="--functions --write-budgets")
	$(RUN) tests.costs $(COST_ARGS)
test-newest: deps # test with the newest dependencies, in build/newest (BOUNDS=ignore goes beyond their upper bounds)
	$(RUN) tools.envs.newest --bounds $(or $(BOUNDS),keep)
	build/newest/bin/python -m tools.test $(or $(PARTS),unit smoke long-unit)
prepare: deps # install and build what tests need, to run pytest yourself (PARTS=apiserver)
	$(RUN) tools.test --prepare $(or $(PARTS),system slow)
unit: deps # run the tests that only compute
	$(BIN)/pytest proof/tests tests -m "not integration and not e2e" -q -n $(CPUS) --hypothesis-profile=ci $(PYTEST_ARGS)
integration: prepare # run the tests of real servers, network namespaces and clients
	$(BIN)/pytest proof/tests tests -m "integration and not e2e" -q -n $(shell expr 2 \* $(CPUS)) $(PYTEST_ARGS)
e2e: prepare # run the tests on Kubernetes (E2E_WORKERS=4 with eight cores; on two, workers miss deadlines)
	$(BIN)/pytest tests/e2e -m e2e -v -s -n $(or $(E2E_WORKERS),0) $(PYTEST_ARGS)
failover: deps # fail the leader 20 times in each way, and measure at MetalLB's address (KILLS=n)
	$(BIN)/pytest tests/e2e/test_failover_time.py -m e2e -s --kills $(or $(KILLS),20) $(PYTEST_ARGS)
soak: deps # scale, roll and kill at random under a writing client (SOAK_STEPS=30, SOAK_SEED=1)
	$(BIN)/pytest tests/e2e/test_soak.py -m e2e -s --soak-steps $(or $(SOAK_STEPS),30) --soak-seed $(or $(SOAK_SEED),1) $(PYTEST_ARGS)
test-databases: deps # run the tests of MariaDB, and repeat those of real zones and chaos with it
	$(RUN) lab.apt ip mariadbd mariadb-dump
	ONEZONE_RANDOM_CALLS=10000 $(BIN)/pytest tests/oned/storage/test_mysql.py tests/oned/processes/test_zone_with_mysql.py -q $(PYTEST_ARGS)
	ONEZONE_BACKEND=mysql $(BIN)/pytest $(shell grep -l "import LocalZone" tests/oned/processes/test_*.py) -q -n $(CPUS) $(PYTEST_ARGS)
	$(RUN) proof.chaos --mariadb --servers 3 --seconds $(or $(SECONDS_OF_CHAOS),240)
sim: deps # simulate 2,000 seeds without VMs and with them, federations, then the sweep (SEEDS=A:B)
	$(RUN) proof.sim --seeds $(or $(SEEDS),0:2000)
	$(RUN) proof.sim --cloud --seeds $(or $(SEEDS),0:2000)
	$(RUN) proof.sim --series --seeds $(or $(SEEDS),0:500)
	$(RUN) proof.sim --restores --seeds $(or $(SEEDS),0:500)
	$(RUN) proof.sim --federation --seeds $(or $(SEEDS),0:500)
	$(RUN) proof.sim --fitness --seeds $(or $(SEEDS),0:500)
	$(RUN) proof.sim --fitness --cloud --seeds $(or $(SEEDS),0:200)
	$(RUN) proof.sim --shared --seeds $(or $(SEEDS),0:500)
	$(RUN) proof.sim.cloud.sweep
mutants: deps # put each named fault into the source, and check that it is found
	$(RUN) proof.mutants
exhaust: deps # visit every reachable state of a small zone
	$(RUN) proof.exhaust
chaos: deps # run real servers under kills, partitions and full disks (SECONDS_OF_CHAOS=600)
	$(RUN) proof.chaos --seconds $(or $(SECONDS_OF_CHAOS),600)
endurance: deps # keep one zone at work through an upgrade, maintenance and faults (MINUTES=90, SEED=1)
	$(RUN) lab.hostlab prepare
	$(RUN) proof.endurance --minutes $(or $(MINUTES),90) --seed $(or $(SEED),1) $(if $(MINUTES),,--write-table)
chaos-cloud: deps # run every operation under every fault of the leader, on real hypervisors (SEED=n)
	$(RUN) lab.hostlab prepare
	$(RUN) proof.cloud --seed $(or $(SEED),1)

# Measuring. Options go into BENCH_ARGS; --write-table saves the result in benchmarks/results.
WHAT := throughput
bench.throughput = $(RUN) benchmarks
bench.turns      = $(RUN) benchmarks.turns
bench.compare    = $(RUN) benchmarks.compare $(or $(AGAINST),HEAD)
bench.overhead   = $(RUN) benchmarks.overhead
bench.images     = $(RUN) benchmarks.images
bench.outages    = $(RUN) lab.apt ip && $(RUN) benchmarks.outages
bench.clients    = $(RUN) lab.apt ip && $(RUN) benchmarks.clients
bench.stability  = $(RUN) lab.apt ip && $(RUN) benchmarks.stability
bench.scale      = $(RUN) benchmarks.large_zone
bench.wide       = $(RUN) benchmarks.wide $(if $(AGAINST),--against $(AGAINST))
bench.fleet      = $(RUN) benchmarks.fleet
bench.recovery   = $(RUN) benchmarks.recovery
bench.cloud      = $(RUN) lab.hostlab prepare && $(RUN) benchmarks.cloud
bench.migration  = $(RUN) lab.hostlab prepare && $(RUN) benchmarks.migration
bench.encryption = $(RUN) lab.hostlab prepare && $(RUN) benchmarks.migration_encryption
bench.firewall   = $(RUN) lab.hostlab prepare && $(RUN) benchmarks.firewall
bench.gateways   = $(RUN) lab.hostlab prepare && $(RUN) benchmarks.gateways
bench.import     = $(RUN) lab.apt mariadbd mariadb-dump && $(RUN) benchmarks.importing
bench.federation = $(RUN) benchmarks.federation
bench.console    = $(RUN) lab.apt chromium && $(RUN) benchmarks.console
bench.metrics    = $(RUN) benchmarks.cloud_metrics
bench.usage      = $(RUN) benchmarks.usage
bench.logins     = $(RUN) benchmarks.logins
bench.connections = $(RUN) benchmarks.connections
bench.operator   = $(RUN) lab.goprograms kube helm && $(RUN) benchmarks.scale
bench: deps ## measure WHAT=throughput (default), turns, compare, overhead, images, outages, clients, stability, scale, wide, fleet, recovery, cloud, migration, encryption, firewall, gateways, import, federation, console, metrics, usage, logins, connections or operator
	$(or $(bench.$(WHAT)),$(error no benchmark is named "$(WHAT)": see make help)) $(BENCH_ARGS)
bench-compare bench-scale bench-cloud bench-migration bench-firewall bench-import bench-console bench-operator: bench-%: deps
	$(bench.$*) $(BENCH_ARGS)

# Generating and building
docs: deps ## write the generated pages of docs/reference
	$(RUN) tools.generate docs
site: deps ## build the manual as a site with search, in build/site/html; fails on a broken link
	$(RUN) tools.site
screenshots: deps # take the manual's pictures of the console again
	$(RUN) lab.apt chromium
	$(RUN) tools.site.screenshots
generate: deps ## write every generated file: SQL tables, CRDs and those of `make docs`
	$(RUN) tools.generate
crds tables: deps
	$(RUN) tools.generate $@
check-generated: deps # fail if a generated file is out of date
	$(RUN) tools.generate --check
image: deps # build the images whose sources have changed
	$(RUN) tools.artifacts.images
package: deps # build the .deb and the .rpm of oned, in dist/; needs Go and micromamba (PACKAGE_ARGS="--only deb")
	$(RUN) tools.artifacts.packages $(PACKAGE_ARGS)
sbom: deps # write bills of materials (CycloneDX) and a list of licences to dist/sbom
	$(RUN) tools.artifacts.sbom
release: deps ## build a release from a clean checkout into dist/; needs Docker, skopeo, Helm, Go and micromamba (TAG=v1.2.3)
	$(RUN) tools.artifacts.release --tag "$(TAG)"
publish: deps ## push dist/ to REGISTRY=host/path, and sign it with COSIGN_KEY=file (MERGE=<dist/ of another architecture>)
	$(RUN) tools.artifacts.publish --registry "$(REGISTRY)" --key "$(COSIGN_KEY)" --replace "$(REPLACE)" --merge $(MERGE)
lock: deps # resolve the dependencies again (LOCK_ARGS=--upgrade)
	requirements/lock $(LOCK_ARGS)
deps: .venv/.installed # create .venv with the locked development requirements; installs no system package
.venv/.installed: .python-version requirements/dev.txt oned/pyproject.toml operator/pyproject.toml
	$(PYTHON) -m tools.envs.deps $(RECREATE)
