// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the source of a mapping on this host (the kernel's ABI: sysfs-bus-pci, sysfs-bus-usb, vfio-mdev). */
import type { MappedSource } from "../domain_xml/mappings.ts";
import type { Mapping } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";
import type { Libc } from "../posix/libc.ts";
import { reasonOf } from "../posix/reason.ts";
import { settlesWithin } from "../std/timeout.ts";

/** What is at a source now. */
export interface FoundSource {
  /** See MappingInfo. */
  readonly identity: string;
  readonly mapped: MappedSource;
}

/** How long the file system of a directory may take. */
const LOOK_MS = 3_000;
/** The classes of bridges and of hubs. A guest must not get what other devices depend on. */
const PCI_BRIDGE = "0x06", USB_HUB = "09";

/** The devices and directories of this host. */
export class MappingSources {
  readonly #libc: Pick<Libc, "findKernelFile" | "kernelNames">;
  readonly #buses: string;
  /** A file system that hangs keeps a thread for each look, so there is one look at a time. */
  readonly #looks = new Map<string, Promise<FoundSource>>();

  /** @param sysfs where that is mounted */
  constructor(libc: Pick<Libc, "findKernelFile" | "kernelNames">, sysfs = "/sys") {
    this.#libc = libc;
    this.#buses = `${sysfs}/bus`;
  }

  /** @param mapping with a valid source @throws VirtxError conflict: why no guest can get it */
  async find({ kind, source }: Omit<Mapping, "name">): Promise<FoundSource> {
    if (kind === "directory") return await this.#directory(source);
    const device = `${this.#buses}/${kind}/devices/${source}`;
    const fact = (file: string) => this.#libc.findKernelFile(`${device}/${file}`)?.trim() ?? "";
    const id = (...files: string[]) => files.map((file) => fact(file).replace(/^0x/, "")).join(":");
    const require = (holds: boolean, why: string) => {
      if (!holds) throw new VirtxError("conflict", `the ${kind} device ${source} ${why}`);
    };
    require(this.#libc.kernelNames(device).length > 0, "does not exist");
    switch (kind) {
      case "pci":
        require(!fact("class").startsWith(PCI_BRIDGE), "is a bridge");
        require(
          this.#libc.kernelNames(`${device}/iommu_group/devices`).includes(source),
          "is in no IOMMU group; turn the IOMMU on in the firmware and the kernel",
        );
        return { identity: id("vendor", "device"), mapped: { kind, source } };
      case "usb":
        require(fact("bDeviceClass") !== USB_HUB, "is a hub");
        return {
          identity: `${id("idVendor", "idProduct")} ${fact("serial")}`.trim(),
          mapped: { kind, bus: Number(fact("busnum")), device: Number(fact("devnum")) },
        };
      case "mdev":
        require(fact("mdev_type/device_api") === "vfio-pci", "is not a PCI device");
        // Its directory is in that of the card.
        return {
          identity: `${id("../vendor", "../device")} ${fact("mdev_type/name")}`.trim(),
          mapped: { kind, source },
        };
    }
  }

  async #directory(path: string): Promise<FoundSource> {
    const look = this.#looks.getOrInsertComputed(
      path,
      () => lookAt(path).finally(() => this.#looks.delete(path)),
    );
    if (await settlesWithin(LOOK_MS, look)) return await look;
    throw new VirtxError("conflict", `the directory ${path} does not answer`);
  }
}

/** The inode also tells if a file system that belongs there is not mounted. */
async function lookAt(source: string): Promise<FoundSource> {
  const refusal = (why: string) => new VirtxError("conflict", `the directory ${source} ${why}`);
  const [real, facts] = await Promise.all([Deno.realPath(source), Deno.stat(source)]).catch((error) => {
    throw refusal(error instanceof Deno.errors.NotFound ? "does not exist" : `fails: ${reasonOf(error)}`);
  });
  if (real !== source) throw refusal("has a symbolic link in its path");
  if (!facts.isDirectory) throw refusal("is not a directory");
  return { identity: `inode ${facts.ino}`, mapped: { kind: "directory", source } };
}
