# Two images from one file:   docker build --target oned .      docker build --target operator .
#
# BASE_IMAGE is any Debian-like image with Python 3.15 as python3, and its venv module.
# What is installed is pinned by hash. It comes from the package index, or, where a build container cannot
# reach one (no registry, a proxy with its own CA), from the wheels that `make image` has put into build/wheels:
# then the index is not asked at all. A plain `docker build` with no such folder works too.
# The same goes for Debian's package of noVNC, in build/debs.
ARG BASE_IMAGE=python:3.15-slim

# A pod's root filesystem is read-only, so Python would compile a module without bytecode at every start.
# The default base has none for the standard library. All bytecode here is checked against a hash of its source, not a
# time: it stays valid if a builder rewrites timestamps, and a derived image can still replace a source file.
FROM ${BASE_IMAGE} AS compiled-base
RUN python3 -B -m compileall -q -f --invalidation-mode checked-hash -x '/(site-packages|tests?)/' \
    "$(python3 -B -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"

FROM compiled-base AS build
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_FIND_LINKS=/packages
# With any value here, pip writes bytecode of the same kind. This one is hatchling's default date for wheels.
ENV SOURCE_DATE_EPOCH=1580601600
# The pattern lets build/wheels be absent: COPY fails only when no source matches.
COPY requirements/build.txt requirements/oned.txt requirements/operator.txt build/wheel[s]/ /packages/
RUN python3 -m venv /opt/build \
    && if ls /packages/*.whl >/dev/null 2>&1; then printf "[global]\nno-index = true\n" > /opt/build/pip.conf; fi \
    && /opt/build/bin/pip install --require-hashes -r /packages/build.txt

FROM build AS oned-build
RUN python3 -m venv --without-pip /opt/onezone \
    && /opt/build/bin/pip --python /opt/onezone/bin/python install --require-hashes -r /packages/oned.txt
COPY oned/pyproject.toml oned/hatch_build.py oned/README.md oned/LICENSE /src/
COPY oned/src /src/src
COPY docs /docs
COPY examples /examples
COPY charts/onezone-operator/files /charts/onezone-operator/files
COPY benchmarks/results /benchmarks/results
COPY CHANGELOG.md SECURITY.md /
RUN /opt/build/bin/pip wheel --no-build-isolation --no-deps -w /src/dist /src \
    && /opt/build/bin/pip --python /opt/onezone/bin/python install --no-deps /src/dist/*.whl

# The console needs only noVNC's JavaScript modules. Installing the package would add Node.js and websockify.
FROM ${BASE_IMAGE} AS novnc
WORKDIR /packages
COPY requirements/build.txt build/deb[s]/ ./
RUN if ! ls novnc_*.deb >/dev/null 2>&1; then apt-get update && apt-get download novnc; fi \
    && dpkg-deb --extract novnc_*.deb /unpacked \
    && cd /unpacked && mkdir /novnc \
    && cp -RL --parents usr/share/novnc/core usr/share/novnc/vendor usr/share/doc/novnc/copyright /novnc

FROM compiled-base AS oned
ENV PATH=/opt/onezone/bin:$PATH PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
RUN groupadd --gid 10001 oneadmin \
    && useradd --uid 10001 --gid 10001 --home-dir /var/lib/one --no-create-home --shell /usr/sbin/nologin oneadmin \
    && install -d -o oneadmin -g root -m 0770 /var/lib/one
# OpenShift runs any user ID, in group 0. Without a passwd entry, libraries need these two variables.
ENV HOME=/var/lib/one LOGNAME=oneadmin
COPY --from=novnc /novnc/usr/share /usr/share
COPY --from=oned-build /opt/onezone /opt/onezone
USER 10001:10001
EXPOSE 2633 2635 2636
ENTRYPOINT ["oned"]

FROM build AS operator-build
RUN python3 -m venv --without-pip /opt/onezone \
    && /opt/build/bin/pip --python /opt/onezone/bin/python install --require-hashes -r /packages/operator.txt
COPY operator/pyproject.toml operator/README.md operator/LICENSE /src/
COPY operator/src /src/src
RUN /opt/build/bin/pip wheel --no-build-isolation --no-deps -w /src/dist /src \
    && /opt/build/bin/pip --python /opt/onezone/bin/python install --no-deps /src/dist/*.whl

FROM compiled-base AS operator
ENV PATH=/opt/onezone/bin:$PATH PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
RUN groupadd --gid 10001 operator-run \
    && useradd --uid 10001 --gid 10001 --home-dir /tmp --no-create-home --shell /usr/sbin/nologin operator-run
ENV HOME=/tmp LOGNAME=operator-run
COPY --from=operator-build /opt/onezone /opt/onezone
USER 10001:10001
ENTRYPOINT ["onezone-operator"]
