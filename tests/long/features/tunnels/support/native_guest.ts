// SPDX-License-Identifier: GPL-2.0-or-later
import { ensurePackages } from "../../../../../scripts/packages.ts";
import { silentProgress } from "../../../../../scripts/progress.ts";
import { type CliHost, DESK } from "../../../../lab/support/cli_host.ts";

export async function installSshServer(): Promise<void> {
  await ensurePackages(silentProgress, ["openssh-server"]);
}

/** Gives all hosts the same SSH key. */
export async function shareSshKey(first: CliHost, ...others: readonly CliHost[]): Promise<void> {
  const key = await first.must("ssh-keygen -q -t ed25519 -N '' -f key && cat key");
  const config = `IdentityFile ${DESK}/key\nUserKnownHostsFile ${DESK}/known\nBatchMode yes`;
  for (const cli of [first, ...others]) {
    await cli.must(`umask 077; echo '${key}' >key; ssh-keygen -y -f key >key.pub
      mkdir -p /etc/ssh; echo '${config}' >/etc/ssh/ssh_config`);
  }
}

/**
 * Starts a VM, and replaces its tap by a veth into a namespace with OpenSSH's server. An emulated guest would
 * be too slow to put a tunnel under load. Port 7 answers with the SHA-256 of its input, once that has ended.
 * @param address in a /24
 */
export async function startNativeGuest(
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
    mkdir -p /run/sshd; echo sshd:x:99:65534::/run/sshd:/bin/false >>/etc/passwd
    echo 'root:*:1::::::' >/etc/shadow
    enter="nsenter --net=/run/netns/${name}"
    $enter /usr/sbin/sshd -f /dev/null -h ${DESK}/key -oAuthorizedKeysFile=${DESK}/key.pub -oStrictModes=no \
      -oPidFile=none '-oSubsystem=sftp internal-sftp'
    $enter setsid busybox nc -ll -p 7 -e sha256sum </dev/null &>/dev/null &`);
}

/** Returns the `virtx` command of a new token, which talks to this server by HTTPS. */
export async function virtxWithToken(
  cli: CliHost,
  name: string,
  flags: string,
  server: string,
): Promise<string> {
  const { stdout, stderr } = await cli.sh(`virtx token create ${name} ${flags}`);
  const virtx = `env VIRTX_CONFIG=${DESK}/${name}/config.toml virtx`;
  await cli.must(`echo ${stdout.trim()} | ${virtx} login ${server} ${/--fingerprint \S+/.exec(stderr)?.[0]}`);
  return `${virtx} --server ${server}`;
}
