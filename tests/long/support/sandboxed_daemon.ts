// SPDX-License-Identifier: GPL-2.0-or-later
import { serviceUnit } from "../../../lib/setup/service_unit.ts";
import { EXECUTABLE } from "../../../scripts/executable.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { HostProcess } from "../../../scripts/lab/host_process.ts";
import { until } from "../../../scripts/lab/until.ts";

const PROGRAM = "/usr/local/bin/virtxd", LOG = "/var/log/virtxd.log";
/** Where the manager finds its units. */
export const UNITS = "/run/systemd/user";
/** There is no journal. Newer managers for users would also put the service into a user namespace. */
const DROP_IN = `[Service]\nStandardOutput=append:${LOG}\nPrivateUsers=no\n`;
/** Runs systemd in a control group of its own, $0, which is removed afterwards. */
export const MANAGE = `mount -t cgroup2 none /sys/fs/cgroup
group=/sys/fs/cgroup/$0
mkdir -p $group /run/systemd/system
trap 'find $group -depth -type d -exec rmdir {} +' EXIT
sh -c 'echo $$ >$0/cgroup.procs; exec /lib/systemd/systemd --user --unit=virtxd.service --log-target=null' $group`;

/**
 * virtxd on an ordinary lab host, started by the real systemd from its own unit. A manager for the user root
 * applies the same sandbox as that of the system, and needs no emulated machine.
 */
export class SandboxedDaemon implements AsyncDisposable {
  private constructor(readonly host: LabHost, readonly manager: HostProcess) {}

  /** Returns once virtxd has told systemd that it is ready. */
  static async start(host: LabHost): Promise<SandboxedDaemon> {
    await host.install(EXECUTABLE, PROGRAM);
    await host.exec(["ln", "-sf", "virtxd", "/usr/local/bin/virtx"]);
    await host.exec(["mkdir", "-p", `${UNITS}/virtxd.service.d`]);
    const unit = serviceUnit(`${PROGRAM} --listen ${host.address}:8080 --domain-type qemu`);
    await host.exec(["tee", `${UNITS}/virtxd.service`], { stdin: unit });
    await host.exec(["tee", `${UNITS}/virtxd.service.d/lab.conf`], { stdin: DROP_IN });
    const manager = await HostProcess.spawn(
      host,
      ["unshare", "--mount", "--propagation=slave", "sh", "-ec", MANAGE, `virtxd-lab-${crypto.randomUUID()}`],
      { env: { XDG_RUNTIME_DIR: "/run" } },
    );
    const daemon = new SandboxedDaemon(host, manager);
    try {
      await until(
        "virtxd to be ready",
        async () => {
          if (manager.pid === undefined) throw new Error("systemd has ended");
          if (Number(await daemon.property("NRestarts")) > 2) {
            throw new Error(`virtxd ends with code ${await daemon.property("ExecMainStatus")}`);
          }
          return await daemon.property("ActiveState") === "active" || undefined;
        },
        240_000,
        500,
      );
      return daemon;
    } catch (cause) {
      await daemon[Symbol.asyncDispose]();
      throw new Error(`${manager.output}\n${await daemon.log()}`, { cause });
    }
  }

  /** A property of the unit. Empty while systemd does not answer. */
  async property(name: string): Promise<string> {
    return (await this.#systemctl("show", "virtxd", "--value", "--property", name)).stdout.trim();
  }

  async log(): Promise<string> {
    return (await this.host.run(["cat", LOG])).stdout;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { code } = await this.#systemctl("exit");
    if (code === 0) await this.manager.status;
    await this.manager[Symbol.asyncDispose]();
  }

  #systemctl(...args: readonly string[]) {
    return this.host.run(["env", "XDG_RUNTIME_DIR=/run", "/bin/systemctl", "--user", ...args]);
  }
}
