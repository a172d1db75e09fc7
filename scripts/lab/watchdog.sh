#!/bin/bash
# SPDX-License-Identifier: GPL-2.0-or-later
# The timer of a lab host's watchdog. It runs outside the host, as hardware does. Each line from the device is a keepalive
# with the timeout in seconds, or disarms it if it begins with V (the "magic close" of the kernel's watchdog API).
#
#     watchdog.sh FIFO LOG PID    kills PID, the host's first process, when the time is over
set -eu
exec 3<>"$1"
limit=()
while read -r -u 3 "${limit[@]}" line; do
  case $line in
    V*) limit=() ;;
    *) limit=(-t "$line") ;;
  esac
done
echo "reset after ${limit[1]} s without a keepalive" >>"$2"
kill -KILL "$3"
