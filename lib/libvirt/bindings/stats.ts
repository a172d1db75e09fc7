// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../std/delay.ts";
import { ignoring } from "../../model/error.ts";
import type { Connection } from "./connection.ts";
import { DomainState, ListFlag, STATS_ACTIVE, STATS_BACKING, STATS_NOWAIT, StatsGroup } from "./constants.ts";
import { domainUuid } from "./domain.ts";
import type { Libvirt } from "./ffi.ts";
import { domainInfo } from "./info.ts";
import { borrowString, OutPointer, readPointers } from "./memory.ts";
import { TypedParameters } from "./typed_params.ts";

/** The counters of a network interface. */
export interface NetStats {
  /** The host's device: vnet0. */
  readonly name: string | undefined;
  readonly rxBytes: number | undefined;
  readonly txBytes: number | undefined;
  /** Missing if libvirt has not told them. */
  readonly packets?: Readonly<Record<"rx" | "tx", PacketCounters>>;
}

/** The packets of one direction. */
interface PacketCounters {
  readonly all: number;
  readonly errors: number;
  readonly dropped: number;
}

/** The requests of a guest to a disk since QEMU's start, and the time that they took. */
export interface DiskCounters {
  readonly readBytes: number;
  readonly writtenBytes: number;
  readonly reads: number;
  readonly writes: number;
  readonly flushes: number;
  readonly readNs: number;
  readonly writeNs: number;
  readonly flushNs: number;
}

/** The sizes of a disk in bytes. */
export interface BlockStats {
  /** The target: vda. */
  readonly name: string | undefined;
  readonly path: string | undefined;
  /** The size that the guest sees. */
  readonly capacity: number | undefined;
  /** The highest offset that was written. */
  readonly allocation: number | undefined;
  /** The space that it uses on the storage. */
  readonly physical: number | undefined;
  /** Missing for backing files, and if libvirt has not told them. */
  readonly io?: DiskCounters;
}

/**
 * The figures of a domain (virDomainStatsRecord). Those that libvirt could not provide at once are undefined.
 */
export interface DomainStats {
  readonly uuid: string;
  readonly name: string;
  /** virDomainState and its reason. */
  readonly state: number;
  readonly reason: number;
  /** CPU time that QEMU as a whole has used since the start, in nanoseconds. */
  readonly cpuTimeNs: number | undefined;
  readonly balloon: {
    readonly currentKiB: number | undefined;
    readonly maximumKiB: number | undefined;
    /** Resident memory of the QEMU process. */
    readonly rssKiB: number | undefined;
    /** What the guest says that it needs, without its caches. Missing if it has no driver for the balloon. */
    readonly guestUsedKiB?: number;
    /** What the guest says that it has read from its swap space since its boot. Missing while that is 0. */
    readonly guestSwappedInKiB?: number;
  };
  readonly net: readonly NetStats[];
  /** Empty if the domain is off. */
  readonly block: readonly BlockStats[];
  /** The paths of its disks' backing files, and of the images to which other tools copy the disks now. */
  readonly otherImages: readonly string[];
}

/**
 * The group `vcpu` is left out. It costs one monitor call per domain and, since libvirt 9.1, adds up to a
 * hundred figures per processor. The only one that matters, the number of processors, is in the definition.
 */
const GROUPS = StatsGroup.state | StatsGroup.cpuTotal | StatsGroup.balloon | StatsGroup.interface;
/** The groups that libvirt provides without asking QEMU. */
const QUIET_GROUPS = StatsGroup.state | StatsGroup.interface;

/** The states in which a domain has a QEMU. */
const ACTIVE: readonly number[] = [DomainState.running, DomainState.blocked, DomainState.paused];

/** How long decoding may block the main thread, in ms. */
const SLICE_MS = 4;

// struct _virDomainStatsRecord { virDomainPtr dom; virTypedParameterPtr params; int nparams; }
const PARAMS_OFFSET = 8, COUNT_OFFSET = 16;

/** Calls a function of libvirt that allocates an array of records, and returns their number. */
type RecordsCall = (connection: Deno.PointerObject, records: BigUint64Array) => Promise<number>;

