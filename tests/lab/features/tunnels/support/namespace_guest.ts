// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "../../../support/cli_host.ts";

/**
 * Starts a VM, and replaces its tap by a veth into a namespace of the same name. An emulated guest would be
 * too slow to put a tunnel under load. Port 7 answers with the SHA-256 of its input, once that has ended, and
 * port 70 echoes.
 * @param address in a /24
 */
export async function startNamespaceGuest(
  cli: CliHost,
  name: string,
  net: string,
  address: string,
): Promise<void> {
  await cli.must(`set -e
    uuid=$(virtx vm create --name ${name} --host ${cli.host.name} --memory 64MiB --disk 1MiB --net ${net} \
      --user root --address ${address}/24 --start -q)
    read -r tap _ bridge _ mac < <(virsh -q domiflist $uuid)
    ip link set $tap down nomaster; ip link set $tap name old-${name}
    ip netns add ${name}
    mtu=$(</sys/class/net/$bridge/mtu)
    ip link add $tap mtu $mtu up master $bridge type veth peer name eth0 mtu $mtu address $mac netns ${name}
    ip -n ${name} address add ${address}/24 dev eth0; ip -n ${name} link set eth0 up
    serve="nsenter --net=/run/netns/${name} setsid busybox nc -ll"
    $serve -p 7 -e sha256sum </dev/null &>/dev/null &
    $serve -p 70 -e cat </dev/null &>/dev/null &`);
}
