// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { Health } from "../../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../../lib/diagnostics/log.ts";
import { SOURCE_DEFAULTS } from "../../../../../lib/features/backups/model/vault.ts";
import type { PullOptions, StoredVault } from "../../../../../lib/features/backups/schema/vaults.ts";
import type { Receipt } from "../../../../../lib/features/backups/schema/vault_protocol.ts";
import { BackupExports } from "../../../../../lib/features/backups/server/vault/exports.ts";
import type { SourceConnection } from "../../../../../lib/features/backups/server/vault/link.ts";
import type { SourceReader } from "../../../../../lib/features/backups/server/vault/source_reader.ts";
import { Vaults } from "../../../../../lib/features/backups/server/vault/vaults.ts";
import type { Vmdef } from "../../../../../lib/model/vm.ts";
import { vaultHost } from "../../../../support/backup_services.ts";
import { run } from "../../../../support/run.ts";
import { diskAt, SharedStorage } from "../../../../support/shared_storage.ts";
import { TempDir } from "../../../../support/temp_dir.ts";
import { seededRandom } from "../../../../support/virtual_time.ts";
import { VmHost } from "../../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";
import { CONTROL, track } from "./job_site.ts";

export const CLUSTER = 2 ** 16;
export const DAY_MS = 86_400_000;
const POOL = "/vms";
const DISK = "/vms/ds/web.qcow2";
const DATA_DISK = "/vms/ds/data.qcow2";

interface NewBackup {
  /** The clusters that get new data, or zeros. */
  readonly written?: readonly number[];
  readonly zeroed?: readonly number[];
  readonly isFull?: boolean;
  readonly clusters?: number;
  readonly vmdef?: Partial<Vmdef>;
  readonly variables?: string;
  readonly tpm?: string;
  /** A second disk: its first so many clusters have this byte. Unless `isLeftOut`, it is copied in full. */
  readonly data?: {
    readonly clusters: number;
    readonly byte: number;
    readonly isLeftOut?: boolean;
    readonly isSkipped?: boolean;
  };
}

export function range(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => first + index);
}

/**
 * A source and its vault, with real storage and their own clocks. Only the network between them is left out.
 */
