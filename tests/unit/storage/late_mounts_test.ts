// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { delay } from "../../../lib/std/delay.ts";
import type { Timers } from "../../../lib/std/timers.ts";
import { type BootMount, readBootMounts } from "../../../lib/storage/boot_mounts.ts";
import { LateMounts, type MountSystem } from "../../../lib/storage/late_mounts.ts";
import { TempDir } from "../../support/temp_dir.ts";

const ROOT = { path: "/vms" };
const LISTED = { path: "/vms/ds/listed" };
const ADOPTED = { path: "/vms/ds/adopted", unit: "vms-ds-adopted.mount" };

/** A host whose mounts only succeed for the paths in `reachable`. */
class Host implements MountSystem, Timers {
  readonly mounted = new Set<string>();
  readonly reachable = new Set<string>();
  #attempts: string[] = [];
  #retry: (() => void) | undefined;

  configured = (): Promise<readonly BootMount[]> => Promise.resolve([ROOT, LISTED, ADOPTED]);
  isMounted = (path: string): Promise<boolean> => Promise.resolve(this.mounted.has(path));
  now = (): number => 0;

  mount({ path }: BootMount): Promise<void> {
    this.#attempts.push(path);
    if (!this.reachable.has(path)) return Promise.reject(new VirtxError("unavailable", "no route to host"));
    this.mounted.add(path);
    return Promise.resolve();
  }

  after(_ms: number, task: () => void): Disposable {
    this.#retry = task;
    return { [Symbol.dispose]: () => this.#retry = undefined };
  }

  /** Returns the paths that the next round tries. */
  async round(): Promise<readonly string[]> {
    this.#retry?.();
    await delay(1);
    return this.#attempts.splice(0);
  }
}

Deno.test("LateMounts mounts the storage before its pools, and nothing a second time", async () => {
  const host = new Host();
  using mounts = new LateMounts(silentLogger, host, host);
  let isWaiting = true;
  const tried = mounts.poolsTried().then(() => isWaiting = false);
  assert.deepEqual([await host.round(), await host.round(), isWaiting], [["/vms"], ["/vms"], true]);
  host.reachable.add("/vms");
  assert.deepEqual([await host.round(), isWaiting], [["/vms", LISTED.path, ADOPTED.path], false]);
  await tried;
  host.mounted.delete("/vms");
  host.reachable.add(LISTED.path);
  assert.deepEqual([await host.round(), await host.round()], [[LISTED.path], []]);
});

Deno.test("LateMounts leaves the units of pools alone if the storage was mounted in time", async () => {
  const host = new Host();
  host.mounted.add("/vms");
  using _mounts = new LateMounts(silentLogger, host, host);
  assert.deepEqual(await host.round(), [LISTED.path]);
});

Deno.test("readBootMounts finds the lines of fstab and the enabled units, the outermost first", async () => {
  await using system = await TempDir.create();
  assert.deepEqual(await readBootMounts(system.path), []);
  const files = {
    "etc/fstab": [
      "nas:/a /vms/ds/a\\040b/ nfs defaults 0 0",
      "  nas:/vms\t/vms/  nfs noauto,hard",
      "# nas:/old /vms/ds/old nfs defaults",
      "nas:/manual /vms/ds/manual nfs hard,noauto",
      "nas:/other /vms2 nfs defaults",
    ].join("\n"),
    [`etc/systemd/system/${ADOPTED.unit}`]: `[Mount]\nWhere=${ADOPTED.path}\n`,
    [`etc/systemd/system/multi-user.target.wants/${ADOPTED.unit}`]: "",
    "etc/systemd/system/vms-ds-disabled.mount": "[Mount]\nWhere=/vms/ds/disabled\n",
  };
  for (const [name, text] of Object.entries(files)) {
    await Deno.mkdir(dirname(system.at(name)), { recursive: true });
    await Deno.writeTextFile(system.at(name), text);
  }
  assert.deepEqual(await readBootMounts(system.path), [ROOT, { path: "/vms/ds/a b" }, ADOPTED]);
});
