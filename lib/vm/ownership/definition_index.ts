// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { addressBits, staticAddresses } from "../../model/definition/cloud_init.ts";
import { SKIP_BACKUP_ID } from "../../model/storage/backup.ts";
import { diskRef, needsLease } from "../../model/storage/disk_ref.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { isUuid } from "../../model/uuid.ts";
import { networkIdsIn } from "../../host/nics.ts";
import type { RecordedDefinition, Registry } from "../../registry/registry.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { isSameData } from "../../std/json.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { LinkedClones } from "./linked_clones.ts";
import { pathsIn } from "./named_paths.ts";
import { claimedDisks } from "../../domain_xml/copies/claimed_disks.ts";

/** Raise it for a new kind of ID. Hosts with another version are scanned. */
const VERSION = 2;
/** How many hosts are searched at a time. */
const READS = 8;
/** MAC addresses and generation IDs. */
const IDS = /(?:[\da-f]{2}:){5}[\da-f]{2}|(?<=<genid>\s*)[\da-f-]+/g;

interface Entry {
  /** Of the definition's file. */
  readonly stamp: string;
  readonly ids: readonly string[];
  /** Disks and backing files in file pools. The header of an `open` one is fixed while the guest runs. */
  readonly files: readonly { path: string; stamp: string; kind: "raw" | "open" | "closed" }[];
  /** All other disks. */
  readonly others: readonly string[];
  /** See {@link pathsIn}. An index that an early release has stored lacks it. */
  readonly named?: readonly string[];
  /** The gossiped timestamp of the running guest, or 0. */
  readonly run: number;
}
interface Listing {
  readonly stamp: string;
  readonly vms: readonly string[];
}
interface Index {
  readonly version: typeof VERSION;
  readonly defined?: Listing;
  readonly live?: Listing;
  readonly entries: Record<string, Entry>;
}

/** What a search looks for. */
export interface Wanted {
  /**
   * MAC addresses and generation IDs in lower case, and the `addressBits` of static addresses. Also
   * `secret NAME` for a cloud-init secret, `network NAME`, `firewall NAME`, and `iscsi` for any iSCSI disk.
   */
  readonly ids?: readonly string[];
  /** Searches only these hosts. */
  readonly hosts?: readonly string[];
  /** VMs, whatever they have. */
  readonly isVm?: ((uuid: string) => boolean) | undefined;
  /** Disks, by any path that leads to them. */
  readonly disks?: readonly string[];
  /** Disks, by their paths alone. */
  readonly isDisk?: (path: string) => boolean;
  /** Whether backing files count. */
  readonly bases?: boolean | undefined;
  /** Only finds what hosts have recorded, and stats no disk. A full search must follow before any use. */
  readonly isPreliminary?: boolean | undefined;
  /** Also yields all of Registry.live. */
  readonly live?: boolean;
  /** Gets the paths that each skipped definition names. One whose entry lacks them is not skipped. */
  readonly onIndexed?: (vm: string, host: string, paths: readonly string[]) => void;
}

/** Whether a search can skip a disk of a VM. */
export type IsUnrelated = (
  vm: string,
  disk: { readonly path: string; readonly isRaw?: boolean | undefined },
) => boolean;

/** Dependencies of {@link DefinitionIndex}. */
export interface DefinitionIndexOptions {
  readonly registry: Registry;
  readonly monitor: Pick<HostMonitor, "uuid" | "guestDisks">;
  readonly inventory: Pick<Inventory, "vm">;
  readonly storage: Pick<Storage, "paths" | "refusal">;
  readonly clones: Pick<LinkedClones, "bases">;
}

/**
 * Searches the definitions of other hosts without opening them all. Each host publishes an index of its VMs'
 * IDs, disks and backing files. An entry only rules a VM out while the files it was made from have the same
 * stamps. So a stale or missing index costs time, but hides nothing, whoever has changed the files.
 * Files in a hung pool count as unchanged.
 */
export class DefinitionIndex {
  /** Verified indexes, as text: keeping them parsed costs more in garbage collection than parsing again. */
  readonly #cache = new Map<string, string | undefined>();
  #draft: Index | undefined;
  #published: Index = { version: VERSION, entries: {} };

