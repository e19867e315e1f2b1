# The verbs that one types. `make help` lists them; each is one line, and what it does is in tools/.
# The distribution's Python if it will do (3.11 with venv): version managers build without optimisation, and tests take 1.5 times as long.
PYTHON ?= $(shell /usr/bin/python3 -c 'import ensurepip, tomllib; print("/usr/bin/python3")' 2>/dev/null || echo python3)
BIN := .venv/bin
# pytest's own options, for example: make unit PYTEST_ARGS="-k quorum -x"
PYTEST_ARGS ?=
# Processes that share one cluster. On two cores more than one misses promises in seconds; with eight, try four.
E2E_WORKERS ?= 0
SUITES := proof/tests tests
# Processes that run tests: one a CPU; twice as many where tests mostly wait.
CPUS := $(shell nproc)
# Servers and tests start hundreds of times, each time faster when Python keeps what it compiled.
unexport PYTHONDONTWRITEBYTECODE
.DEFAULT_GOAL := help
.PHONY: help run stop test-all deps prepare up cloud hosts cloud-down down test test-system test-databases lint unit integration e2e sim mutants exhaust chaos chaos-cloud bench bench-compare bench-cloud bench-migration bench-import bench-console bench-firewall bench-scale bench-operator image package sbom lock crds tables docs generate check-generated failover soak

help:             ## list the verbs
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

run:              ## a cloud to try, in ./zone: three servers, simulated hosts and running VMs; needs no root
	@$(PYTHON) -m tools.envs.deps --runtime
	@$(BIN)/oned demo --dir zone

stop:             ## stop the servers of `make run`; their data stays
	@$(BIN)/oned zone down --dir zone

deps: .venv/.installed  ## create .venv with the locked development requirements; installs no system package
.venv/.installed: requirements/dev.txt oned/pyproject.toml operator/pyproject.toml
	$(PYTHON) -m tools.envs.deps

up: deps          ## a running three-server zone: cluster (or KUBECONFIG's), images, operator, OneZone
	$(BIN)/python -m tools.envs.cluster up

cloud: deps       ## two hypervisors on this machine and a first VM, after `make up` or for a local zone (ZONE=./zone)
	$(BIN)/python -m tools.envs.cloud up

hosts: deps       ## only the two hypervisors, to register them yourself
	$(BIN)/python -m tools.envs.cloud hosts

cloud-down: deps  ## take away the hypervisors and their VMs; the zone stays
	$(BIN)/python -m tools.envs.cloud down

down: deps        ## take away what `make up` and `make cloud` made
	-$(BIN)/python -m tools.envs.cloud down
	$(BIN)/python -m tools.envs.cluster down

test: deps        ## ruff, unit tests, the simulator and three real servers, in five minutes; needs only Python
	$(BIN)/python -m tools.test $(or $(PARTS),quick)

test-system: deps ## real processes and hosts, the chart and kind; needs root and Go (PARTS=processes for some of it)
	$(BIN)/python -m tools.test $(or $(PARTS),system)

test-all: deps    ## the other tests, the sweep and the mutants, in parts of under 30 minutes (PARTS="guests sweep")
	$(BIN)/python -m tools.test $(or $(PARTS),slow)

prepare: deps     ## install and build what tests need, to run pytest yourself (PARTS=apiserver)
	$(BIN)/python -m tools.test --prepare $(or $(PARTS),system slow)

lint: deps        ## format, lint, types, import contracts, generated files
	$(BIN)/python -m tools.lint

unit: deps        ## tests that only compute
	$(BIN)/pytest $(SUITES) -m "not integration and not e2e" -q -n $(CPUS) --hypothesis-profile=ci $(PYTEST_ARGS)

integration: prepare  ## tests on real servers, network namespaces and clients
	$(BIN)/pytest $(SUITES) -m "integration and not e2e" -q -n $(shell expr 2 \* $(CPUS)) $(PYTEST_ARGS)

test-databases: deps  ## tests with MariaDB, and those of real zones and chaos again with it
	$(BIN)/python -m lab.apt ip mariadbd mariadb-dump
	ONEZONE_RANDOM_CALLS=10000 $(BIN)/pytest tests/oned/storage/test_mysql.py tests/oned/processes/test_zone_with_mysql.py -q $(PYTEST_ARGS)
	ONEZONE_BACKEND=mysql $(BIN)/pytest $(shell grep -l "import LocalZone" tests/oned/processes/test_*.py) -q -n $(CPUS) $(PYTEST_ARGS)
	$(BIN)/python -m proof.chaos --mariadb --servers 3 --seconds $(or $(SECONDS_OF_CHAOS),240)

e2e: prepare      ## tests on a real Kubernetes; skipped loudly where none can be had, a failure with CI=true
	$(BIN)/pytest tests/e2e -m e2e -v -s -n $(E2E_WORKERS) $(PYTEST_ARGS)

