// SPDX-License-Identifier: GPL-2.0-or-later
/** Takes devices, machine types and firmware from one lab host, as an upgrade might. */
import { Buffer } from "node:buffer";
import { changeSecond, WRAPPER } from "./emulator.ts";
import type { LabHost } from "./host.ts";
import { QEMU, QEMU_MODULES } from "./packaging.ts";
import { until } from "./until.ts";

export interface Reduction {
  /** QEMU's names of devices that are built in: lsi53c895a, rtl8139. */
  readonly devices?: readonly string[];
  /** Versioned machine types: pc-i440fx-6.2. */
  readonly machines?: readonly string[];
  /** QEMU's modules: hw-display-qxl, block-rbd. */
  readonly modules?: readonly string[];
  /** `q35`: UEFI only for that chipset, as on RHEL; `plain`: no Secure Boot; `none`: no UEFI. */
  readonly firmware?: "q35" | "plain" | "none" | undefined;
}

const WORK = "/usr/local/reduced";
export const DESCRIPTORS = "/usr/share/qemu/firmware";

/**
 * Replaces the host's earlier reduction, so `{}` gives everything back. Guests keep running, and neither
 * libvirt nor virtxd is restarted. It lasts until the host is switched off.
 */
export async function reduceQemu(host: LabHost, reduction: Reduction): Promise<void> {
  const { devices = [], machines = [], modules = [], firmware } = reduction;
  const undo = `for path in ${QEMU} ${QEMU_MODULES}; do ! mountpoint -q $path || umount --lazy $path; done
    rm -rf ${WORK} /etc/qemu/firmware
    mkdir -p ${WORK} /etc/qemu/firmware`;
  await host.exec(["sh", "-ec", undo]);
  const types = [...devices, ...machines.map((machine) => `${machine}-machine`)];
  if (types.length > 0) {
    await Deno.writeFile(await host.path(`${WORK}/qemu`), withoutTypes(await Deno.readFile(QEMU), types), {
      mode: 0o755,
    });
    await host.exec(["mount", "--bind", `${WORK}/qemu`, QEMU]);
  }
  if (modules.length > 0) {
    await host.exec(["cp", "--archive", QEMU_MODULES, `${WORK}/modules`]);
    await host.exec(["rm", ...modules.map((module) => `${WORK}/modules/${module}.so`)]);
    await host.exec(["mount", "--bind", `${WORK}/modules`, QEMU_MODULES]);
  }
  if (firmware !== undefined) await overrideDescriptors(await host.path("/etc/qemu/firmware"), firmware);
  const wrapper = await host.path(WRAPPER);
  const before = await changeSecond(wrapper);
  await until("the wrapper to have another change time", async () => {
    await Deno.chmod(wrapper, 0o755);
    return await changeSecond(wrapper) !== before || undefined;
  }, 10_000);
}

/** QEMU finds its types by name, so one that has another first letter is gone. */
export function withoutTypes(executable: Uint8Array, names: readonly string[]): Uint8Array {
  const bytes = Buffer.from(executable);
  for (const name of names) {
    if (!bytes.includes(`${name}\0`)) throw new Error(`${QEMU} has no type ${name}`);
    for (let at = bytes.indexOf(`${name}\0`); at >= 0; at = bytes.indexOf(`${name}\0`, at)) {
      bytes.write("x", at);
    }
  }
  return bytes;
}

/** A descriptor in /etc replaces the one of that name, and an empty one hides it (QEMU's firmware.json). */
export async function overrideDescriptors(
  directory: string,
  firmware: NonNullable<Reduction["firmware"]>,
): Promise<void> {
  for await (const { name } of Deno.readDir(DESCRIPTORS)) {
    const descriptor = JSON.parse(await Deno.readTextFile(`${DESCRIPTORS}/${name}`));
    if (!descriptor["interface-types"].includes("uefi")) continue;
    const isHidden = firmware === "none" ||
      firmware === "plain" && descriptor.features.includes("secure-boot");
    if (firmware === "q35") { for (const target of descriptor.targets) target.machines = ["pc-q35-*"]; }
    await Deno.writeTextFile(`${directory}/${name}`, isHidden ? "" : JSON.stringify(descriptor));
  }
}
