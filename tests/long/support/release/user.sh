#!/bin/bash
# SPDX-License-Identifier: GPL-2.0-or-later
# What a user does with the repositories, on a new Debian: user.sh PORT VERSION PREVIOUS_VERSION
# Beside it are the released directory (site), previous.deb, and the manual's lines (apt.sh and dnf.sh).
# Each check that has passed prints a line that begins with "ok:".
set -euo pipefail
trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR
set -o errtrace

port=$1 version=$2 previous=$3
given=/opt/given site=/opt/given/site
export DEBIAN_FRONTEND=noninteractive LC_ALL=C URL=http://127.0.0.1:$port

# As nobody, who can only serve what the release has made readable.
serve() { busybox httpd -p "127.0.0.1:$port" -u nobody -h $site; }

# refused PATTERN COMMAND…: the command fails, and for that reason.
refused() {
  local pattern=$1 output
  shift
  if output=$("$@" 2>&1); then echo "$output" && return 1; fi
  grep -Eq "$pattern" <<<"$output" || { echo "$output" && return 1; }
}

# with_changed FILE CHANGE COMMAND…: runs the command while the function CHANGE has altered the file.
with_changed() {
  local file=$1 change=$2
  shift 2
  cp -p "$file" /tmp/original
  "$change" "$file"
  if cmp -s "$file" /tmp/original; then return 1; fi
  "$@"
  cp -p /tmp/original "$file"
}
overwrite_bytes() { printf changed! | dd of="$1" bs=1 seek=5000000 conv=notrunc status=none; }
change_label() { sed -i 's/^Label: virtxd/Label: others/' "$1"; }
change_revision() { sed -i 's/<revision>/&1/' "$1"; }

is_installed() { [ "$(virtxd --version | sed -n 1p)" = "virtxd $1" ]; }
update() { apt-get -qq update --error-on=any; }

with_apt() {
  rm -f /var/cache/apt/archives/virtxd_* # the cache of packages is kept between runs
  bash -e $given/apt.sh >/dev/null
  apt-get install --simulate virtxd >/tmp/plan
  for package in libvirt-daemon-system qemu-system-x86 serf; do grep -q "^Inst $package " /tmp/plan; done
  echo "ok: apt would install a whole host"

  local install=(apt-get -qq install --no-install-recommends virtxd)
  with_changed "$site/releases/$version/virtxd_${version}_amd64.deb" overwrite_bytes \
    refused 'Hash Sum mismatch' "${install[@]}"
  [ ! -e /usr/bin/virtxd ]
  echo "ok: apt refuses a changed package"

  rm /var/lib/apt/lists/127.0.0.1*
  with_changed $site/dists/stable/InRelease change_label refused 'is not signed' update
  echo "ok: apt refuses a changed index"

  update
  "${install[@]}" >/dev/null
  is_installed "$version"
  apt-get -qq purge virtxd >/dev/null
  echo "ok: apt installs"

  mkdir -p /tmp/arm64/partial
  local arm64=(-qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State::Lists=/tmp/arm64
    -o Dir::Etc::SourceList=/dev/null -o Dir::Cache=/tmp/arm64 -o APT::Sandbox::User=root)
  (cd /tmp && apt-get "${arm64[@]}" update --error-on=any && apt-get "${arm64[@]}" download virtxd)
  [ "$(dpkg-deb --field "/tmp/virtxd_${version}_arm64.deb" Architecture)" = arm64 ]
  echo "ok: apt downloads for arm64"
}

with_dnf() {
  # The database of rpm does not know Debian's packages, so this one stands for those that ours needs.
  printf '%s\n' 'Name: debian' 'Version: 1' 'Release: 1' 'Summary: -' 'License: -' \
    'Provides: coreutils, gzip, tar, /usr/bin/flock, /bin/sh' '%description' '%files' >/tmp/debian.spec
  rpmbuild -bb --quiet --define '_rpmdir /tmp' /tmp/debian.spec
  rpm --install /tmp/x86_64/debian-1-1.x86_64.rpm 2>/dev/null
  mkdir -p /etc/yum.repos.d
  bash -e $given/dnf.sh
  local dnf=(dnf --assumeyes --releasever=9)
  local rpm=$site/releases/$version/virtxd-$version-1.x86_64.rpm

  with_changed $site/repodata/repomd.xml change_revision refused 'Bad (GPG|PGP) signature' "${dnf[@]}" install virtxd
  echo "ok: dnf refuses a changed index"

  "${dnf[@]}" --quiet repoquery virtxd >/tmp/listed
  for arch in aarch64 x86_64; do grep -qx "virtxd-0:$version-1.$arch" /tmp/listed; done
  echo "ok: dnf lists both architectures"

  with_changed "$rpm" overwrite_bytes refused "checksum doesn't match" "${dnf[@]}" install virtxd
  [ ! -e /usr/bin/virtxd ]
  echo "ok: dnf refuses a changed package"

  "${dnf[@]}" --quiet install virtxd
  is_installed "$version"
  /usr/libexec/virtxd/serf version | grep 'Agent Protocol'
  rpm --checksig "$rpm" | grep 'digests signatures OK'
  rpm --erase virtxd
  echo "ok: dnf installs"
}

