#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# systemctl for lab hosts, which have no systemd. It starts a service by the command line of its unit, with the rights that the
# unit leaves it, and remembers which ones start at boot. Sockets are only remembered: libvirtd gets none from it, and opens those
# for TCP and TLS itself.
# It also mounts the bind mounts of mount units, and a path by its line in fstab. virtxd-guests is only remembered, since these hosts never shut down.
# By the name systemd-run it starts a command beside the services.
set -eu
case $0 in
  *systemd-run)
    while [ "${1#--}" != "$1" ]; do
      case $1 in --unit=*) unit=${1#--unit=} ;; esac
      shift
    done
    setsid "$@" </dev/null >"/var/log/$unit.log" 2>&1 &
    exit
    ;;
esac
action=$1 now= units=
shift
for word; do
  case $word in
    --now) now=yes ;;
    --quiet | --no-block) ;;
    -*) echo "the lab's systemctl does not know $word" >&2 && exit 64 ;;
    *) units="$units ${word%.service}" ;;
  esac
done
wants=/etc/systemd/system/multi-user.target.wants

find_unit() {
  for directory in /etc/systemd/system /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system; do
    case $unit in
      *.mount) file=$directory/$unit ;;
      *) file=$directory/$unit.service ;;
    esac
    [ ! -e "$file" ] || return 0
  done
  printf 'Unit %s not found.\n' "${file##*/}" >&2
  exit 5
}

setting() { sed -n "s/^$1=//p" "$file" | tail -n 1; }

# libvirt has either one daemon, or one for each driver and virtproxyd, which serves other hosts. Debian has none of the latter, so
# libvirtd takes the part of virtproxyd and virtqemud, with their settings, unless modular_libvirt.ts has installed the real ones.
start_libvirt() {
  set -- "/etc/libvirt/$unit.conf"
  program=/usr/local/sbin/$unit
  [ -e "$program" ] || program=/usr/sbin/libvirtd
  [ "$unit" = "${program##*/}" ] || set -- "$@" /etc/libvirt/virtqemud.conf
  sed -E '/^listen_(tcp|tls) *=/d' "$@" >"/run/$unit.conf"
  set --
  for kind in tcp tls; do
    listen=0
    [ ! -e "/run/$unit-$kind.socket" ] || { listen=1 && set -- --listen; }
    echo "listen_$kind = $listen" >>"/run/$unit.conf"
  done
  [ "$program" = /usr/sbin/libvirtd ] || set -- # the others have no --listen
  LD_PRELOAD=/usr/local/lib/shared_storage.so LIBVIRT_DRIVER_DIR=/usr/local/lib/libvirt-drivers \
    start-stop-daemon --start --quiet --oknodo --pidfile "/run/$unit.pid" \
    --startas "$program" -- --daemon "--pid-file=/run/$unit.pid" "--config=/run/$unit.conf" "$@"
}

# sanlock and wdmd are started by the last command line of their unit and its drop-in, but stay in the foreground.
start_sanlock() {
  find_unit
  [ ! -e "/etc/default/$unit" ] || . "/etc/default/$unit" # Debian unstable has none
  set +u # systemd leaves a variable out that is not set
  eval "set -- $(cat "$file" "/etc/systemd/system/$unit.service.d/"*.conf 2>/dev/null | sed -n 's/^ExecStart=//p' | tail -n 1)"
  program=$1
  shift
  LD_PRELOAD=/usr/local/lib/sanlock_stubs.so nice --adjustment=-15 start-stop-daemon --start --quiet --oknodo --background \
    --make-pidfile --pidfile "/run/$unit.pid" --output "/var/log/$unit.log" --startas "$program" -- "$@" -D
}

# A service lacks the right to mount. So, as systemd does, a process outside of it carries out its requests.
mounter=/run/systemd/mounter
start_mounter() {
  mkdir -p "${mounter%/*}"
  [ -p "$mounter" ] || mkfifo "$mounter"
  start-stop-daemon --start --quiet --oknodo --background --make-pidfile --pidfile "$mounter.pid" --startas /bin/sh -- -c '
    while read -r reply action unit; do
      LAB_MOUNTER=yes "$0" "$action" "$unit" 2>"$reply.err"
      echo $? >"$reply"
    done <>"$1"' "$0" "$mounter"
}

