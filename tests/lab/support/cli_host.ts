// SPDX-License-Identifier: GPL-2.0-or-later
import type { CommandOutput } from "../../../scripts/command.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { LabCluster } from "./lab_cluster.ts";
import { GuestConsole } from "../../../scripts/lab/guest_console.ts";
import { installGuestImage } from "./lab_daemon.ts";

/** The directory with the files of the examples, which is also a writable home. */
export const DESK = "/tmp/desk";
/** If this socket exists, virtx sends its requests there; see DryRunProxy. */
export const PROXY_SOCKET = "/run/virtxd/proxy.sock";
/** The time limit for a line. It may move a guest, or wait until one has shut down. */
const PATIENCE_MS = 300_000;

const WEB3 = `name: web3
memory: 128MiB
cpus: { model: maximum, cores: 1 }
disks:
  - size: 64MiB
`;

/** The environment of a user on a lab host: the command virtx, and the files that its examples use. */
export class CliHost {
  private constructor(readonly cluster: LabCluster, readonly host: LabHost) {}

  static async set(cluster: LabCluster, n = 1): Promise<CliHost> {
    const host = cluster.host(n);
    await host.exec(["ln", "-sf", "virtxd", "/usr/local/bin/virtx"]);
    await host.exec(["mkdir", "-p", DESK]);
    await host.exec(["tee", `${DESK}/web3.yaml`], { stdin: WEB3 });
    await host.exec(["tee", `${DESK}/user-data.yaml`], { stdin: "#cloud-config\nhostname: web2\n" });
    return new CliHost(cluster, host);
  }

  /** Runs a line in bash on the host, whatever its exit code. */
  async sh(line: string, timeoutMs = PATIENCE_MS): Promise<CommandOutput> {
    const proxy = `[ ! -S ${PROXY_SOCKET} ] || export VIRTX_API_SERVER=unix:${PROXY_SOCKET}`;
    return await this.host.run(["bash", "-c", `cd ${DESK}; export HOME=${DESK}; ${proxy}\n${line}`], {
      timeoutMs,
    });
  }

  /** Runs a line that must succeed. Returns its standard output. */
  async must(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.sh(line);
    if (code !== 0) throw new Error(`${line}: exit code ${code}\n${stderr}${stdout}`);
    return stdout;
  }

  /**
   * Repeats a line until its standard output matches. For commands that leave out what another host does not
   * tell within some seconds.
   */
  async shows(line: string, pattern: RegExp): Promise<void> {
    let shown = "";
    const isShown = async () => pattern.test(shown = (await this.sh(line)).stdout) || undefined;
    await until(`${line} to show ${pattern}`, isShown, PATIENCE_MS).catch((error) => {
      error.message += `\nIt last showed: ${shown.slice(0, 2_000)}`;
      throw error;
    });
  }

  /** Logs in at this host as an admin. Returns the shell command that makes virtx use that login. */
  async logIn(): Promise<string> {
    const { stdout, stderr } = await this.sh("virtx token create desk --role admin");
    const use = `export VIRTX_CONFIG=${DESK}/login/config.toml`;
    const fingerprint = /--fingerprint \S+/.exec(stderr)?.[0];
    await this.must(`${use}; echo ${stdout.trim()} | virtx login ${this.host.name} ${fingerprint}`);
    for (const { name } of this.cluster.lab.lab.hosts) {
      await this.shows(`${use}; virtx whoami --server ${name}`, /admin/);
    }
    return use;
  }

  /** Creates a VM with the lab's guest or another one on its disk. Returns its UUID. */
  async createGuest(name: string, install = installGuestImage): Promise<string> {
    const image = `/vms/ds/${name}.qcow2`;
    await install(this.host, image);
    const flags = `--cpu-model maximum --memory 128MiB --net bridge=br0 --host virt1 -q`;
    return (await this.must(`virtx vm create --name ${name} --disk path=${image},man=managed ${flags}`))
      .trim();
  }

  /** Starts a VM, unless it runs, and waits until its guest is up. */
  async boot(uuid: string): Promise<void> {
    const state = `virtx vm get ${uuid} --state -o 'template={state} {host}'`;
    if (!/^running /.test(await this.must(state))) await this.must(`virtx vm start ${uuid}`);
    const [, at = ""] = (await this.must(state)).trim().split(" ");
    await using terminal = await GuestConsole.open(this.cluster.host(Number(at.replace("virt", ""))), uuid);
    await terminal.up();
  }
}
