// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Replica } from "../../../lib/model/api.gen.ts";
import { skewedClock } from "../../../scripts/lab/faults/clock.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { checkScene } from "../../support/cli_documents.ts";
import { seededRandom } from "../../support/virtual_time.ts";
import { CliHost } from "./cli_host.ts";
import { type Content, KnownVm } from "./known_vm.ts";
import { LabCluster } from "./lab_cluster.ts";
import { certifier } from "./secured_hosts.ts";
import { FAST_POLLING, TestLab } from "./test_lab.ts";

const PATIENCE_MS = 180_000;
const STOP_FILE = "/var/lib/virtxd/stop-at";
const DAEMON = { args: ["--ha-cold-start", "0s"], env: { VIRTX_TEST_STOP_AT: `@${STOP_FILE}` } };

interface StoredPoint {
  readonly id: string;
  readonly taken: number;
  readonly state: Readonly<Record<string, string>>;
  readonly disks: readonly { readonly pool: string; readonly files: readonly string[] }[];
}

/** The disks of a point, as arguments for qemu-img. */
export function imagesOf({ uuid }: Pick<KnownVm, "uuid">, { disks }: StoredPoint): readonly string[] {
  return disks.map(({ pool, files }) => {
    const directory = `${pool === "/vms" ? "/vms/ds" : pool}/.virtxd/replicas/${uuid}`;
    const node = files.reduce<object | null>(
      (backing, name) => ({
        driver: "qcow2",
        backing,
        file: { driver: "file", filename: `${directory}/${name}` },
      }),
      null,
    );
    return `'json:${JSON.stringify(node)}'`;
  });
}

interface TwoSitesOptions {
  readonly sanlock?: boolean;
  readonly executable?: string;
  /** Default: {@link FAST_POLLING}. */
  readonly timeScale?: number;
  /** Called for one host after the other, before the daemons start. */
  readonly beforeStart?: (host: LabHost) => Promise<void>;
}

/** Two paired clusters. Site "a" has the hosts with odd numbers, and "b" those with even ones. */
export class TwoSites implements AsyncDisposable {
  readonly #clockOffsets = new Map<number, number>();

  private constructor(
    readonly lab: TestLab,
    readonly hosts: LabCluster,
    private readonly desks: readonly CliHost[],
    private readonly held: AsyncDisposableStack,
  ) {}

