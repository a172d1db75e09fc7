#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# Builds libvirt's modular daemons into ./sbin. Debian does not package them. They only differ from libvirtd
# in four source files, so they are linked to the installed library, and load its drivers.
#
#     modular_libvirt.sh 9.0.0 virtproxyd virtqemud …
set -eu
version=$1 work=$PWD
shift
exec >&2 # meson explains its failures on standard output

# The machine's own mirrors, as sources, without touching its lists.
mkdir -p lists/partial parts sbin
for file in /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources; do
  [ ! -e "$file" ] || sed 's/^deb /deb-src /; s/^Types:.*/Types: deb-src/' "$file" >"parts/${file##*/}"
done
apt_get() {
  apt-get -qq -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$work/parts" \
    -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work" "$@"
}
apt_get update
apt_get source --download-only libvirt
tar -xf "libvirt_$version.orig.tar.xz"
cd "libvirt-$version"

meson setup build --prefix=/usr --sysconfdir=/etc --localstatedir=/var --buildtype=plain \
  --auto-features=disabled -Drunstatedir=/run -Ddriver_remote=enabled -Ddriver_libvirtd=enabled
cd build
ninja $(ninja -t targets all | grep -oE '^src/(rpc|remote|access|admin)/[a-z_]+\.[ch]:' | tr -d :)

libraries="gio-2.0 gnutls libtirpc libxml-2.0"
flags="-O0 -w -DIN_LIBVIRT -Dabs_top_builddir=\"\" -Dabs_top_srcdir=\"\" $(pkg-config --cflags $libraries)"
for directory in . include src src/access src/admin src/conf src/remote src/rpc src/util; do
  flags="$flags -I$directory -I../$directory"
done
gcc $flags -c ../src/admin/admin_server*.c src/admin/admin_protocol.c
for daemon; do
  driver=${daemon#virt}
  case $daemon in
    virtproxyd) role='-DSOCK_PREFIX="libvirt" -DWITH_IP -DVIRTPROXYD' ;;
    *) role="-DMODULE_NAME=\"${driver%d}\"" ;;
  esac
  gcc $flags $role "-DDAEMON_NAME=\"$daemon\"" -o "$work/sbin/$daemon" ../src/remote/remote_daemon*.c admin_*.o \
    -l:libvirt.so.0 -l:libvirt-lxc.so.0 -l:libvirt-qemu.so.0 $(pkg-config --libs $libraries)
done