export interface StatsOptions {
  readonly quiet?: boolean;
  readonly activeOnly?: boolean;
  /** The other domains are returned without disks. */
  readonly mayReadDisks?: (uuid: string) => boolean;
}

/**
 * virConnectGetAllDomainStats, and virDomainListGetStats for the disks of each domain that runs. With NOWAIT,
 * a domain whose QEMU is busy or stuck has fewer figures, instead of delaying the others. But if a QEMU is
 * stuck and no other call is waiting for it yet, libvirt asks it, and this call waits as long as it is stuck.
 * With `quiet`, no QEMU is asked, and there are no disks. Then the CPU time of each guest needs a separate
 * call (virDomainGetInfo).
 *
 * libvirt must not be asked for the disks of a domain that is off: it would look at the images itself, under
 * the domain's lock. If their storage hangs, so does that lock, and then libvirt stops answering about all
 * domains as soon as somebody defines this one. So it is asked about one domain at a time: libvirt selects
 * the domains that run before it looks at the first, and while a QEMU keeps it waiting, others in its list
 * may end.
 */
export async function allDomainStats(
  connection: Connection,
  { quiet = false, activeOnly = false, mayReadDisks = () => true }: StatsOptions = {},
): Promise<DomainStats[]> {
  const { libvirt } = connection;
  const groups = quiet ? QUIET_GROUPS : GROUPS;
  const flags = STATS_NOWAIT | (activeOnly ? ListFlag.active : 0);
  const figures = new TypedParameters();
  return await readRecords(
    connection,
    (c, records) => libvirt.virConnectGetAllDomainStats(c, groups, records, flags),
    async (record) => {
      const stats = readRecord(libvirt, record, figures);
      if (!ACTIVE.includes(stats.state)) return stats;
      const domain = new Deno.UnsafePointerView(record).getPointer();
      if (quiet) {
        const info = await domainInfo(connection, domain).catch(ignoring("refused", "not_found"));
        return { ...stats, cpuTimeNs: info?.cpuTimeNs };
      }
      if (!mayReadDisks(stats.uuid)) return stats;
      return { ...stats, ...await disksOf(connection, domain, figures) };
    },
  );
}

/** Reads the records that a call returns, one after the other, and frees them. */
async function readRecords<T>(
  connection: Connection,
  call: RecordsCall,
  read: (record: Deno.PointerObject) => T | Promise<T>,
): Promise<T[]> {
  const list = new OutPointer();
  const count = await connection.int((c) => call(c, list.buffer));
  const array = list.value;
  if (array === null) return [];
  try {
    const all: T[] = [];
    let sliceStart = performance.now();
    for (const record of readPointers(array, count)) {
      all.push(await read(record));
      if (performance.now() - sliceStart > SLICE_MS) {
        await delay(0); // lets other work of the main thread go first
        sliceStart = performance.now();
      }
    }
    return all;
  } finally {
    await connection.libvirt.virDomainStatsRecordListFree(array);
  }
}

/** The disks and images of a domain. None if it has ended since. */
export async function disksOf(
  connection: Connection,
  domain: Deno.PointerValue,
  figures: TypedParameters = new TypedParameters(),
): Promise<Pick<DomainStats, "block" | "otherImages">> {
  const { libvirt } = connection;
  const domains = BigUint64Array.of(Deno.UnsafePointer.value(domain), 0n); // ends with NULL
  const flags = STATS_ACTIVE | STATS_NOWAIT | STATS_BACKING;
  const [stats] = await readRecords(
    connection,
    (_, records) => libvirt.virDomainListGetStats(domains, StatsGroup.block, records, flags),
    (record) => readRecord(libvirt, record, figures),
  );
  return { block: stats?.block ?? [], otherImages: stats?.otherImages ?? [] };
}

/** The domains whose QEMU was not asked because another call keeps it busy. */
export function figureless(all: readonly DomainStats[]): string[] {
  return all.filter(({ state, balloon }) => ACTIVE.includes(state) && balloon.rssKiB === undefined)
    .map(({ uuid }) => uuid);
}