  constructor(private readonly o: DefinitionIndexOptions) {}

  /** Yields the definitions of other hosts that may have what is wanted. The caller checks them. */
  async *search(wanted: Wanted): AsyncGenerator<RecordedDefinition> {
    const { registry, monitor, storage } = this.o;
    const [defined, live] = [new Map<string, readonly string[]>(), new Map<string, readonly string[]>()];
    const checked: Wanted = wanted.isPreliminary ? {} : wanted;
    let inodes: Promise<readonly string[]> | undefined;
    const others = (await registry.hosts()).filter((host) => host !== monitor.uuid);
    const { hosts = [], ignored = [] } = Object.groupBy(
      others,
      (host) => wanted.hosts?.includes(host) === false ? "ignored" : "hosts",
    );
    for (const host of ignored) for (const picked of [defined, live]) picked.set(host, []);
    const stamps = await registry.directoryStamps(hosts);
    const liveStamps = wanted.live ? await registry.live.directoryStamps(hosts) : [];
    await forEachConcurrently(READS, hosts.entries(), async ([at, host]) => {
      const index = await this.#read(host);
      if (index === undefined) return;
      const theirs = registry.of(host);
      const unrelated = await this.#unrelated(
        index,
        wanted,
        await (inodes ??= storage.paths.inodes(wanted.disks ?? [])),
      );
      const listed = await listing(theirs, index.defined, stamps[at]);
      // Hosts replace definitions by rename, which changes the directory. An edit in place does not, and can
      // give a disk to a VM that only the registry has.
      const isUnchanged = (vm: string): boolean =>
        listed === index.defined &&
        (!(checked.disks ?? checked.isDisk) || this.#stateOf(vm, host) !== Runstate.none);
      const skipped = await this.#current(host, unrelated, checked, isUnchanged);
      for (const vm of wanted.onIndexed ? listed.vms : []) {
        const named = skipped.get(vm)?.named;
        if (named) wanted.onIndexed?.(vm, host, named);
      }
      defined.set(host, listed.vms.filter((vm) => !skipped.has(vm)));
      if (wanted.live) live.set(host, (await listing(theirs.live, index.live, liveStamps[at])).vms);
    });
    yield* registry.ofOthers(defined);
    if (wanted.live) yield* registry.live.ofOthers(live);
  }

