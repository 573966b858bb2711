#!/bin/bash
# Builds the images that upstream's conformance specs run, without a download from any container registry, and pushes them.
# usage: images.sh BINARIES SOURCE REGISTRY     BINARIES holds agnhost, sample-apiserver, nnp and pause;
#                                               SOURCE the unpacked kubernetes source;
#                                               REGISTRY host:port. Needs root, debootstrap, etcd, busybox-static and a Docker engine.
set -euo pipefail
binaries=$1 source=$2 registry=$3

work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
mkdir "$work/context"

# A small Debian with the tools that specs call in their pods; upstream's image is an Alpine with the same ones.
if ! docker image inspect conformance/base >/dev/null 2>&1; then
    debootstrap --variant=minbase --include=curl,bind9-dnsutils,netcat-openbsd,iproute2,net-tools,iperf,iptables,busybox-static,wget \
        "${SUITE:-bookworm}" "$work/root" "${MIRROR:-http://deb.debian.org/debian}" >"$work/log" 2>&1 || { tail "$work/log"; exit 1; }
    rm -rf "$work"/root/usr/share/{doc,man,info,locale,zoneinfo} "$work"/root/var/{cache/apt,lib/apt/lists,log}/*
    tar -C "$work/root" --one-file-system -c . | docker import - conformance/base >/dev/null
fi

image() { # NAME: a Dockerfile on stdin, files of the context are there
    cat >"$work/context/Dockerfile"
    docker build -q -t "$registry/$1" "$work/context" >/dev/null
    docker push -q "$registry/$1"
}

cp "$binaries"/{agnhost,sample-apiserver,nnp,pause} "$(command -v etcd)" "$(command -v busybox)" "$work/context/"
cp "$source"/test/images/agnhost/porter/localhost.{crt,key} "$work/context/"
for pet in nautilus kitten; do cp "$source/test/images/$pet/html/data.json" "$work/context/$pet.json"; done

for version in 2.21 2.6; do
    image "agnhost:$version" <<'D'
FROM conformance/base
COPY agnhost localhost.crt localhost.key /
RUN mkdir -p /uploads && ln -s agnhost /agnhost-2
EXPOSE 80 8080 8081 9376
ENTRYPOINT ["/agnhost"]
CMD ["pause"]
D
done
image jessie-dnsutils:1.0 <<'D'
FROM conformance/base
CMD ["/bin/sh"]
D
image pause:3.2 <<'D'
FROM scratch
COPY pause /pause
USER 65535:65535
ENTRYPOINT ["/pause"]
D
image sample-apiserver:1.17 <<'D'
FROM scratch
COPY sample-apiserver /sample-apiserver
ENTRYPOINT ["/sample-apiserver"]
D
image etcd:3.4.13-0 <<'D'
FROM conformance/base
COPY etcd /usr/local/bin/etcd
D
image nonewprivs:1.0 <<'D'
FROM conformance/base
COPY nnp /usr/local/bin/nnp
RUN chmod +s /usr/local/bin/nnp
CMD ["nnp"]
D
for pet in nautilus kitten; do
    image "$pet:1.0" <<D
FROM conformance/base
COPY agnhost /agnhost
COPY $pet.json /data.json
ENTRYPOINT ["/agnhost"]
CMD ["test-webserver"]
D
done

# busybox, and web servers that are busybox: behind a shell that ends at SIGTERM. Specs take index.html away to make a pod unready.
printf '#!/bin/sh\ntrap "kill \\$!; exit 0" TERM QUIT\nhttpd -f -p 80 -h /usr/local/apache2/htdocs &\nwait\n' >"$work/context/serve"
printf '#!/bin/sh\neval "echo \\"\\$$1\\""\n' >"$work/context/printenv" # Debian's busybox has none
chmod +x "$work/context"/{serve,printenv}
image busybox:1.29 <<'D'
FROM scratch
COPY busybox printenv /bin/
RUN ["/bin/busybox", "mkdir", "-p", "/etc", "/tmp", "/root", "/usr/bin", "/usr/sbin", "/sbin", "/home"]
RUN ["/bin/busybox", "chmod", "1777", "/tmp"]
RUN ["/bin/busybox", "--install", "-s"]
RUN for name in $(busybox --list); do [ -e "/bin/$name" ] || ln -s busybox "/bin/$name"; done
RUN echo 'root:x:0:0:root:/root:/bin/sh' >/etc/passwd && echo 'root:x:0:' >/etc/group
CMD ["sh"]
D
image nonroot:1.0 <<D
FROM $registry/busybox:1.29
USER 1234
D
for server in httpd:2.4.38-alpine httpd:2.4.39-alpine nginx:1.14-alpine nginx:1.15-alpine; do
    image "$server" <<D
FROM $registry/busybox:1.29
COPY serve /usr/local/bin/serve
RUN mkdir -p /usr/local/apache2/htdocs && echo '<html><body><h1>It works!</h1></body></html>' >/usr/local/apache2/htdocs/index.html
EXPOSE 80
CMD ["/usr/local/bin/serve"]
D
done
