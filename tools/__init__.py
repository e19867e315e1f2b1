"""The programs behind the Makefile. Run one as ``python -m tools.NAME`` in the repository's root.

test, lint   run the tests and the static checks
generate     writes every generated file, or checks it
docs         builds the generated pages of the reference
site         builds the manual as a site
artifacts    builds and publishes releases: images, packages, the chart and bills of materials
envs         sets up .venv, a Kubernetes cluster and hypervisors
releases     records the public names and stored formats that releases must keep

Not shipped. ``commands`` and ``envs.deps`` run before .venv exists, so they and every
``__init__.py`` import only the standard library.
"""
