- why: What 0.1.0 renders. The rule is for all that comes after it.
  templates:
    plain: c87ac915f1b1e81d
    full: f89492d3f9e4398b
- why: Servers mount the Secret with the SSH key and known hosts, to reach hosts.
  templates:
    plain: 5a440d2102b3dfff
    full: e5e6b53b3bb10fd1
- why: A quicker start without failing probes. Running pods are annotated, and keep
    running.
  templates:
    plain: dd6c0140cb306155
    full: 105ce3a7a929d4f6
- why: The request for a rebuild is ONED_REBUILD. Running pods are annotated, and keep running.
  templates:
    plain: 6add18d0669b1e87
    full: 0a2b159e076c02bd
