// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { sha256 } from "../../../../lib/std/sha256.ts";
import type { LabHost } from "../../../../scripts/lab/host.ts";
import { until } from "../../../../scripts/lab/until.ts";
import {
  bootUefi,
  type FirmwareFiles,
  firmwareFiles,
  type FirmwareMarkers,
  readFirmwareMarkers,
  writeFirmwareMarkers,
} from "../firmware_markers.ts";
import type { Site } from "./site.ts";

export const DISK_MIB = 4;
const BLOCK_BYTES = 64 << 10;
const PATIENCE_MS = 120_000;

/** What the guest must find on each disk. */
export type Content = readonly Uint8Array[];

export const emptyDisk = () => new Uint8Array(DISK_MIB << 20);

/** A command has failed. */
export class Refused extends Error {}

let lastNumber = 0;
export const newName = (prefix: string) => `${prefix}${++lastNumber}`;

/** A VM and what it must hold. It is read and written with libvirt's and QEMU's tools alone. */
export class Subject {
  host: string;
  isRunning = false;
  readonly snapshots = new Map<string, Content>();
  /** What its UEFI variables and its TPM must hold, if it has them. */
  firmware: FirmwareMarkers | undefined;
  /** For `--disk`, after the size of a new one. */
  diskOptions = "";
  /** Whether only its host has its disks. */
  isLocal = false;
  /** What must still hold after each job. */
  readonly invariants: (() => Promise<void>)[] = [];
  #writes = 0;
  readonly #variablesOfSnapshots = new Map<string, string | undefined>();

  constructor(readonly site: Site, readonly uuid: string, public content: Content) {
    this.host = site.hosts[0];
  }

  /** @param args "VM" stands for this one */
  async virtx(args: string): Promise<string> {
    const { code, stdout, stderr } = await this.site.virtx(this.host, args.replace(/\bVM\b/, this.uuid));
    if (code !== 0) throw new Refused(`${args}: ${stderr}${stdout}`.replace(/\s+/g, " "));
    return stdout;
  }

  /** The paths by which a user names its disks. */
  async paths(): Promise<readonly string[]> {
    const { def } = JSON.parse(await this.virtx("vm get VM -o json"));
    return def.disks.map(({ path }: { path: string }) => path);
  }

  async setRunning(isRunning: boolean): Promise<void> {
    if (isRunning !== this.isRunning) await this.virtx(isRunning ? "vm start VM" : "vm kill VM --yes");
    this.isRunning = isRunning;
  }

