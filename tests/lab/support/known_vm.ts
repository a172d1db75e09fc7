// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import type { Backup } from "../../../lib/model/storage/backup.ts";
import { until } from "../../../scripts/lab/until.ts";
import { CliHost } from "./cli_host.ts";
import type { LabCluster } from "./lab_cluster.ts";
import { allDisks, type Vm } from "../../../lib/model/vm.ts";

export const BLOCK_BYTES = 65_536;
const BLOCKS = 32;
const RESTORE_TIMEOUT_MS = 120_000;

/** For each disk, the byte that fills each of its blocks. */
export type Content = readonly (readonly number[])[];

/**
 * A VM without an operating system, with a qcow2 and a raw disk. The test writes to them through the devices
 * of its QEMU, as a guest does, and knows what they must have.
 */
export class KnownVm {
  content: Content = [Array(BLOCKS).fill(0), Array(BLOCKS).fill(0)];
  /** The number of its host. */
  at = 1;

  private constructor(
    private readonly desks: readonly CliHost[],
    readonly name: string,
    readonly uuid: string,
    private readonly random: () => number,
  ) {}

  /** Creates and starts it on virt1. Its files are all that the directory has. */
  static async start(
    cluster: LabCluster,
    random: () => number,
    directory = "/vms/ds/known",
    { second = "b.raw", more = "" } = {},
  ): Promise<KnownVm> {
    const desks = await Promise.all(cluster.numbers.map((n) => CliHost.set(cluster, n)));
    const name = directory.split("/").at(-1) ?? "";
    const disks = `--disk ${directory}/a.qcow2,size=2MiB --disk ${directory}/${second},size=2MiB ${more}`;
    const flags = `--host virt1 --cpu-model maximum --memory 64MiB ${disks} --start -q`;
    const uuid = await desks[0]?.must(`virtx vm create --name ${name} ${flags}`);
    return new KnownVm(desks, name, uuid?.trim() ?? "", random);
  }

  /** Another VM that must have this content, and is written to in the same way. */
  async copy(name: string, content = this.content): Promise<KnownVm> {
    const said = await this.desk.must(`virtx vm get ${name} -o 'template={uuid}'`);
    return Object.assign(new KnownVm(this.desks, name, said.trim(), this.random), { content, at: this.at });
  }

  get desk(): CliHost {
    const desk = this.desks[this.at - 1];
    assert.ok(desk);
    return desk;
  }

  /** Runs `virtx` with the VM's name after the first two words. */
  must(line: string): Promise<string> {
    return this.desk.must(this.line(line));
  }

  line(line: string): string {
    return line.replace(/^\S+ \S+/, `virtx $& ${this.name}`);
  }

  /** Fills some blocks of each disk, and one of them with zeros. The VM must run. */
  async write(count = 3): Promise<void> {
    const lines: string[] = [];
    const xml = await this.desk.host.exec(["virsh", "dumpxml", this.uuid]);
    const aliases = [...xml.matchAll(/<disk [^]*?<alias name='([^']+)'/g)].map(([, alias]) => alias);
    this.content = this.content.map((before, disk) => {
      const blocks = [...before];
      const io = (command: string) =>
        lines.push(
          `qemu-monitor-command ${this.uuid} --hmp ` +
            `'qemu-io -d /machine/peripheral/${aliases[disk]}/virtio-backend "${command}"'`,
        );
      for (let n = 0; n < count; n++) {
        const [block, byte] = [
          Math.floor(this.random() * blocks.length),
          n && 1 + Math.floor(this.random() * 255),
        ];
        blocks[block] = byte;
        io(`write -P ${byte} ${block * BLOCK_BYTES} ${BLOCK_BYTES}`);
      }
      io("flush");
      return blocks;
    });
    try {
      await this.desk.host.exec(["virsh", "-q", lines.join(";")]);
    } catch (error) {
      const daemonLog = this.desk.cluster.daemon(this.at).process.output.slice(-3_000);
      throw new Error(`Cannot write to ${this.name}:\n${daemonLog}`, { cause: error });
    }
  }

  /** Adds 1 MiB to the disk at this position. */
  async grow(disk: number): Promise<void> {
    const blocks = [...this.content[disk] ?? [], ...Array(2 ** 20 / BLOCK_BYTES).fill(0)];
    await this.must(
      `vm update --disk path=${(await this.paths())[disk]},size=${blocks.length * BLOCK_BYTES / 2 ** 20}MiB`,
    );
    this.content = this.content.with(disk, blocks);
  }

  async paths(): Promise<readonly string[]> {
    const { def } = await this.desk.cluster.daemon(this.at).json<Vm>("GET", `/vms/${this.uuid}`);
    return allDisks(def).map(({ path }) => path);
  }

  async migrate(): Promise<void> {
    const to = this.at % this.desks.length + 1;
    await this.must(`vm migrate --host virt${to}`);
    this.at = to;
  }

  /** Until a live restore is over, only its QEMU can read the disks: their tables are in its cache. */
  async untilRestored(): Promise<void> {
    await until(`the end of the live restore of ${this.name}`, async () => {
      const definition = await this.desk.must(`virsh dumpxml --inactive ${this.uuid}`);
      return !definition.includes("virtxd-streams") || undefined;
    }, RESTORE_TIMEOUT_MS);
  }

  /** Asserts that the files which libvirt names have the content. qemu-img follows their headers. */
  async check(what: string, content = this.content): Promise<void> {
    await this.requireFiles(await this.tops(), content, what);
  }

  async tops(): Promise<readonly string[]> {
    return (await this.desk.must(`virsh domblklist ${this.uuid}`)).match(/\/vms\/\S+/g) ?? [];
  }

  async requireFiles(files: readonly string[], content: Content, what: string): Promise<void> {
    const sums = await this.desk.must(
      files.map((file) => `qemu-img convert -U -O raw ${file} flat && md5sum < flat`).join(" && "),
    );
    const sumOf = (blocks: readonly number[]) =>
      blocks.reduce((sum, byte) => sum.update(new Uint8Array(BLOCK_BYTES).fill(byte)), createHash("md5"))
        .digest("hex");
    assert.deepEqual([...sums.match(/\w{32}/g) ?? []], content.map(sumOf), what);
  }

  /** How much data an image has itself, without its backing files. */
  async ownBytes(file: string): Promise<number> {
    const extents: readonly { depth: number; present: boolean; length: number }[] = JSON.parse(
      await this.desk.must(`qemu-img map --output json ${file}`),
    );
    const own = extents.filter(({ depth, present }) => depth === 0 && present);
    return own.reduce((sum, { length }) => sum + length, 0);
  }

  /** Their names, when all files of deleted ones are merged. */
  async snapshots(): Promise<readonly string[]> {
    await this.desk.shows(`${this.line("snapshot list")} 2>&1 | grep -c 'to be merged'`, /^0/);
    return (await this.must("snapshot list -o name")).split("\n").filter(Boolean);
  }

  async backups(): Promise<readonly Backup[]> {
    return JSON.parse(await this.must("backup list -o json"));
  }

  /** Deletes all snapshots, and waits until only the two disks are left. */
  async flatten(): Promise<void> {
    for (const name of await this.snapshots()) await this.must(`snapshot delete ${name} --yes`);
    const directory = (await this.tops())[0]?.replace(/\/[^/]+$/, "");
    await this.desk.shows(`ls ${directory}`, /^a.qcow2\nb.raw\n$/);
    await this.check("without snapshots");
  }
}