# Takes start or stop.
change_mount() {
  case $unit in /*) ;; *) find_unit ;; esac
  if [ -z "${LAB_MOUNTER-}" ] && start-stop-daemon --status --pidfile "$mounter.pid"; then
    reply=$mounter.$$
    mkfifo "$reply"
    printf '%s %s %s\n' "$reply" "$1" "$unit" >"$mounter"
    read -r status <"$reply"
    cat "$reply.err" >&2
    rm -f "$reply" "$reply.err"
    return "$status"
  fi
  case $unit in /*) mountpoint -q "$unit" || mount "$unit"; return ;; esac
  where=$(setting Where)
  if mountpoint -q "$where"; then
    [ "$1" = start ] || umount "$where"
  elif [ "$1" = start ]; then
    mkdir -p "$where"
    mount -t "$(setting Type)" -o "$(setting Options)" "$(setting What)" "$where"
  fi
}

start() {
  if is_modular; then "$modular_units" start "$unit"; return; fi
  case $unit in
    *.mount | /*) change_mount start; return ;;
    sanlock | wdmd) start_sanlock && return ;;
    *.socket) touch "/run/$unit" && return ;;
    virtxd-guests) find_unit && touch "/run/$unit" && return ;;
    libvirtd | virtproxyd | virtqemud | virtsecretd | virtnetworkd) start_libvirt && return ;;
  esac
  find_unit
  # Without Serf's agent virtxd ends. systemd would start it again.
  if [ -e /run/serf.pid ] && grep -q '^After=.*serf\.service' "$file"; then
    for _ in $(seq 300); do ! ss -ltn | grep -q :7373 || break; sleep 0.1; done
  fi
  set -- $(setting ExecStart)
  capabilities=$(setting CapabilityBoundingSet | tr 'A-Z ' 'a-z,' | sed 's/cap_/+/g')
  if [ "$unit" = virtxd ]; then
    start_mounter
    for directory in /etc /usr/lib; do
      [ ! -e "$directory/systemd/system/virtxd.service.wants/virtxd-guests.service" ] || touch /run/virtxd-guests
    done
  fi
  [ -z "$capabilities" ] || set -- /usr/bin/setpriv --no-new-privs --bounding-set="-all,$capabilities" -- "$@"
  program=$1
  shift
  start-stop-daemon --start --quiet --oknodo --background --make-pidfile --pidfile "/run/$unit.pid" \
    --output "/var/log/$unit.log" --startas "$program" -- "$@"
}

stop() {
  if is_modular; then "$modular_units" stop "$unit"; return; fi
  case $unit in
    *.mount) change_mount stop; return ;;
    *.socket | virtxd-guests) rm -f "/run/$unit" && return ;;
    libvirtd | virtproxyd | virtqemud | virtsecretd | virtnetworkd) signal=TERM ;;
    *) find_unit && signal=$(setting KillSignal) ;;
  esac
  signal=${signal#SIG}
  start-stop-daemon --stop --quiet --oknodo --remove-pidfile --retry "${signal:-TERM}/30/KILL/5" --pidfile "/run/$unit.pid"
}

# On the modular stack, another script runs libvirt's units.
modular_units=/usr/sbin/modular-units
is_modular() {
  [ -e "$modular_units" ] && case $unit in virtxd*) false ;; virt*) ;; *) false ;; esac
}

is_active() {
  if is_modular; then "$modular_units" is-active "$unit"; return; fi
  case $unit in
    *.socket | virtxd-guests) [ -e "/run/$unit" ] ;;
    *.mount) find_unit && mountpoint -q "$(setting Where)" ;;
    *) start-stop-daemon --status --pidfile "/run/$unit.pid" ;;
  esac
}

act() {
  case $action in
    is-active) is_active ;;
    is-enabled) [ -e "$wants/$unit" ] ;;
    enable)
      mkdir -p "$wants"
      touch "$wants/$unit"
      [ -z "$now" ] || start
      ;;
    disable)
      rm -f "$wants/$unit"
      [ -z "$now" ] || stop
      ;;
    start) start ;;
    stop) stop ;;
    restart) stop && start ;;
    try-restart) if is_active; then stop && start; fi ;;
    *) echo "the lab's systemctl does not know $action" >&2 && exit 64 ;;
  esac
}

case $action in
  daemon-reload) exit ;;
  boot)
    # Not a command of systemctl: the lab starts what is enabled. Mounts and sockets come first, and serf before virtxd.
    action=start
    mkdir -p /run/systemd/system "$wants"
    libvirt=libvirtd
    [ ! -e "$modular_units" ] || { libvirt= && "$modular_units" boot; }
    units="$(cd "$wants" && ls | grep -e '\.mount$' -e '\.socket$' || true) $libvirt $(cd "$wants" && ls | grep -v -e '\.mount$' -e '\.socket$' -e libvirtd || true)"
    ;;
esac
for unit in $units; do act; done
