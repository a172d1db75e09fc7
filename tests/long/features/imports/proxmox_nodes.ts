// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Two nodes as Proxmox installs them, each a real sshd with mounts of its own, on a lab host's loopback.
 * Scripts stand in for `qm` and `pvesm`, and read-only loop devices for the volumes of LVM-thin.
 */
import { until } from "../../../../scripts/lab/until.ts";
import { ensureOnly } from "../../../../scripts/packages.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { type CliHost, DESK } from "../../../lab/support/cli_host.ts";
import { present } from "../../../support/present.ts";

export const NODE_URL = "ssh://127.0.0.11";
/** Has etc/ for /etc/pve, and for each node local/ for /var/lib/vz, lvm/, running/ and tasks/. */
export const SITE = "/vms/pve";

const QM = `#!/bin/sh
state() { [ -e /mnt/running/$1 ] && echo running || echo stopped; }
case $1 in
  status) echo "status: $(state $2)" ;;
  list)
    echo "      VMID NAME                 STATUS     MEM(MB)    BOOTDISK(GB) PID"
    for file in /etc/pve/nodes/$(cat /mnt/name)/qemu-server/*.conf; do
      id=$(basename $file .conf); printf '%10s %-20s %-10s %-10s %12.2f %-10s\\n' $id "VM $id" $(state $id) 64 1 0
    done ;;
  *) exit 255 ;;
esac`;

const PVESM = `#!/bin/sh
name=\${2#*:}
case $1:$2 in
  path:local:*) echo "/mnt/local/images/$(basename "$(dirname "$name")")/\${name##*/}" ;;
  path:local-lvm:*) echo "/mnt/lvm/$name" ;;
  path:ceph:*) echo "rbd:pool/$name" ;;
  export:ceph:*/*) perl -e 'print pack("Q<", 512)'; echo "rbd: error opening pool" >&2; exit 255 ;;
  export:ceph:*) perl -e 'print pack("Q<", -s $ARGV[0])' "/mnt/local/$name"; cat "/mnt/local/$name" ;;
  *) echo "storage '\${2%%:*}' does not exist" >&2; exit 255 ;;
esac`;

const PREPARE = `set -e; umask 077; mkdir -p ${SITE}/bin /run/sshd /etc/pve; cd ${SITE}
  echo sshd:x:110:65534::/run/sshd:/usr/sbin/nologin >>/etc/passwd; echo 'root:*:::::::' >>/etc/shadow
  for key in ${DESK}/key cluster host1 host2; do ssh-keygen -q -t ed25519 -N '' -f $key; done
  cat ${DESK}/key.pub cluster.pub >authorized1; cp cluster.pub authorized2
  for n in 1 2; do
    mkdir -p etc/nodes/pve$n/qemu-server etc/firewall etc/ha pve$n/local/images pve$n/lvm pve$n/running pve$n/tasks
    echo pve$n >pve$n/name; echo "pve$n $(cat host$n.pub)" >etc/nodes/pve$n/ssh_known_hosts
  done
  echo '{"nodename": "pve1", "nodelist": {"pve1": {"ip": "127.0.0.11"}, "pve2": {"ip": "127.0.0.12"}}}' >etc/.members`;

/** $0 is its number. Its login script prints something, as some do. */
const RUN_NODE = `
  mount --bind ${SITE}/pve$0 /mnt; mount --bind ${SITE}/bin /usr/local/sbin
  mount -t tmpfs none /root; mkdir -p /root/.ssh
  cp ${SITE}/cluster /root/.ssh/id_ed25519; echo 'echo Welcome' >/root/.bashrc
  mount --bind -o ro ${SITE}/etc /etc/pve
  mount -t tmpfs none /var/log; mkdir /var/log/pve; ln -s /mnt/tasks /var/log/pve/tasks
  exec /usr/sbin/sshd -D -f /dev/null -h ${SITE}/host$0 -oListenAddress=127.0.0.1$0 -oPidFile=none \\
    -E ${DESK}/sshd$0.log \\
    -oAuthorizedKeysFile=${SITE}/authorized$0 -oStrictModes=no -oAuthenticationMethods=publickey`;

export class ProxmoxNodes implements AsyncDisposable {
  private constructor(private readonly desk: CliHost, private readonly held: AsyncDisposableStack) {}

  static async start(desk: CliHost): Promise<ProxmoxNodes> {
    await ensureOnly(silentProgress, ["openssh-server", "zstd"]);
    await using held = new AsyncDisposableStack();
    await desk.must(PREPARE);
    for (const [name, stdin] of Object.entries({ qm: QM, pvesm: PVESM })) {
      await desk.host.exec(["install", "/dev/stdin", `${SITE}/bin/${name}`], { stdin });
    }
    for (const n of ["1", "2"]) {
      const [program, ...args] = await desk.host.command(["unshare", "-m", "sh", "-ec", RUN_NODE, n]);
      held.use(new Deno.Command(present(program), { args, stdin: "null", stdout: "null" }).spawn());
      const knock = `bash -c ': </dev/tcp/127.0.0.1${n}/22'`;
      await until(`node pve${n}`, async () => (await desk.sh(knock)).code === 0 || undefined, 30_000, 200);
    }
    return new ProxmoxNodes(desk, held.move());
  }

  /** Logs in as the manual says. */
  async logIn(): Promise<void> {
    const fingerprint = await this.fingerprint("host1");
    await this.desk.must(`virtx import login ${NODE_URL} --fingerprint ${fingerprint} --file key`);
  }

  /** How many logins the first node has accepted so far. */
  async logins(): Promise<number> {
    return Number(await this.desk.must(`grep -c '^Accepted' ${DESK}/sshd1.log`));
  }

  async fingerprint(hostKey: string): Promise<string> {
    return present((await this.desk.must(`ssh-keygen -lf ${SITE}/${hostKey}.pub`)).split(" ")[1]);
  }

  async addContainer(node: string, vmid: number): Promise<void> {
    await this.desk.must(`install -D /dev/null ${SITE}/etc/nodes/${node}/lxc/${vmid}.conf`);
  }

  async define(node: string, vmid: number, lines: readonly string[]): Promise<void> {
    const file = `${SITE}/etc/nodes/${node}/qemu-server/${vmid}.conf`;
    await this.desk.host.exec(["install", "-m", "640", "/dev/stdin", file], {
      stdin: `${lines.join("\n")}\n`,
    });
  }

  /** Makes a raw file the volume `local-lvm:NAME`. */
  async addVolume(node: string, name: string, file: string): Promise<void> {
    const device = (await this.desk.must(`losetup --read-only --find --show ${file}`)).trim();
    this.held.defer(async () => void await this.desk.must(`losetup -d ${device}`));
    await this.desk.must(`ln -s ${device} ${SITE}/${node}/lvm/${name}`);
  }

  /** What `qm start` and `qm shutdown` leave behind. */
  async setRunning(node: string, vmid: number, isRunning: boolean): Promise<void> {
    const task = `UPID:${node}:1:1:${Date.now().toString(16)}:qmstart:${vmid}:root@pam: 0 OK`;
    await this.desk.must(
      `cd ${SITE}/${node}; ${
        isRunning ? `touch running/${vmid}; echo '${task}' >>tasks/index` : `rm running/${vmid}`
      }`,
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.held.disposeAsync();
  }
}