export async function vaultSite(
  settings: Partial<NonNullable<StoredVault["source"]>> = {},
  libvirtVersion = 9_000_000,
) {
  await using held = new AsyncDisposableStack();
  const tpmRoot = held.use(await TempDir.create()).path;
  const clocks = { source: Date.parse("2026-01-01T12:00Z"), vault: Date.parse("2026-01-01T12:00Z") };
  const hooks: {
    lies: Partial<SourceReader>;
    onFault?: ((point: string) => void) | undefined;
    pause?: number;
  } = {
    lies: {},
  };
  const receipts: Receipt[] = [];
  const health = new Health();
  const random = seededRandom(1);
  const origin = held.use(await SharedStorage.create());
  const host = held.use(
    await VmHost.start(undefined, undefined, silentLogger, undefined, {
      clock: () => clocks.vault,
      storage: { tpmRoot },
    }),
  );
  const sourceTree = origin.tree;
  const sourceStorage = origin.storage({ tree: sourceTree });
  const sourceStore = await sourceStorage.backups();
  const store = await host.storage.backups();
  const backups = await host.vms.backupService.backups();
  const honest = new BackupExports({
    store: sourceStore,
    authorities: () => "CA",
    outOfSight: () => Promise.resolve([]),
    pauses: () => () => hooks.pause,
  });
  const connect = (): SourceConnection => {
    const link = {
      bytes: 0,
      [Symbol.dispose]() {},
      sendReceipt: (receipt: Receipt) => Promise.resolve(void receipts.push(receipt)),
    };
    for (const method of ["catalog", "describe", "extents", "read", "state"] as const) {
      Object.assign(link, {
        async [method](...args: unknown[]) {
          const answer = await Reflect.apply(hooks.lies[method] ?? honest[method], honest, args);
          link.bytes += JSON.stringify(args).length + (answer.byteLength ?? JSON.stringify(answer).length);
          return answer;
        },
      });
    }
    return link as unknown as SourceConnection;
  };
  const own = vaultHost(host.shared, host.host.monitor.uuid);
  const vaults = new Vaults({
    ...own,
    ...{ store, backups, connect, health },
    storage: host.storage,
    inventory: host.host.inventory,
    work: host.vms.primitives.work,
    backupServices: host.backupServices,
    hypervisor: { libvirtVersion },
    images: (await host.vms.backupService.parts()).images,
    clock: () => clocks.vault,
    log: silentLogger,
    fault: (point) => hooks.onFault?.(point),
  });
  const id = crypto.randomUUID();
  const place = {
    address: "127.0.0.1:1",
    authorities: "CA",
    host: own.hostUuid,
    pool: POOL,
    added: clocks.vault - 1,
  };
  await own.vaults.change(
    "berlin",
    () => ({ name: "berlin", id, source: { ...SOURCE_DEFAULTS, ...place, quota: 0, ...settings } }),
  );
  await host.backupServices.secrets.service?.set(`vault:${id}`, {}, "credential", "root");

  const vm: string = crypto.randomUUID();
  const scratch = origin.at("/vms/ds/scratch");
  let disk = new Uint8Array(64 * CLUSTER);
  const expected = new Map<string, Uint8Array>();
  const moved = held.move();
  return {
    ...{ host, sourceTree, sourceStore, store, backups, vaults, honest, hooks, clocks, vm, receipts },
    sourceTpm: sourceStorage.tpm,
    pass(ms: number): void {
      clocks.source += ms;
      clocks.vault += ms;
    },
    /** Makes a backup at the source, and returns its name there. */
    async backUp(
      { written = [], zeroed = [], isFull, clusters, vmdef, variables, tpm, data }: NewBackup,
      of = vm,
    ): Promise<string> {
      const previous = isFull ? undefined : (await sourceStore.list(of)).at(-1);
      if (clusters) disk = new Uint8Array(disk.buffer.transfer(clusters * CLUSTER));
      const clusterAt = (index: number) => disk.subarray(index * CLUSTER, (index + 1) * CLUSTER);
      for (const index of written) {
        clusterAt(index).fill(1 + 255 * random()).set([index, 1, 256 * random(), 256 * random()]);
      }
      for (const index of zeroed) clusterAt(index).fill(0);
      const place = await sourceStore.plan(of, POOL, clocks.source, await sourceStore.history(of, POOL));
      const { file } = await sourceStore.createImage(
        place,
        0,
        disk.length,
        previous && sourceStore.file(previous, "disk0.qcow2"),
      );
      const stored = previous
        ? [...written, ...zeroed]
        : range(0, disk.length / CLUSTER).filter((index) => clusterAt(index)[1]);
      const commands = await Array.fromAsync(stored, async (index) => {
        await Deno.writeFile(scratch + index, clusterAt(index));
        return [
          "-c",
          `write ${clusterAt(index)[1] ? `-s ${scratch}${index}` : "-z"} ${index * CLUSTER} ${CLUSTER}`,
        ];
      });
      if (commands.length > 0) await run("qemu-io", "-t", "unsafe", ...commands.flat(), "-c", "flush", file);
      if (variables) await sourceStore.writeState(place, "variables.fd", new TextEncoder().encode(variables));
      if (tpm) await sourceStore.saveState(place, "tpm2.permall", new TextEncoder().encode(tpm));
      const second = data && !data.isLeftOut ? [{ path: DATA_DISK, bytes: 64 * CLUSTER, why: "" }] : [];
      if (data && !data.isLeftOut) {
        const image = await sourceStore.createImage(place, 1, 64 * CLUSTER, undefined);
        await run(
          "qemu-io",
          "-t",
          "unsafe",
          "-c",
          `write -P ${data.byte} 0 ${data.clusters * CLUSTER}`,
          "-c",
          "flush",
          image.file,
        );
      }
      const parent = previous && { name: previous.name, id: previous.manifest.id };
      const { manifest } = await sourceStore.finish(place, {
        id: crypto.randomUUID(),
        taken: clocks.source,
        follows: place.follows,
        consistency: "crash",
        scheduled: true,
        vmdef: {
          ...SMALL_VMDEF,
          name: of === vm ? "web" : "other",
          nets: [],
          osdisk: diskAt(DISK),
          ...data && { disks: [{ ...diskAt(DATA_DISK), ...data.isSkipped && { skip_backup: true } }] },
          ...vmdef,
        },
        disks: [{ path: DISK, bytes: disk.length, why: "", parent }, ...second],
      });
      expected.set(manifest.id, disk.slice());
      return place.name;
    },
    /** Folds all of the source's backups into its latest. */
    async foldAtSource(): Promise<void> {
      const [into = assert.fail(), ...bases] = (await sourceStore.list(vm)).toReversed();
      await sourceStore.fold(
        { into, bases },
        { ...CONTROL, requireRoom: () => Promise.resolve(), onRead() {} },
      );
      for (const base of bases) await sourceStore.delete(base);
    },
    async deleteAllAtSource(): Promise<void> {
      for (const backup of (await sourceStore.list(vm)).toReversed()) await sourceStore.delete(backup);
    },
    pull: (options: PullOptions = {}) => vaults.puller.pull("berlin", options, CONTROL),
    names: async (): Promise<string[]> => (await store.list(vm)).map(({ name }) => name),
    async problems(): Promise<string> {
      await vaults.puller.tick(() => Promise.resolve());
      return health.conditions.map(({ code, reason }) => `${code}: ${reason}`).join("\n");
    },
    /** The reasons of the causes of all problems. */
    async causes(): Promise<string[]> {
      await vaults.puller.tick(() => Promise.resolve());
      return health.entries.flatMap(({ causes }) =>
        Array.from(causes.values(), ({ reason }) => String(reason))
      );
    },
    tick: () => vaults.puller.tick(track),
    /** Each backup in the vault is intact, and plain qemu-img reads from it what the source's guest had. */
    async requireExact(): Promise<void> {
      await backups.verify(vm);
      for (const backup of await store.list(vm)) {
        await run("qemu-img", "convert", store.file(backup, "disk0.qcow2"), scratch);
        assert.ok(
          Buffer.from(await Deno.readFile(scratch)).equals(
            expected.get(backup.manifest.pulled?.id ?? "") ?? Buffer.of(),
          ),
          backup.name,
        );
      }
    },
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}
