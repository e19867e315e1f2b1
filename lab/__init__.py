"""The environments in which tests, benchmarks, `make up` and `make cloud` run. Not shipped.

zonelab      real servers whose network, disks and clocks can be made to fail
hostlab      real hypervisors in namespaces
cloudlab     a zone together with those hypervisors
operatorlab  the operator on a real API server, with simulated zones
kindlab      builds kind and Kubernetes where no registry answers

The modules beside them install, build and run programs, and save the results of runs.
"""
