#!/bin/bash
# Turns a Debian root into the guest. Runs in a chroot on the host before each boot.
set -eu

id user >/dev/null 2>&1 || useradd --create-home --uid 1000 --shell /bin/bash --groups docker,sudo --password '*' user
echo 'user ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/user
install -D -o user -m 600 /usr/local/lib/guest/key.pub /home/user/.ssh/authorized_keys
install -D -m 600 /usr/local/lib/guest/key.pub /root/.ssh/authorized_keys
echo guest >/etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 guest\n::1 localhost\n' >/etc/hosts
echo '/dev/vda / ext4 defaults 0 0' >/etc/fstab
ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf

# eth0 carries only the host's ssh connections.
printf '[Match]\nName=eth0\n[Network]\nAddress=10.0.2.15/24\nIPv6AcceptRA=no\n' >/etc/systemd/network/eth0.network
printf '[Match]\nName=uplink\n[Network]\nAddress=192.0.2.2/24\nGateway=192.0.2.1\nDNS=192.0.2.1\n' >/etc/systemd/network/uplink.network
cat >/etc/systemd/system/internet.service <<UNIT
[Service]
ExecStart=/bin/sh /usr/local/lib/guest/internet.sh
[Install]
WantedBy=multi-user.target
UNIT
systemctl enable --quiet internet systemd-networkd systemd-resolved
systemctl mask --quiet systemd-networkd-wait-online apt-daily.timer apt-daily-upgrade.timer e2scrub_reap fstrim.timer

# The hub's CA is in the system trust store and nowhere else, like a company's.
[ ! -e /etc/hub/trusted ] || exit 0
mkdir -p /etc/hub
key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650)
openssl req -quiet -x509 "${key[@]}" -subj /CN=guest-ca -addext keyUsage=critical,keyCertSign \
    -keyout /etc/hub/ca.key -out /usr/local/share/ca-certificates/guest.crt
openssl req -quiet -x509 "${key[@]}" -subj /CN=hub -CA /usr/local/share/ca-certificates/guest.crt -CAkey /etc/hub/ca.key \
    -addext basicConstraints=CA:FALSE \
    -addext subjectAltName=DNS:registry-1.docker.io,DNS:auth.docker.io,DNS:production.cloudflare.docker.com \
    -keyout /etc/hub/hub.key -out /etc/hub/hub.crt
update-ca-certificates >/dev/null
touch /etc/hub/trusted