  static async up(
    count = 2,
    { sanlock = false, timeScale = FAST_POLLING, executable, beforeStart }: TwoSitesOptions = {},
  ): Promise<TwoSites> {
    await using held = new AsyncDisposableStack();
    const certifiers = await Promise.all(
      ["virt1", "virt2"].map((holder) => certifier(crypto.randomUUID(), holder)),
    );
    const lab = held.use(
      await TestLab.up({
        hosts: count,
        sites: 2,
        sanlock,
        timeScale,
        certified: false, // each site has a CA of its own
        prepare: async (host) => await certifiers[(Number(host.name.slice(4)) - 1) % 2]?.(host),
      }),
    );
    for (const host of lab.lab.hosts) await beforeStart?.(host);
    const hosts = held.use(LabCluster.running(lab));
    await Promise.all(
      hosts.numbers.map((n) => hosts.startDaemon(n, { ...DAEMON, ...executable && { executable } })),
    );
    const desks = await Promise.all(hosts.numbers.map((n) => CliHost.set(hosts, n)));
    const invitation = await desks[1]?.must("virtx remote invite a");
    checkScene(
      "remote add",
      await desks[0]?.must(`${invitation?.trim().replace(" virt2 ", " b ")} -o json`) ?? "",
    );
    return new TwoSites(lab, hosts, desks, held.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.held.disposeAsync();
  }

  desk(n: number): CliHost {
    const desk = this.desks[n - 1];
    assert.ok(desk);
    return desk;
  }

  /** A running VM on virt1 with two qcow2 disks and some data. Only the test makes its later cycles. */
  async replicatedVm(name: string, more = ""): Promise<KnownVm> {
    const vm = await KnownVm.start(this.hosts, seededRandom(1), `/vms/ds/${name}`, {
      second: "b.qcow2",
      more,
    });
    await vm.write(12);
    checkScene("vm replicate", await vm.must("vm replicate --to b --every 1d -o json"));
    await this.until(1, name, ({ synced }) => synced > 0);
    return vm;
  }

  async replica(n: number, name: string): Promise<Replica | undefined> {
    const { items } = await this.hosts.daemon(n).json<{ items: Replica[] }>("GET", "/replicas");
    return items.find((item) => item.name === name || item.uuid === name);
  }

  async until(n: number, name: string, isReached: (replica: Replica) => boolean): Promise<Replica> {
    let last: Replica | undefined;
    return await until(`replica ${name} on virt${n} to have ${isReached}`, async () => {
      last = await this.replica(n, name);
      return last && isReached(last) ? last : undefined;
    }, PATIENCE_MS).catch((error) => {
      throw new Error(
        `${error.message}: ${JSON.stringify(last)}\n${this.hosts.daemon(n).process.output.slice(-3_000)}`,
      );
    });
  }

  /** Runs a cycle at the VM's host. Returns the bytes that it has sent. */
  async sync(vm: KnownVm): Promise<number> {
    const said = await vm.must("replica sync -o json");
    checkScene("replica sync", said);
    return JSON.parse(said)[0].sent;
  }

  /** Asserts that a command fails with a message. */
  async refuses(n: number, line: string, message: RegExp): Promise<void> {
    const { code, stderr } = await this.desk(n).sh(line);
    assert.match(stderr, message);
    assert.notEqual(code, 0, line);
  }

  /** The sites that have a guest of the VM which is not paused. */
  async running(vm: Pick<KnownVm, "uuid">): Promise<readonly number[]> {
    const states = await Promise.all(
      this.desks.map(async ({ host }) =>
        await host.isUp() ? (await host.run(["virsh", "domstate", vm.uuid])).stdout.trim() : ""
      ),
    );
    return this.hosts.numbers.filter((n) => states[n - 1] === "running");
  }

  /** The points of a replica as its manifest has them, the oldest first. */
  async points(n: number, { uuid }: Pick<KnownVm, "uuid">): Promise<readonly StoredPoint[]> {
    return JSON.parse(await this.desk(n).must(`cat /vms/ds/.virtxd/replicas/${uuid}/replica.json`)).points;
  }

  /** Asserts with qemu-img alone that a point of a replica has this content. Merges may be under way. */
  async requirePoint(n: number, vm: KnownVm, content: Content, at = -1): Promise<void> {
    const reader = Object.assign(Object.create(vm), { at: n }) as KnownVm;
    for (;;) {
      const point = (await this.points(n, vm)).at(at);
      assert.ok(point, "there is no such point");
      const images = imagesOf(vm, point);
      try {
        return await reader.requireFiles(images, content, `point ${at} of the replica on virt${n}`);
      } catch (error) {
        if (JSON.stringify((await this.points(n, vm)).at(at)) === JSON.stringify(point)) throw error;
      }
    }
  }

  /** Returns when `action` has brought a daemon to a fault point, where it waits for SIGCONT. */
  async haltAt(
    n: number,
    point: string,
    action: () => Promise<unknown>,
  ): Promise<{ acting: Promise<unknown> }> {
    const { host } = this.desk(n);
    await Deno.writeTextFile(host.disk + STOP_FILE, point);
    const acting = action();
    await this.hosts.daemon(n).says("halted at a fault point");
    await Deno.remove(host.disk + STOP_FILE);
    return { acting };
  }

  /** Kills a daemon when `action` has brought it to a fault point, and starts it again. */
  async killAt(
    n: number,
    point: string,
    action: () => Promise<unknown>,
    whileDown?: () => Promise<void>,
  ): Promise<void> {
    const { acting } = await this.haltAt(n, point, action);
    await this.hosts.killDaemon(n);
    await whileDown?.();
    await this.#startDaemon(n);
    await acting;
  }

  /** Kills a daemon, and from now on runs it with a clock that is this far ahead of the machine's. */
  async shiftClock(n: number, offsetMs: number): Promise<void> {
    this.#clockOffsets.set(n, offsetMs);
    await this.hosts.killDaemon(n);
    await this.#startDaemon(n);
  }

  async #startDaemon(n: number): Promise<void> {
    const offsetMs = this.#clockOffsets.get(n);
    await this.hosts.startDaemon(n, {
      ...DAEMON,
      env: { ...DAEMON.env, ...offsetMs ? skewedClock(offsetMs) : {} },
    });
  }

  /** Stops a daemon until disposed. */
  async withoutDaemon(n: number): Promise<AsyncDisposable> {
    await this.hosts.killDaemon(n);
    return { [Symbol.asyncDispose]: () => this.#startDaemon(n) };
  }

  /** Kills the QEMU of a VM, which loses its bitmaps, and starts the VM again. */
  async crash(vm: KnownVm): Promise<void> {
    await vm.desk.must(`kill -KILL $(cat /run/libvirt/qemu/${vm.uuid}.pid)`);
    await vm.desk.shows(`virtx vm get ${vm.uuid} --state -o 'template={state}'`, /off|crashed|stopped/);
    await vm.must("vm start");
  }

  /** Cuts the power of a host until disposed. @param onBoot is called before its daemon starts */
  async powerCut(n: number, onBoot?: () => Promise<void>): Promise<AsyncDisposable> {
    await this.hosts.host(n).crash();
    return {
      [Symbol.asyncDispose]: async () => {
        await this.lab.lab.boot(this.hosts.host(n));
        await onBoot?.();
        await this.hosts.startDaemon(n, DAEMON);
        await CliHost.set(this.hosts, n);
      },
    };
  }
}
