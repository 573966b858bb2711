# One image for every component: `docker run IMAGE python -m minik8s.apiserver --help`. By itself it is a cluster of one node.
# Dependencies come in the versions of dependencies.lock from PyPI, or from wheels/ where that is out of reach (deploy/fetch-wheels.sh).
ARG BASE=python:3.14-slim

FROM ${BASE} AS system
# A node needs routes and a packet filter, `mk8s edit` an editor, and the examples Redis and MariaDB. A base may have them already.
RUN for tool in ip iptables conntrack mount curl nano redis-server mariadbd mariadb; do command -v "$tool" >/dev/null || missing=yes; done \
    && if [ "${missing-}" ]; then \
        apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
            iproute2 iptables conntrack mount curl nano redis-server mariadb-server-core mariadb-client-core \
        && rm -rf /var/lib/apt/lists/*; \
    fi
# The official image has no bytecode of the standard library, which every container would compile at its start.
RUN python3 -m compileall -q -j0 -x '/(tests?|site-packages)/' "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"

FROM system AS dependencies
# The dependencies are a layer of their own: a change of the code does not fetch, compress or unpack them again.
# The dashboard uses only some files of NiceGUI's wheel (cli/dashboard/libraries.py), and CEL only its built-in extensions.
COPY pyproject.toml dependencies.lock minik8s/installer/lock.py wheels* /wheels/
WORKDIR /wheels
RUN python3 -m venv /opt/venv \
    && if ls *.whl >/dev/null 2>&1; then mkdir -p /etc/xdg/pip && printf '[global]\nno-index = yes\nfind-links = /wheels\n' >/etc/xdg/pip/pip.conf; fi \
    && python3 lock.py . docker otlp >/tmp/requirements \
    && python3 lock.py . dashboard | grep ^nicegui >>/tmp/requirements \
    && /opt/venv/bin/pip --disable-pip-version-check install --quiet --no-cache-dir --no-deps --requirement /tmp/requirements \
    && cd /opt/venv/lib/python3*/site-packages \
    && rm -rf cel_expr_python/ext \
    && find nicegui/elements -mindepth 1 -maxdepth 1 ! -name codemirror ! -name xterm -exec rm -r {} +
# So are the field descriptions that `explain` shows.
COPY apiserver/openapi/descriptions.py /tmp/
RUN PIP_NO_CACHE_DIR=1 /opt/venv/bin/python -P /tmp/descriptions.py

FROM dependencies AS code
COPY . /opt/minik8s
RUN MK8S_BUILD_WITHOUT_DESCRIPTIONS=1 /opt/venv/bin/pip --disable-pip-version-check install --quiet --no-cache-dir \
        --root /installed --no-warn-script-location "/opt/minik8s[docker,otlp]" \
    && ln -s mk8s /installed/opt/venv/bin/kubectl \
    && install -D /opt/minik8s/deploy/single-node.sh /installed/usr/local/bin/single-node

FROM system
COPY --from=dependencies /opt/venv /opt/venv
COPY --from=code /installed /
ENV PATH=/opt/venv/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin PYTHONUNBUFFERED=1 MK8S_HOME=/var/lib/mk8s EDITOR=nano
# overlayfs cannot put a pod's writable layer on the container's own file system, so that would be in memory.
# Containers that are only a part of a cluster cover this path with a tmpfs, and so get no volume.
VOLUME /var/lib/mk8s
CMD ["single-node"]