sim: deps         ## the simulator: 2,000 seeds without VMs and with them, then the sweep (SEEDS=A:B)
	$(BIN)/python -m proof.sim --seeds $(or $(SEEDS),0:2000)
	$(BIN)/python -m proof.sim --cloud --seeds $(or $(SEEDS),0:2000)
	$(BIN)/python -m proof.sim --series --seeds $(or $(SEEDS),0:500)
	$(BIN)/python -m proof.sim.cloud.sweep

mutants: deps     ## every named fault put into the source, each of which the simulator must find
	$(BIN)/python -m proof.mutants

exhaust: deps     ## every reachable state of a small zone
	$(BIN)/python -m proof.exhaust

chaos: deps       ## ten minutes of real processes under kills, partitions and full disks (SECONDS_OF_CHAOS=n)
	$(BIN)/python -m proof.chaos --seconds $(or $(SECONDS_OF_CHAOS),600)

chaos-cloud: deps ## every operation on VMs and images under every fault of the leader, on real hypervisors (SEED=n)
	$(BIN)/python -m lab.hostlab prepare
	$(BIN)/python -m proof.cloud --seed $(or $(SEED),1)

failover: deps    ## 20 kills of the leader, measured through MetalLB's address (KILLS=n)
	$(BIN)/pytest tests/e2e/test_failover_time.py -m e2e -s --kills $(or $(KILLS),20) $(PYTEST_ARGS)

soak: deps        ## 30 random steps of size, roll and kill under a writing client (SOAK_STEPS=n, SOAK_SEED=n)
	$(BIN)/pytest tests/e2e/test_soak.py -m e2e -s --soak-steps $(or $(SOAK_STEPS),30) --soak-seed $(or $(SOAK_SEED),1) $(PYTEST_ARGS)

bench: deps       ## speed and cost beside etcd, dqlite and PySyncObj on this machine
	$(BIN)/python -m benchmarks

bench-compare: deps ## is oned slower than at an earlier commit? Five runs of each, in turns (AGAINST=commit)
	$(BIN)/python -m benchmarks.compare $(or $(AGAINST),HEAD) $(BENCH_ARGS)

bench-cloud: deps ## how soon an order continues after a failover, and a VM answers (BENCH_ARGS=--write-table)
	$(BIN)/python -m lab.hostlab prepare
	$(BIN)/python -m benchmarks.cloud $(BENCH_ARGS)

bench-migration: deps ## how long a guest is silent in a live migration, beside virsh (BENCH_ARGS=--write-table)
	$(BIN)/python -m lab.hostlab prepare
	$(BIN)/python -m benchmarks.migration $(BENCH_ARGS)

bench-import: deps ## the time and memory of onedb import for 20,000 VMs
	$(BIN)/python -m lab.apt mariadbd mariadb-dump
	$(BIN)/python -m benchmarks.importing

bench-console: deps ## how soon the console's pages appear with 20,000 VMs, and what 50 open ones cost
	$(BIN)/python -m lab.apt chromium
	$(BIN)/python -m benchmarks.console $(BENCH_ARGS)

bench-firewall: deps ## how soon a rule change is in force on 1,000 taps
	$(BIN)/python -m lab.hostlab prepare
	$(BIN)/python -m benchmarks.firewall

bench-scale: deps ## 20,000 VMs on 1,250 dummy hosts, beside release 0.2 (BENCH_ARGS=--write-table)
	$(BIN)/python -m benchmarks.large_zone $(BENCH_ARGS)

bench-operator: deps ## 300 zones on one operator: a real API server, simulated servers (BENCH_ARGS=--write-table)
	$(BIN)/python -m lab.goprograms kube helm
	$(BIN)/python -m benchmarks.scale $(BENCH_ARGS)

image: deps       ## build the images whose sources changed
	$(BIN)/python -m tools.artifacts.images

crds: deps        ## write the CRDs again from the operator's models, and the chart's copy
	$(BIN)/python -m tools.generate crds

tables: deps      ## write oned.storage.tables again from the schema
	$(BIN)/python -m tools.generate tables

docs: deps        ## write docs/reference again from the programs and the CRDs
	$(BIN)/python -m tools.generate docs runbooks

generate: deps    ## write every generated file again
	$(BIN)/python -m tools.generate

check-generated: deps  ## fail when CRDs or reference pages are not what their sources say
	$(BIN)/python -m tools.generate --check

package: deps     ## Debian packages of oned in dist/, for Debian 12 and 13 (PACKAGE_ARGS="--only 12")
	$(BIN)/python -m tools.artifacts.packages $(PACKAGE_ARGS)

sbom: deps        ## bills of materials of both programs (CycloneDX) and a list of licences, in dist/sbom
	$(BIN)/python -m tools.artifacts.sbom

lock: deps        ## resolve the dependencies again (LOCK_ARGS=--upgrade)
	requirements/lock $(LOCK_ARGS)
