// SPDX-License-Identifier: GPL-2.0-or-later
import { ensurePackages } from "../../../../../scripts/packages.ts";
import { silentProgress } from "../../../../../scripts/progress.ts";
import { startNamespaceGuest } from "../../../../lab/features/tunnels/support/namespace_guest.ts";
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

/** Like {@link startNamespaceGuest}, with OpenSSH's server. */
export async function startNativeGuest(
  cli: CliHost,
  name: string,
  net: string,
  address: string,
): Promise<void> {
  await startNamespaceGuest(cli, name, net, address);
  await cli.must(`set -e
    mkdir -p /run/sshd; echo sshd:x:99:65534::/run/sshd:/bin/false >>/etc/passwd
    echo 'root:*:1::::::' >/etc/shadow
    nsenter --net=/run/netns/${name} /usr/sbin/sshd -f /dev/null -h ${DESK}/key -oStrictModes=no \
      -oAuthorizedKeysFile=${DESK}/key.pub -oPidFile=none '-oSubsystem=sftp internal-sftp'`);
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