# Installs the previous release from its file, as its users did, and boots this Debian with its own systemd and network.
boot_previous() {
  apt-get -qq install --no-install-recommends $given/previous.deb dbus iproute2 libvirt-daemon-system \
    qemu-system-x86 qemu-utils systemd systemd-container >/dev/null
  rm /usr/sbin/policy-rc.d /etc/apt/sources.list /var/lib/apt/lists/127.0.0.1*
  # A container cannot confine guests.
  printf '%s\n' 'security_driver = "none"' 'cgroup_controllers = []' 'namespaces = []' >>/etc/libvirt/qemu.conf
  cat >/etc/systemd/system/upgrade.service <<UNIT
[Unit]
Requires=multi-user.target
After=multi-user.target
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
TimeoutStartSec=600
ExecStart=$0 $port $version $previous booted
StandardOutput=file:/var/log/upgrade.log
StandardError=inherit
UNIT
  # systemd gets a new cgroup as its root, and sees no other. nspawn takes the root from process 1.
  mkdir /tmp/machine /tmp/cgroups
  mount -t cgroup2 cgroup2 /tmp/cgroups
  local cgroup status=0
  cgroup=$(mktemp --directory "/tmp/cgroups$(sed -n 's/^0:://p' /proc/self/cgroup)/virtxd-upgrade-XXXXXX")
  chmod 755 "$cgroup"
  sh -ec 'echo $$ >"$0/cgroup.procs"; exec "$@"' "$cgroup" \
    unshare --cgroup --pid --fork --mount-proc \
    sh -ec 'mount -t cgroup2 cgroup2 /sys/fs/cgroup; mount --bind / /tmp/machine; "$@"; exit' sh \
    systemd-nspawn --quiet --directory=/tmp/machine --private-network --register=no --keep-unit --console=pipe \
    --resolv-conf=off --timezone=off --link-journal=no --boot systemd.unit=upgrade.service >/tmp/console 2>&1 || status=$?
  find "$cgroup" -type d -delete
  cat /var/log/upgrade.log || cat /tmp/console
  return $status
}

upgrade() {
  trap 'journalctl --unit virtxd --unit libvirtd --lines 20 --no-pager' ERR
  export HOME=/root
  serve
  is_installed "$previous"
  mkdir -p /etc/virtxd
  echo 'domain-type = "qemu"' >/etc/virtxd/virtxd.toml
  virtxd install
  virtx vm create --name guest --memory 64MiB --cpu-model maximum --disk size=8MiB --start
  local guest daemon
  guest=$(cat /run/libvirt/qemu/*-*.pid)
  daemon=$(systemctl show virtxd --value --property MainPID)

  update
  apt -qq upgrade --yes
  is_installed "$version"
  [ "$(systemctl show virtxd --value --property MainPID)" != "$daemon" ]
  virtx host list | grep -F "$version"
  [ "$(virtx vm get guest --state -o 'template={state}')" = running ]
  [ "$(cat /run/libvirt/qemu/*-*.pid)" = "$guest" ]
  kill -0 "$guest"
  virtx vm kill guest --yes
  echo "ok: apt upgrade restarts virtxd and leaves the guest running"
}

if [ "${4-}" = booted ]; then
  upgrade
else
  # No service may start while this Debian shares the machine's network.
  printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
  chmod 755 /usr/sbin/policy-rc.d
  printf '%s\n' 'Acquire::http::Proxy::127.0.0.1 "DIRECT";' 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/99test
  serve
  with_apt
  with_dnf
  boot_previous
fi