  /**
   * Tells which disks of this host's VMs neither are nor build on a wanted one, from their stamps alone.
   * libvirt still says which disks a VM has, so the registry's definitions need not be current.
   */
  async unrelatedHere(wanted: Wanted): Promise<IsUnrelated> {
    const { monitor, storage } = this.o;
    const unrelated = await this.#unrelated(
      this.#published,
      wanted,
      await storage.paths.inodes(wanted.disks ?? []),
    );
    const current = await this.#current(
      monitor.uuid,
      unrelated,
      wanted.isPreliminary ? {} : wanted,
      () => true,
    );
    return (vm, { path, isRaw }) =>
      current.get(vm)?.files.some((file) => file.path === path && (isRaw || file.kind !== "raw")) ?? false;
  }

  /**
   * Updates this host's index. It only gets what two calls in a row have found: a file that changes twice
   * within a tick of the storage's clock keeps its stamp.
   */
  async publish(): Promise<void> {
    const { registry, monitor, storage } = this.o;
    this.forgetOthers();
    if (await storage.refusal({ atGlance: true }) !== undefined) return;
    const [before, published] = [this.#draft, this.#published];
    const list = async (one: Registry, known: Listing | undefined): Promise<Listing> =>
      listing(one, known, (await one.directoryStamps([monitor.uuid]))[0]);
    const defined = await list(registry, published.defined), live = await list(registry.live, published.live);
    const current = await this.#current(monitor.uuid, Object.entries(published.entries), { bases: true });
    const entries: Index["entries"] = {};
    for (const vm of defined.vms) {
      const entry = current.get(vm) ?? await this.#describe(vm).catch((error) => {
        if (!(error instanceof VirtxError)) throw error; // searches read this VM, and report the error
      });
      if (entry) entries[vm] = entry;
    }
    this.#draft = { version: VERSION, defined, live, entries };
    const index: Index = {
      version: VERSION,
      ...isSameData(defined, before?.defined) && { defined },
      ...isSameData(live, before?.live) && { live },
      entries: Object.fromEntries(
        Object.entries(entries).filter(([vm, entry]) => isSameData(entry, before?.entries[vm])),
      ),
    };
    this.#published = index;
    if (Object.keys(index.entries).length === 0) return;
    // Comparing with the file repairs one that is damaged, or signed under a former CA.
    const text = JSON.stringify(index);
    if (text !== await registry.readIndex().catch(() => undefined)) await registry.writeIndex(text);
  }

  /** Has the next search read the indexes of other hosts again. */
  forgetOthers(): void {
    this.#cache.clear();
  }

  /**
   * The possible backing files of a local VM's image, as indexed before its pool hung. Undefined if unknown.
   */
  async recallBases(image: string): Promise<readonly string[] | undefined> {
    const entries = Object.entries(this.#published.entries)
      .filter(([, { files }]) => files.some(({ path, kind }) => path === image && kind !== "raw"));
    const [entry] = (await this.#current(this.o.monitor.uuid, entries, { bases: true })).values();
    return entry?.files.flatMap(({ path, kind }) => kind === "closed" && path !== image ? [path] : []);
  }

  async #read(host: string): Promise<Index | undefined> {
    const verified = this.#cache.get(host);
    if (verified !== undefined) return JSON.parse(verified);
    try {
      const text = await this.o.registry.of(host).readIndex();
      const index = text ? parseIndex(text) : undefined;
      this.#cache.set(host, index && text);
      return index;
    } catch {
      return undefined; // then the host is scanned
    }
  }

  /** The entries that have nothing of what is wanted. */
  async #unrelated(
    index: Index,
    { ids = [], disks = [], isDisk, isVm, onIndexed }: Wanted,
    inodes: readonly string[],
  ): Promise<[string, Entry][]> {
    const entries = Object.entries(index.entries);
    const devices = entries.flatMap(([, { others }]) => others.filter((path) => diskRef(path).isCommon));
    const same = devices.length === 0 ? [] : await this.o.storage.paths.sameFiles(disks, devices);
    const paths = new Set([...disks, ...same.map(({ other }) => other)]);
    const matches = (path: string) => paths.has(path) || isDisk?.(path);
    // Which LUN such a disk is may only be known after a login.
    const mayMatch = (path: string) => diskRef(path).access === "login" && disks.some(needsLease);
    return entries.filter(([vm, entry]) =>
      !isVm?.(vm) && (!onIndexed || entry.named !== undefined) && !entry.ids.some((id) => ids.includes(id)) &&
      !entry.files.some(({ path, stamp }) => matches(path) || inodes.includes(inodeOf(stamp))) &&
      !entry.others.some((path) => matches(path) || mayMatch(path))
    );
  }

  /** The entries that are still true, as far as a search depends on them. */
  async #current(
    host: string,
    entries: readonly [string, Entry][],
    { disks, bases }: Wanted,
    isUnchanged: (vm: string) => boolean = () => false,
  ): Promise<Map<string, Entry>> {
    const { registry, storage: { paths } } = this.o;
    const doubted = entries.filter(([vm]) => !isUnchanged(vm));
    const stamps = await registry.of(host).stamps(doubted.map(([vm]) => vm));
    const changed = new Map(doubted.filter(([, { stamp }], at) => stamp !== stamps[at]));
    const headers = new Set<string>(), names = new Set<string>();
    for (const [, { files }] of disks || bases ? entries : []) {
      for (const { path, kind } of files) (bases && kind !== "raw" ? headers : names).add(path);
    }
    const ofHeaders = await paths.stamps([...headers]), ofNames = await paths.stamps([...names], disks);
    return new Map(
      entries.filter(([vm, { files, run }]) =>
        !changed.has(vm) && files.every(({ path, stamp, kind }) => {
          const found = ofNames.get(path) ?? ofHeaders.get(path) ?? stamp;
          if (found === stamp) return true;
          const isFixed = kind === "raw" || kind === "open" && run === this.#runOf(vm, host);
          return (isFixed || !bases) && inodeOf(found) === inodeOf(stamp);
        })
      ),
    );
  }

  /** Undefined if only a search can tell what the VM has, as with libvirt's pools and symbolic links. */
  async #describe(vm: string): Promise<Entry | undefined> {
    const { registry, monitor, storage, clones } = this.o;
    const run = this.#runOf(vm, monitor.uuid), open = run ? monitor.guestDisks(vm) : undefined;
    const [stamp] = await registry.stamps([vm]);
    const xml = await registry.skim(vm) ?? "";
    const disks = ifReadable(() => claimedDisks(xml))?.disks;
    if (!stamp || !disks || disks.some(({ source }) => typeof source !== "string")) return undefined;
    const isFile = (path: string) => diskRef(path).inFilePool;
    const sources = disks.map(({ source }) => String(source));
    const images = sources.filter((path, at) => isFile(path) && !disks[at]?.isRaw);
    const { bases, unread } = await clones.bases(new Map(images.map((path) => [path, ""])));
    if (unread.size > 0 || !bases.keys().every(isFile)) return undefined;
    const paths = [...sources.filter(isFile), ...bases.keys()], stamps = await storage.paths.stamps(paths);
    if (paths.some((path) => !stamps.get(path))) return undefined;
    const files = Array.from(stamps, ([path, stamp]): Entry["files"][number] => {
      const kind = bases.has(path)
        ? "closed"
        : !images.includes(path)
        ? "raw"
        : open?.includes(path)
        ? "open"
        : "closed";
      return { path, kind, stamp: kind === "closed" ? stamp : inodeOf(stamp) };
    });
    const def = /data-(cloud-init|secret)/.test(xml) ? showDomain(vm, xml).def : undefined;
    const ids = [
      ...xml.toLowerCase().match(IDS) ?? [],
      ...staticAddresses(def?.cloud_init).map((cidr) => `${addressBits(cidr)}`),
      ...def?.cloud_init_secret ? [`secret ${def.cloud_init_secret}`] : [],
      ...networkIdsIn(xml),
      ...xml.includes("iscsi") ? ["iscsi"] : [],
      ...xml.includes(SKIP_BACKUP_ID) ? [SKIP_BACKUP_ID] : [],
    ];
    return { stamp, ids, files, others: sources.filter((path) => !isFile(path)), named: pathsIn(xml), run };
  }

  #runOf(uuid: string, host: string): number {
    return this.#stateOf(uuid, host) === Runstate.running ? this.o.inventory.vm(uuid)?.ts ?? 0 : 0;
  }

  /** `none` unless the host is active and its libvirt has the VM. */
  #stateOf(uuid: string, host: string): Runstate {
    const vm = this.o.inventory.vm(uuid);
    return vm?.host === host && vm.cstate === HostState.active ? vm.lastrunstate : Runstate.none;
  }
}

