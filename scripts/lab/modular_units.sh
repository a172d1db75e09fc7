#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# The units of libvirt's modular daemons, for the lab hosts of the modular stack. socket_activator.c holds their sockets.
#
#     modular-units start|stop|is-active UNIT   such as virtqemud or virtproxyd-tls.socket
#     modular-units boot                        starts the sockets that RHEL's presets or a user have enabled, and virtqemud
#     modular-units halt                        stops all sockets and daemons
set -eu
# virtqemud connects to these on behalf of its own clients.
secondary="virtnetworkd virtnwfilterd virtsecretd virtstoraged"
daemons="virtqemud virtproxyd $secondary"
wants=/etc/systemd/system/multi-user.target.wants

# Prints a daemon's socket units, as UNIT=PATH or UNIT=PORT.
sockets_of() {
  prefix=/run/libvirt/$1
  [ "$1" != virtproxyd ] || { prefix=/run/libvirt/libvirt && echo "$1-tcp.socket=16509 $1-tls.socket=16514"; }
  echo "$1.socket=$prefix-sock $1-ro.socket=$prefix-sock-ro $1-admin.socket=$prefix-admin-sock"
}

# Sets pid, and succeeds if that process runs.
runs() {
  pid=
  [ ! -e "/run/$1.pid" ] || read -r pid <"/run/$1.pid" || true # libvirt writes no newline
  [ -n "$pid" ] && [ -e "/proc/$pid" ]
}

await() {
  tries=6000
  until "$@"; do
    [ $((tries -= 1)) -gt 0 ] || { echo "modular-units: gave up waiting for: $*" >&2 && exit 1; }
    sleep 0.02
  done
}

# Takes a daemon and a signal for its activator, which is started if need be.
signal_activator() (
  flock 9
  rm -f "/run/$1.done"
  if ! runs "$1-activator"; then
    mkdir -p /run/libvirt
    start-stop-daemon --start --quiet --background --make-pidfile --pidfile "/run/$1-activator.pid" \
      --output "/var/log/$1.log" --startas /usr/sbin/socket-activator -- "$1" $(sockets_of "$1") -- \
      env LD_PRELOAD=/usr/local/lib/shared_storage.so LIBVIRT_DRIVER_DIR=/usr/local/lib/libvirt-drivers \
      "/usr/sbin/$1" --timeout 120 9>&-
    await test -e "/run/$1.done"
    [ "$2" != HUP ] || exit 0
    rm "/run/$1.done"
    await runs "$1-activator"
  fi
  kill -s "$2" "$pid"
  await test -e "/run/$1.done"
) 9>"/run/$1.lock"

start() {
  daemon=${1%%[-.]*}
  case $1 in
    *.socket)
      [ ! -e "/run/$1" ] || return 0
      ! runs "$daemon" || { echo "Socket service $daemon.service already active, refusing." >&2 && return 1; }
      : >"/run/$1"
      signal_activator "$daemon" HUP
      ;;
    *)
      touch "/run/$1.socket" "/run/$1-ro.socket" "/run/$1-admin.socket" # the service requires them
      signal_activator "$1" USR1
      await runs "$1"
      ;;
  esac
}

stop() {
  case $1 in
    *.socket) rm -f "/run/$1" && signal_activator "${1%%[-.]*}" HUP ;;
    *) ! runs "$1" || { kill "$pid" && await test ! -e "/proc/$pid"; } ;;
  esac
}

# Ends the secondary daemons in turn, as an upgrade of their packages does. Their next client starts them again.
# Only one that has been idle for a second is ended, and at once, so that no test fails by a request that was under way.
keep_restarting() {
  while :; do
    for daemon in $secondary; do
      sleep 3
      runs "$daemon" && read -r before <"/proc/$pid/schedstat" || continue
      sleep 1
      read -r after <"/proc/$pid/schedstat" && [ "$before" = "$after" ] && kill -s KILL "$pid" || continue
      echo "$(date +%T) ended $daemon"
    done
  done
}

case $1 in
  start | stop) "$1" "$2" ;;
  is-active) case $2 in *.socket) [ -e "/run/$2" ] ;; *) runs "$2" ;; esac ;;
  boot)
    for daemon in $daemons; do
      ! runs "$daemon" || continue
      for socket in $(sockets_of "$daemon"); do
        unit=${socket%=*}
        case $unit in *-tcp.* | *-tls.* | virtproxyd-admin.*) [ -e "$wants/$unit" ] || continue ;; esac
        : >"/run/$unit"
      done
      signal_activator "$daemon" HUP
    done
    start virtqemud
    start-stop-daemon --start --quiet --oknodo --background --make-pidfile --pidfile /run/libvirt-restarts.pid \
      --output /var/log/libvirt-restarts.log --startas "$0" -- keep-restarting
    ;;
  halt)
    for daemon in $daemons; do
      rm -f "/run/$daemon"*.socket
      signal_activator "$daemon" HUP
      stop "$daemon"
    done
    ;;
  keep-restarting) keep_restarting ;;
  *) echo "modular-units does not know $1" >&2 && exit 64 ;;
esac