  /** Gives a new UEFI VM its first markers. If it is to run, waits until its firmware does. */
  async initializeUefi(isRunning: boolean): Promise<void> {
    await this.#markFirmware();
    if (isRunning) await bootUefi(this.#labHost, await this.#firmwareFiles(), () => this.setRunning(true));
  }

  /** Changes two blocks of each disk, and the variables and TPM of a stopped VM. */
  async write(): Promise<void> {
    if (this.firmware && !this.isRunning) await this.#markFirmware();
    const content = structuredClone(this.content);
    for (const [at, { source, device }] of (await this.#disks()).entries()) {
      const bytes = content[at] ?? assert.fail(`${source} is one disk too many`);
      const pattern = 1 + ++this.#writes % 250;
      const offsets = [(1 + this.#writes % 60) * BLOCK_BYTES, bytes.length - BLOCK_BYTES];
      for (const offset of offsets) bytes.fill(pattern, offset, offset + BLOCK_BYTES);
      const commands = [...offsets.map((offset) => `write -P ${pattern} ${offset} ${BLOCK_BYTES}`), "flush"];
      if (this.isRunning) {
        const lines = commands.map((command) =>
          `qemu-monitor-command ${this.uuid} --hmp 'qemu-io -d ${device} \\"${command}\\"'`
        );
        await this.site.shell(this.host, `virsh -q "${lines.join(";")}"`);
      } else {
        const flags = commands.map((command) => `-c '${command}'`).join(" ");
        // A replication cycle locks the file for a moment.
        await this.site.onImage(
          this.host,
          source,
          (image) =>
            `for try in $(seq 100); do qemu-io ${flags} ${image} && break; test $try -lt 100; sleep 0.2; done`,
        );
      }
    }
    this.content = content;
  }

  /** Asserts its state, every byte of its disks, and the markers in its variables and TPM. */
  async verify(): Promise<void> {
    await this.requireIn(this.host, async () => (await this.#disks()).map(({ source }) => source));
    if (this.firmware) {
      assert.deepEqual(await readFirmwareMarkers(this.#labHost, await this.#firmwareFiles()), this.firmware);
    }
  }

  /** Asserts that images have its content. They are read again if a merge has replaced them meanwhile. */
  async requireIn(host: string, sourcesNow: () => Promise<readonly string[]>): Promise<void> {
    const sources = await sourcesNow();
    const digest = (
      image: string,
    ) => `flat=$(mktemp); qemu-img convert -U -O raw ${image} $flat; echo $(wc -c <$flat) $(sha256sum <$flat)
      rm $flat`;
    try {
      const found = await Array.fromAsync(sources, (source) => this.site.onImage(host, source, digest));
      assert.deepEqual(
        found.map((line) => line.trim()),
        this.content.map((bytes) => `${bytes.length} ${sha256(bytes)} -`),
      );
    } catch (error) {
      if ((await sourcesNow()).join() === sources.join()) throw error;
      await this.requireIn(host, sourcesNow);
    }
  }

  async replicate(): Promise<void> {
    const pools = ["fast", ...this.isLocal ? ["images"] : []].map((pool) => `--pool /vms/ds/${pool}=/vms`);
    await this.virtx(`vm replicate VM --to b --every 1d ${pools.join(" ")}`);
  }

  async snapshot(): Promise<string> {
    const name = newName("s");
    await this.virtx(`snapshot create VM ${name}`);
    this.snapshots.set(name, this.content);
    this.#variablesOfSnapshots.set(name, this.firmware?.variables);
    await this.write();
    return name;
  }

  /** The TPM and the disks that were added since stay as they are, and detached disks do not return. */
  async revert(name: string): Promise<void> {
    await this.virtx(`snapshot revert VM ${name} --yes`);
    this.content = this.content.map((bytes, at) => this.snapshots.get(name)?.[at] ?? bytes);
    this.firmware &&= { ...this.firmware, variables: this.#variablesOfSnapshots.get(name) };
    await this.verify();
  }

  /** Waits until a live restore has copied everything. */
  async untilRestored(): Promise<void> {
    const definition = () => this.site.shell(this.host, `virsh dumpxml --inactive ${this.uuid}`);
    const isRestored = async () => !(await definition()).includes("virtxd-streams") || undefined;
    await until("the end of its live restore", isRestored, PATIENCE_MS);
  }

  /** Asserts that a command makes another VM on this host, with this content. @param args "COPY" names it */
  async requireCopy(args: string, content = this.content): Promise<void> {
    const name = newName("copy");
    await this.virtx(args.replace("COPY", name));
    const uuid = (await this.virtx(`vm get ${name} -o template={uuid}`)).trim();
    const copy = new Subject(this.site, uuid, content);
    copy.host = this.host;
    // Only a restore is the same machine. Other copies must not get the TPM's keys.
    copy.firmware = this.firmware &&
      { ...this.firmware, ...!args.startsWith("backup restore") && { tpm: "" } };
    copy.isRunning = args.includes("--live");
    if (copy.isRunning) await copy.untilRestored();
    await copy.verify();
    await copy.remove();
  }

  async remove(): Promise<void> {
    await this.setRunning(false);
    await this.virtx("vm delete VM --storage --now --yes");
  }

  get #labHost(): LabHost {
    return this.site.labHost?.(this.host) ?? assert.fail("the site has no UEFI VMs");
  }

  async #firmwareFiles(): Promise<FirmwareFiles> {
    return firmwareFiles(await this.site.shell(this.host, `virsh dumpxml ${this.uuid}`));
  }

  async #markFirmware(): Promise<void> {
    this.firmware = { variables: newName("variables"), tpm: newName("tpm") };
    await writeFirmwareMarkers(this.#labHost, await this.#firmwareFiles(), this.firmware);
  }

  async #disks(): Promise<readonly { source: string; device: string }[]> {
    const xml = await this.site.shell(this.host, `virsh dumpxml ${this.uuid}`);
    assert.equal(/^<domain [^>]*id=/.test(xml), this.isRunning, "whether it runs");
    return (xml.match(/<disk [^]*?<\/disk>/g) ?? []).map((disk) => {
      const alias = /<alias name='([^']+)'/.exec(disk)?.[1];
      return {
        source: /<source [^>]*?(?:file|dev|name)='([^']+)'/.exec(disk)?.[1] ?? "",
        device: `/machine/peripheral/${alias}${disk.includes("bus='virtio'") ? "/virtio-backend" : ""}`,
      };
    });
  }
}