/** Throws or returns undefined if it is malformed. zod would copy every entry, which is slow. */
function parseIndex(text: string): Index | undefined {
  const index: Index = JSON.parse(text), { version, defined, live, entries } = index;
  const isText = (value: unknown): boolean => typeof value === "string";
  const isVm = (vm: string): boolean => isText(vm) && isUuid(vm);
  const hasStamp = ({ stamp }: { readonly stamp: string }): boolean => isText(stamp) && stamp !== "";
  const isFile = (file: Entry["files"][number]): boolean =>
    hasStamp(file) && isText(file.path) && ["raw", "open", "closed"].includes(file.kind);
  const isEntry = (entry: Entry): boolean =>
    hasStamp(entry) && typeof entry.run === "number" && entry.ids.every(isText) &&
    entry.others.every(isText) && (entry.named ?? []).every(isText) && entry.files.every(isFile);
  const isListing = (one?: Listing): boolean => one === undefined || hasStamp(one) && one.vms.every(isVm);
  const isValid = version === VERSION && isListing(defined) && isListing(live) &&
    Object.keys(entries).every(isVm) && Object.values(entries).every(isEntry);
  return isValid ? index : undefined;
}

/** Lists a registry, unless its directory is unchanged. */
async function listing(registry: Registry, known: Listing | undefined, stamp: string = ""): Promise<Listing> {
  return stamp === known?.stamp ? known : { stamp, vms: await registry.list() };
}

function inodeOf(stamp: string): string {
  const end = stamp.indexOf(" ");
  return end < 0 ? stamp : stamp.slice(0, end);
}