/** Reads one virDomainStatsRecord. `figures` is reused for the parameters of each. */
function readRecord(libvirt: Libvirt, record: Deno.PointerObject, figures: TypedParameters): DomainStats {
  const view = new Deno.UnsafePointerView(record);
  const domain = view.getPointer();
  if (domain === null) throw new TypeError("A record of libvirt's has no domain");
  figures.load(view.getPointer(PARAMS_OFFSET), view.getInt32(COUNT_OFFSET));
  const images = readImages(figures);
  // The first image of each disk is the one that the guest uses.
  const disks = new Map(images.toReversed().map((image) => [image.name, image]));
  const isOfGuest = (image: BlockStats) => disks.get(image.name) === image;
  return {
    uuid: domainUuid(libvirt, domain),
    name: borrowString(libvirt.virDomainGetName(domain)),
    state: figures.number("state.state") ?? 0,
    reason: figures.number("state.reason") ?? 0,
    cpuTimeNs: figures.number("cpu.time"),
    balloon: {
      currentKiB: figures.number("balloon.current"),
      maximumKiB: figures.number("balloon.maximum"),
      rssKiB: figures.number("balloon.rss"),
      ...readGuestMemory(figures),
    },
    net: Array.from({ length: figures.number("net.count") ?? 0 }, (_, n) => ({
      name: figures.string(`net.${n}.name`),
      rxBytes: figures.number(`net.${n}.rx.bytes`),
      txBytes: figures.number(`net.${n}.tx.bytes`),
      ...readPackets(figures, `net.${n}`),
    })),
    block: images.filter(isOfGuest),
    otherImages: images.filter((image) => !isOfGuest(image)).flatMap(({ path }) => path ?? []),
  };
}

function readImages(figures: TypedParameters): readonly BlockStats[] {
  return Array.from({ length: figures.number("block.count") ?? 0 }, (_, n) => ({
    name: figures.string(`block.${n}.name`),
    path: figures.string(`block.${n}.path`),
    capacity: figures.number(`block.${n}.capacity`),
    allocation: figures.number(`block.${n}.allocation`),
    physical: figures.number(`block.${n}.physical`),
    ...readDiskCounters(figures, `block.${n}`),
  }));
}

function readGuestMemory(
  figures: TypedParameters,
): Pick<DomainStats["balloon"], "guestUsedKiB" | "guestSwappedInKiB"> {
  const all = figures.number("balloon.available");
  // Older drivers, also for Windows, only report what is free.
  const usable = figures.number("balloon.usable") ?? figures.number("balloon.unused");
  if (all === undefined || usable === undefined) return {};
  // The guest can report any number.
  const guestUsedKiB = Math.min(Math.max(0, all - usable), figures.number("balloon.maximum") ?? 0);
  const guestSwappedInKiB = figures.number("balloon.swap_in");
  return { guestUsedKiB, ...guestSwappedInKiB && { guestSwappedInKiB } };
}

function readPackets(figures: TypedParameters, net: string): Pick<NetStats, "packets"> {
  if (figures.number(`${net}.rx.pkts`) === undefined) return {};
  const of = (way: string) => ({
    all: figures.number(`${net}.${way}.pkts`) ?? 0,
    errors: figures.number(`${net}.${way}.errs`) ?? 0,
    dropped: figures.number(`${net}.${way}.drop`) ?? 0,
  });
  return { packets: { rx: of("rx"), tx: of("tx") } };
}

function readDiskCounters(figures: TypedParameters, disk: string): Pick<BlockStats, "io"> {
  if (figures.number(`${disk}.rd.bytes`) === undefined) return {};
  const count = (name: string) => figures.number(`${disk}.${name}`) ?? 0;
  return {
    io: {
      readBytes: count("rd.bytes"),
      writtenBytes: count("wr.bytes"),
      reads: count("rd.reqs"),
      writes: count("wr.reqs"),
      flushes: count("fl.reqs"),
      readNs: count("rd.times"),
      writeNs: count("wr.times"),
      flushNs: count("fl.times"),
    },
  };
}
