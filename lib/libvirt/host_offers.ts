// SPDX-License-Identifier: GPL-2.0-or-later
/** Learns what a host offers (model/definition/host_offer.ts), and keeps that up to date for this host. */
import type { Logger } from "../diagnostics/log.ts";
import { GPU_PART } from "../domain_xml/devices/opengl.ts";
import { parseCapabilities } from "../domain_xml/host/capabilities.ts";
import { missingParts } from "../domain_xml/host/missing_parts.ts";
import {
  type HardwareLack,
  hardwareLacks,
  type HardwareNeeds,
  type HostOffer,
} from "../model/definition/host_offer.ts";
import { errorMessage, ignoring, VirtxError } from "../model/error.ts";
import { isSameData } from "../std/json.ts";
import { SingleFlight } from "../std/single_flight.ts";
import type { GuestKind } from "./bindings/node.ts";
import { probeMissingParts } from "./device_probe.ts";

/** The libvirt that is asked: this host's, or another host's. */
interface OfferingLibvirt {
  capabilities(): Promise<string>;
  domainCapabilities(guest: GuestKind): Promise<string>;
}

interface LocalLibvirt extends OfferingLibvirt {
  readonly driver: string;
  readonly libvirtVersion: number;
}

/** It only exists with a GPU that has a driver. */
const GPU_DEVICES = "/dev/dri";

/** What changes when a package of QEMU, firmware or swtpm, or a GPU, comes or goes, beside the emulator. */
const WATCHED_PATHS: readonly string[] = [
  "/usr/lib/x86_64-linux-gnu/qemu",
  "/usr/lib/aarch64-linux-gnu/qemu",
  "/usr/lib64/qemu",
  "/usr/lib64/qemu-kvm",
  "/usr/share/qemu/firmware",
  "/etc/qemu/firmware",
  "/usr/bin/swtpm",
  "/usr/bin/swtpm_setup",
  GPU_DEVICES,
];

/** How long an offer is used while those paths stay the same, and how long for a refusal. */
const OFFER_MAX_AGE_MS = 600_000;
const REFUSAL_MAX_AGE_MS = 5_000;

/**
 * What a libvirt says that it offers. Undefined if it has no such guests.
 * @param kind by default its own architecture, with its default emulator
 * @throws VirtxError if it is unreachable
 */
export async function learnOffer(
  libvirt: OfferingLibvirt,
  kind: Pick<GuestKind, "arch" | "emulator"> = {},
): Promise<HostOffer | undefined> {
  const { host, guests } = parseCapabilities(await libvirt.capabilities());
  const arch = kind.arch || host.arch;
  const guest = guests.find((candidate) => candidate.arch === arch);
  if (guest === undefined) return undefined;
  const emulator = kind.emulator || guest.emulator;
  const virttype = guest.domainTypes.includes("kvm") ? "kvm" : "qemu";
  const missing: Record<string, readonly string[]> = {};
  for (const machine of ["pc", "q35", "virt"].filter((chipset) => guest.machines.has(chipset))) {
    const xml = await libvirt.domainCapabilities({ arch, machine, emulator, virttype })
      .catch(ignoring("refused"));
    missing[machine] = xml === undefined ? [] : missingParts(xml);
  }
  // libvirt only lists the machine types of its default emulator.
  const machines = emulator === guest.emulator ? [...guest.machines].sort() : [];
  return { arch, emulator, machines, deprecated: [...guest.deprecatedMachines].sort(), missing };
}

/** This host's offer. A check costs a few stat(2) calls, unless something has changed or is lacking. */
export class HostOffers {
  readonly #libvirt: LocalLibvirt;
  readonly #log: Logger;
  readonly #learning = new SingleFlight(() => this.#learn());
  #known: { readonly offer: HostOffer | undefined; readonly stamp: string; readonly at: number } | undefined;
  #probed: { readonly stamp: string; readonly parts: readonly string[] } | undefined;

  constructor(libvirt: LocalLibvirt, log: Logger) {
    this.#libvirt = libvirt;
    this.#log = log;
  }

  /**
   * Undefined if it is unknown. It stays the same object until something changes.
   * @throws VirtxError if libvirt is unreachable
   */
  async current(maxAgeMs: number = OFFER_MAX_AGE_MS): Promise<HostOffer | undefined> {
    if (this.#libvirt.driver !== "QEMU") return undefined;
    const known = this.#known;
    const isValid = known !== undefined && performance.now() - known.at <= maxAgeMs &&
      known.stamp === this.#stamp(known.offer?.emulator);
    return isValid ? known.offer : await this.#learning.run();
  }

  /** @throws VirtxError if libvirt is unreachable */
  async lacks(needs: HardwareNeeds): Promise<readonly HardwareLack[]> {
    if (hardwareLacks(needs, await this.current()).length === 0) return [];
    return hardwareLacks(needs, await this.current(REFUSAL_MAX_AGE_MS));
  }

  /** For when libvirt has been restarted, maybe with other settings. */
  forget(): void {
    this.#known = this.#known && { ...this.#known, at: -Infinity };
  }

  async #learn(): Promise<HostOffer | undefined> {
    const before = this.#known?.offer;
    // It is taken first, so that a package which is installed meanwhile makes the result stale.
    const earlyStamp = this.#stamp(before?.emulator);
    const listed = await learnOffer(this.#libvirt).catch(ignoring("refused"));
    const stamp = listed?.emulator === before?.emulator ? earlyStamp : this.#stamp(listed?.emulator);
    const gpu = changeMark(GPU_DEVICES) === "absent" ? [GPU_PART] : [];
    const learned = listed && withMissing(listed, [...await this.#probe(listed.emulator, stamp), ...gpu]);
    const isUnchanged = before !== undefined && isSameData(published(before), learned);
    const offer = isUnchanged ? before : learned && { ...learned, lacksLoader };
    this.#known = { offer, stamp, at: performance.now() };
    return offer;
  }

  async #probe(emulator: string, stamp: string): Promise<readonly string[]> {
    if (this.#probed?.stamp === stamp) return this.#probed.parts;
    try {
      this.#probed = { stamp, parts: await probeMissingParts(emulator) };
      return this.#probed.parts;
    } catch (error) {
      if (!(error instanceof VirtxError || error instanceof Deno.errors.PermissionDenied)) throw error;
      this.#log.info("cannot ask QEMU for its devices", { emulator, error: errorMessage(error) });
      return [];
    }
  }

  #stamp(emulator: string | undefined): string {
    const paths = emulator ? [emulator, ...WATCHED_PATHS] : WATCHED_PATHS;
    return [this.#libvirt.libvirtVersion, ...paths.map(changeMark)].join();
  }
}

/** An offer without what only its own host can answer. */
export function published({ lacksLoader: _local, ...offer }: HostOffer): HostOffer {
  return offer;
}

function withMissing(offer: HostOffer, parts: readonly string[]): HostOffer {
  const lists = Object.entries(offer.missing).map(([chipset, listed]) => [chipset, [...listed, ...parts]]);
  return { ...offer, missing: Object.fromEntries(lists) };
}

/** Other paths are untrusted, and their file systems may hang. */
function lacksLoader(path: string): boolean {
  return /^\/usr(\/\w[\w.+-]*)+$/.test(path) && changeMark(path) === "absent";
}

function changeMark(path: string): string {
  try {
    const { ino, ctime } = Deno.statSync(path);
    return `${ino}@${ctime?.getTime()}`;
  } catch (error) {
    return error instanceof Deno.errors.NotFound ? "absent" : "unreadable";
  }
}
