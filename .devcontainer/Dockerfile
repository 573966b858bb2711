# A Linux machine for the clone, with a plain user. `./mk8s` installs the Python packages, as on any other.
#
# devcontainer.json makes the container privileged, since a cluster creates namespaces and mounts. It has two volumes:
# the home directory, so that clusters and the course outlive a rebuild, and .venv, which the host may have too.
FROM python:3.14-slim

COPY install-packages.sh /tmp/
RUN sh /tmp/install-packages.sh
# The official image has no bytecode of the standard library, and a plain user cannot write any.
RUN python3 -m compileall -q -j0 -x '/(tests?|site-packages)/' "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
# The subordinate ids let a pod have several users.
RUN useradd --create-home --uid 1000 --shell /bin/bash dev \
    && echo dev:100000:65536 | tee /etc/subuid >/etc/subgid \
    && echo 'dev ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/dev
ENV EDITOR=nano LANG=C.UTF-8
