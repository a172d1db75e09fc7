// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";

/** A guest that has nothing to boot from: the firmware runs, which is all that these tests need. */
export const CREATE = "virtx vm create --cpus 1 --memory 64MiB --cpu-model maximum --disk size=8MiB --name";

/** An administrator's shell on a host. */
export class Desk {
  constructor(readonly host: LabHost) {}

  /** Runs a script that must succeed. */
  async must(script: string): Promise<string> {
    return (await this.host.exec(["bash", "-ec", script])).trim();
  }

  /** Runs a script until its output matches. */
  async shows(script: string, pattern: RegExp): Promise<string> {
    let said = "";
    return await until(
      `"${script}" to show ${pattern}`,
      async () => {
        const { stdout, stderr } = await this.host.run(["bash", "-c", script]);
        said = stdout + stderr;
        return pattern.test(said) ? said : undefined;
      },
      this.host.patienceMs,
      5_000,
    ).catch((cause) => assert.fail(`${cause}, but: ${said}`));
  }

  /** A property of virtxd's unit. */
  async property(name: string): Promise<string> {
    return await this.must(`systemctl show virtxd --value --property ${name}`);
  }

  /** Waits until virtxd has told systemd that it is ready, as another process than before. */
  async restarted(before: string): Promise<void> {
    const isOther = `[ "$(systemctl show virtxd --value --property MainPID)" != ${before} ]`;
    await this.shows(`${isOther} && systemctl is-active virtxd`, /^active$/m);
  }

  /** Reboots the host, and waits until it answers again. */
  async reboot(): Promise<void> {
    const boot = await this.must("cat /proc/sys/kernel/random/boot_id");
    await this.host.run(["systemctl", "reboot"]);
    await this.shows("cat /proc/sys/kernel/random/boot_id", new RegExp(`^(?!${boot})[0-9a-f-]{36}$`, "m"));
  }

  /** The pids of all guests. */
  async guests(): Promise<string> {
    return await this.must("pgrep qemu-system");
  }
}
