// SPDX-License-Identifier: GPL-2.0-or-later
import { withholdSecrets } from "../../domain_xml/secrets.ts";
import { unstartableXml } from "../../domain_xml/checks/unstartable.ts";
import { ignoring, VirtxError } from "../../model/error.ts";
import { type GuestSignal, KEY_CODES } from "../../model/keys.ts";
import { formatUuid, isUuid } from "../../model/uuid.ts";
import type { Connection } from "./connection.ts";
import {
  Affect,
  ControlState,
  DefineFlag,
  DestroyFlag,
  ErrorCode,
  JobStatsFlag,
  JobType,
  LINUX_KEYS,
  ListFlag,
  MetadataType,
  RESIZE_IN_BYTES,
  UndefineFlag,
  XmlFlag,
} from "./constants.ts";
import type { Libvirt } from "./ffi.ts";
import { domainInfo } from "./info.ts";
import { type DomainJob, readJob } from "./job.ts";
import { borrowString, cString, optionalCString, OutPointer, readPointers, takeString } from "./memory.ts";
import { PARAMETER_SIZE, TypedParameters } from "./typed_params.ts";
import { encodeTypedParameters, type TypedParameter } from "./typed_params_encode.ts";
import { formerPathsIn, formerPathsInUse, fromLibvirt, toLibvirt } from "../../domain_xml/former_paths.ts";
import { domainIds } from "../../domain_xml/copies/fresh_ids.ts";

const UUID_BYTES = 16;

// struct _virDomainControlInfo { unsigned int state, details; unsigned long long stateTime; }
const CONTROL_INFO_SIZE = 16, STATE_TIME_OFFSET = 8;

// struct _virDomainDiskError { char *disk; int error; }
const DISK_ERROR_WORDS = 2;
/** VIR_DOMAIN_DISK_ERROR_NO_SPACE */
const NO_SPACE = 2;

/** The errors of libvirt if there is no job to report, or the driver does not support the call. */
const UNTOLD = [ErrorCode.noSupport, ErrorCode.operationUnsupported] as const;

function isUntold(error: unknown): boolean {
  return error instanceof VirtxError && UNTOLD.some((code) => code === error.libvirt?.code);
}

/** The state of a domain (virDomainState) and its reason. The meaning of the reason depends on the state. */
export interface StateReason {
  readonly state: number;
  readonly reason: number;
}

/** The most figures of a disk that libvirt's remote protocol carries. */
const BLOCK_STATS_MAX = 16;

/** A disk that QEMU could not read or write. */
export interface DiskError {
  /** Its target: vda. */
  readonly disk: string;
  /** Whether there was no space left. */
  readonly isFull: boolean;
}

/** What libvirt stores for a domain on its host, besides the definition. */
export interface KeptState {
  /** Whether it starts with its host. */
  readonly autostart: boolean;
  /** Whether it starts with its host once, at the next boot. */
  readonly autostartOnce: boolean;
  /** Whether its memory was saved, so that the next start restores it. */
  readonly managedSave: boolean;
  readonly snapshots: number;
  /** The number of checkpoints (dirty bitmaps for backups). */
  readonly checkpoints: number;
}

/** What libvirt can return without waiting for the domain's QEMU or other calls. */
export interface DomainGlimpse {
  /** The title, or the name if there is none. */
  readonly name: string;
  readonly memoryKiB: number;
  readonly vcpus: number;
}

/**
 * A change of an element in `<metadata>`: its namespace, its prefix, and the element. Undefined removes it.
 */
export interface MetadataChange {
  readonly uri: string;
  readonly key: string;
  readonly xml: string | undefined;
  /** Whether to change the running domain too, not only its definition; or only the running domain. */
  readonly live: boolean | "only";
}

/**
 * A reference to a domain (virDomainPtr) on the connection that it came from. Disposing it releases the
 * reference.
 */
export class Domain implements Disposable {
  readonly #connection: Connection;
  readonly #libvirt: Libvirt;
  readonly #pointer: Deno.PointerObject;

  constructor(connection: Connection, pointer: Deno.PointerObject) {
    this.#connection = connection;
    this.#libvirt = connection.libvirt;
    this.#pointer = pointer;
  }

  [Symbol.dispose](): void {
    this.#libvirt.virDomainFree(this.#pointer);
  }

  get uuid(): string {
    return domainUuid(this.#libvirt, this.#pointer);
  }

  get libvirt(): Libvirt {
    return this.#libvirt;
  }

  /** For a function of the bindings that makes several calls on the domain. */
  use<T>(task: (connection: Connection, domain: Deno.PointerObject) => Promise<T>): Promise<T> {
    return task(this.#connection, this.#pointer);
  }

  /** Calls a function of libvirt on the domain whose result is negative on failure. */
  call(call: (libvirt: Libvirt, domain: Deno.PointerObject) => Promise<number>): Promise<number> {
    return this.#int((domain) => call(this.#libvirt, domain));
  }

  /** The same for a function that returns an object, which the caller has to free. */
  object(
    call: (libvirt: Libvirt, domain: Deno.PointerObject) => Promise<Deno.PointerValue>,
  ): Promise<Deno.PointerObject> {
    return this.#connection.pointer(() => call(this.#libvirt, this.#pointer));
  }

  /** virDomainGetName */
  get name(): string {
    return borrowString(this.#libvirt.virDomainGetName(this.#pointer));
  }

  /**
   * virDomainGetXMLDesc: the definition that the next start uses. Passwords are replaced by markers, see
   * {@link withholdSecrets}.
   */
  async definition(): Promise<string> {
    return withholdSecrets(await this.definitionWithSecrets()) ?? await this.#xml(XmlFlag.inactive);
  }

  /** virDomainGetXMLDesc: like {@link definition}, with passwords. */
  definitionWithSecrets(): Promise<string> {
    return this.#xml(XmlFlag.inactive | XmlFlag.secure);
  }

  /**
   * Replaces the definition if it is still the same as `before`, including passwords. libvirt has no
   * compare-and-set, so a change that another tool makes between the two calls is lost.
   * @returns the new definition, like {@link definition}, or undefined if it had changed and was not replaced
   */
  async replaceDefinition(before: string, xml: string, validates = true): Promise<string | undefined> {
    if (await this.definitionWithSecrets() !== before) return undefined;
    if (!await this.isPersistent()) {
      throw new VirtxError("conflict", "it is transient; virsh define makes it persistent");
    }
    const define = (): Promise<Domain> =>
      validates ? defineDomain(this.#connection, xml, before) : defineWith(this.#connection, xml, 0);
    using _domain = await define();
    const after = await this.definitionWithSecrets();
    if (after !== before) return withholdSecrets(after) ?? await this.definition();
    if (await this.#hasLeftoverXml()) {
      await this.#dropLeftoverXml();
      using _again = await define();
    }
    return await this.definition();
  }

  /**
   * Whether a domain that is off still has the XML of a start beside its definition. libvirt leaves it so if
   * its first checks refuse a start with own XML (seen in 9.0). It then accepts new definitions without
   * keeping them, and a plain start uses the wrong XML.
   */
  async #hasLeftoverXml(): Promise<boolean> {
    if (await this.isActive()) return false;
    return await this.#xml(XmlFlag.secure) !== await this.definitionWithSecrets() && !await this.isActive();
  }

  /**
   * libvirt tidies up after a start that fails later than those checks. So this makes one, with a disk that
   * cannot exist. To undefine the domain would do as well, but a crash could then lose it.
   * @throws VirtxError conflict: that has not helped
   */
  async #dropLeftoverXml(): Promise<void> {
    for (const type of ["qemu", "kvm"]) {
      await this.#create(unstartableXml({ type, name: this.name, uuid: this.uuid })).catch(() => {});
      if (!await this.#hasLeftoverXml()) return;
    }
    throw new VirtxError(
      "conflict",
      "libvirt keeps no new definition of it since a start failed; restart libvirt",
    );
  }

  /** virDomainGetXMLDesc: the running domain or the definition, with passwords, as a migration sends it. */
  migratableXml({ live }: { readonly live: boolean }): Promise<string> {
    return this.#xml(XmlFlag.migratable | XmlFlag.secure | (live ? 0 : XmlFlag.inactive));
  }

  /** virDomainGetXMLDesc: the running domain, or the definition if it does not run. */
  liveXml(): Promise<string> {
    return this.#xml(0);
  }

  /** The XML of a running or saved guest with libvirt's own paths, see former_paths.ts. Otherwise empty. */
  async untranslatedGuestXml(): Promise<string> {
    return await this.isActive() || (await this.kept()).managedSave ? await this.#untranslatedXml(0) : "";
  }

  /** The path by which libvirt knows a file of the guest. */
  async libvirtPath(file: string): Promise<string> {
    const xml = await this.#untranslatedXml(0);
    return formerPathsInUse(xml, xml).find(([, present]) => present === file)?.[0] ?? file;
  }

  /** virDomainGetState */
  async state(): Promise<StateReason> {
    const state = new Int32Array(1), reason = new Int32Array(1);
    await this.#int((domain) => this.#libvirt.virDomainGetState(domain, state, reason, 0));
    return { state: state[0] ?? 0, reason: reason[0] ?? 0 };
  }

  /**
   * virDomainGetControlInfo: the {@link ControlState} of an active domain, and how long it has lasted in
   * milliseconds.
   *
   * @throws VirtxError `refused` if the domain is not active
   */
  async control(): Promise<{ readonly state: number; readonly ms: number }> {
    const info = new Uint8Array(CONTROL_INFO_SIZE);
    await this.#int((domain) => this.#libvirt.virDomainGetControlInfo(domain, info, 0));
    const view = new DataView(info.buffer);
    return { state: view.getUint32(0, true), ms: Number(view.getBigUint64(STATE_TIME_OFFSET, true)) };
  }

  /**
   * Returns for how many milliseconds libvirt has waited for QEMU, or undefined if it does not wait. See
   * {@link control}.
   */
  async silence(): Promise<number | undefined> {
    const { state, ms } = await this.control();
    return state === ControlState.occupied ? ms : undefined;
  }

  /** virDomainGetMetadata, virDomainGetInfo */
  async glimpse(): Promise<DomainGlimpse> {
    const title = await this.#title();
    const { memoryKiB, vcpus } = await domainInfo(this.#connection, this.#pointer);
    const name = title ?? await withDomain(this.#connection, this.uuid, (now) => Promise.resolve(now.name));
    return { name, memoryKiB, vcpus };
  }

  /** virDomainGetDiskErrors: the disks of a running or paused guest whose last request has failed. */
  async diskErrors(): Promise<readonly DiskError[]> {
    const { virDomainGetDiskErrors } = this.#libvirt;
    const disks = await this.#int((domain) => virDomainGetDiskErrors(domain, null, 0, 0));
    if (disks === 0) return [];
    const errors = new BigUint64Array(DISK_ERROR_WORDS * disks);
    const count = await this.#int((domain) => virDomainGetDiskErrors(domain, errors, disks, 0));
    return Array.from({ length: count }, (_, at) => {
      const name = Deno.UnsafePointer.create(errors[DISK_ERROR_WORDS * at] ?? 0n);
      const code = BigInt.asIntN(32, errors[DISK_ERROR_WORDS * at + 1] ?? 0n);
      return {
        disk: name === null ? "" : takeString(this.#libvirt, name),
        isFull: Number(code) === NO_SPACE,
      };
    });
  }

  /** virDomainBlockStatsFlags: how many reads, writes and flushes of a disk ("vda") have succeeded. */
  async completedRequests(disk: string): Promise<number> {
    const name = cString(disk);
    const params = new Uint8Array(BLOCK_STATS_MAX * PARAMETER_SIZE), count = Int32Array.of(BLOCK_STATS_MAX);
    await this.#int((domain) => this.#libvirt.virDomainBlockStatsFlags(domain, name, params, count, 0));
    const stats = new TypedParameters();
    stats.load(Deno.UnsafePointer.of(params), count[0] ?? 0);
    return ["rd", "wr", "flush"].reduce((sum, kind) => sum + (stats.number(`${kind}_operations`) ?? 0), 0);
  }

  /** virDomainIsActive: whether there is a running, paused or crashed guest, not only a definition. */
  async isActive(): Promise<boolean> {
    return await this.#int((domain) => this.#libvirt.virDomainIsActive(domain)) === 1;
  }

  /** virDomainIsPersistent: whether it has a definition. A transient domain only exists while it runs. */
  async isPersistent(): Promise<boolean> {
    return await this.#int((domain) => this.#libvirt.virDomainIsPersistent(domain)) === 1;
  }

  /**
   * virDomainGetAutostart, virDomainGetAutostartOnce, virDomainHasManagedSaveImage, virDomainSnapshotNum,
   * virDomainListAllCheckpoints. A driver that does not support one of them has nothing to store.
   */
  async kept(): Promise<KeptState> {
    const autostart = new Int32Array(1);
    await this.#int((domain) => this.#libvirt.virDomainGetAutostart(domain, autostart));
    return {
      autostart: autostart[0] !== 0,
      autostartOnce: await this.#startsOnce(),
      managedSave: await this.#count((domain) => this.#libvirt.virDomainHasManagedSaveImage(domain, 0)) > 0,
      snapshots: await this.#count((domain) => this.#libvirt.virDomainSnapshotNum(domain, 0)),
      checkpoints: await this.#count((domain) => this.#libvirt.virDomainListAllCheckpoints(domain, null, 0)),
    };
  }

  async #startsOnce(): Promise<boolean> {
    const { hasAutostartOnce, virDomainGetAutostartOnce } = this.#libvirt;
    if (hasAutostartOnce === null || virDomainGetAutostartOnce === null) return false;
    const once = new Int32Array(1);
    await this.#count((domain) => virDomainGetAutostartOnce(domain, once));
    return once[0] !== 0;
  }

  /** virDomainSetAutostart */
  setAutostart(on: boolean): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainSetAutostart(domain, Number(on)));
  }

  /** virDomainCreateWithFlags */
  start(): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainCreateWithFlags(domain, 0));
  }

  /** virDomainCreateXML: starts the guest with this XML. The definition stays as it is. */
  async startWith(xml: string): Promise<void> {
    try {
      await this.#create(xml);
    } catch (error) {
      // The reason of the start counts. If this fails as well, the next definition tries again.
      await this.#hasLeftoverXml().then((has) => has ? this.#dropLeftoverXml() : undefined).catch(() => {});
      throw error;
    }
  }

  #create(xml: string): Promise<void> {
    return createDomain(this.#connection, xml);
  }

  /** virDomainCoreDump: writes the memory as an ELF core, and pauses the guest meanwhile. */
  dump(path: string): Promise<void> {
    const to = cString(path), memoryOnly = 1 << 4; // VIR_DUMP_MEMORY_ONLY
    return this.#do((domain) => this.#libvirt.virDomainCoreDump(domain, to, memoryOnly));
  }

  /** virDomainReset, virDomainInjectNMI, virDomainSendKey */
  signal(signal: GuestSignal): Promise<void> {
    const { virDomainReset, virDomainInjectNMI, virDomainSendKey } = this.#libvirt;
    if (signal.kind !== "keys") {
      return this.#do((domain) => (signal.kind === "reset" ? virDomainReset : virDomainInjectNMI)(domain, 0));
    }
    const codes = Uint32Array.from(signal.keys, (key) => KEY_CODES.get(key) ?? 0);
    return this.#do((domain) => virDomainSendKey(domain, LINUX_KEYS, 0, codes, codes.length, 0));
  }

  /** virDomainShutdownFlags, with {@link ShutdownFlag}s: asks the guest to shut down. It may ignore that. */
  shutdown(flags: number): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainShutdownFlags(domain, flags));
  }

  /**
   * virDomainDestroyFlags: ends the domain. With `graceful`, QEMU can flush its disks, and the call fails if
   * QEMU does not end in time.
   */
  destroy(graceful: boolean): Promise<void> {
    const flags = graceful ? DestroyFlag.graceful : 0;
    return this.#do((domain) => this.#libvirt.virDomainDestroyFlags(domain, flags));
  }

  /**
   * virDomainGetBlockInfo of a disk, such as "vda", in bytes: the size that the guest sees, and how far the
   * file that it writes to is filled.
   */
  async blockInfo(disk: string): Promise<{ readonly capacity: number; readonly allocation: number }> {
    const name = cString(disk);
    const info = new BigUint64Array(new ArrayBuffer(24)); // capacity, allocation, physical
    await this.#do((domain) => this.#libvirt.virDomainGetBlockInfo(domain, name, info, 0));
    return { capacity: Number(info[0]), allocation: Number(info[1]) };
  }

  /** virDomainBlockResize, in bytes. QEMU accepts at most the size that a LUN has. */
  resizeDisk(disk: string, bytes: number): Promise<void> {
    const name = cString(disk);
    return this.#do((domain) =>
      this.#libvirt.virDomainBlockResize(domain, name, BigInt(bytes), RESIZE_IN_BYTES)
    );
  }

  /** virDomainSuspend */
  suspend(): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainSuspend(domain));
  }

  /** virDomainResume */
  resume(): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainResume(domain));
  }

  /** virDomainUndefineFlags, with {@link UndefineFlag}s. */
  undefine(flags: number): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainUndefineFlags(domain, flags));
  }

  /** virDomainAttachDeviceFlags, for the definition only. */
  attachDevice(xml: string): Promise<void> {
    const device = cString(xml);
    return this.#do((domain) => this.#libvirt.virDomainAttachDeviceFlags(domain, device, Affect.config));
  }

  /** virDomainDetachDeviceFlags, for the definition only. */
  detachDevice(xml: string): Promise<void> {
    const device = cString(xml);
    return this.#do((domain) => this.#libvirt.virDomainDetachDeviceFlags(domain, device, Affect.config));
  }

  /** virDomainSetMetadata for an element, in the definition and, on request, in the running domain. */
  setMetadata(change: MetadataChange): Promise<void> {
    const xml = optionalCString(change.xml);
    const key = cString(change.key);
    const uri = cString(change.uri);
    const impact = (change.live === "only" ? 0 : Affect.config) | (change.live ? Affect.live : 0);
    return this.#do((domain) =>
      this.#libvirt.virDomainSetMetadata(domain, MetadataType.element, xml, key, uri, impact)
    );
  }

  /** virDomainMigrateToURI3, with {@link MigrateFlag}s. Resolves when the migration has succeeded. */
  migrate(destination: string, parameters: readonly TypedParameter[], flags: number): Promise<void> {
    const uri = cString(destination);
    const encoded = encodeTypedParameters(parameters);
    return this.#do((domain) =>
      this.#libvirt.virDomainMigrateToURI3(domain, uri, encoded, parameters.length, flags)
    );
  }

  /**
   * virDomainMigrateStartPostCopy: the guest runs on the target from now on, and fetches its memory on
   * demand.
   */
  startPostCopy(): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainMigrateStartPostCopy(domain, 0));
  }

  /** virDomainMigrateSetMaxDowntime: how long the guest may be stopped at the end of a migration. */
  setMaxDowntime(ms: number): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainMigrateSetMaxDowntime(domain, BigInt(ms), 0));
  }

  /** virDomainAbortJob */
  abortJob(): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainAbortJob(domain));
  }

  /** virDomainOpenConsole, with {@link ConsoleFlag}s: connects a virStreamPtr to the first console. */
  openConsole(stream: Deno.PointerObject, flags: number): Promise<void> {
    return this.#do((domain) => this.#libvirt.virDomainOpenConsole(domain, null, stream, flags));
  }

  /**
   * virStreamNew: a stream on the domain's connection whose calls wait for data. The caller has to free it.
   */
  newStream(): Promise<Deno.PointerObject> {
    return this.#connection.pointer((c) => Promise.resolve(this.#libvirt.virStreamNew(c, 0)));
  }

  /** virDomainGetJobStats: the current job. Undefined if there is none, or this host does not know it. */
  job(): Promise<DomainJob | undefined> {
    return this.#job(0);
  }

  /** virDomainGetJobStats: the last successful job, as long as libvirt remembers it. */
  completedJob(): Promise<DomainJob | undefined> {
    return this.#job(JobStatsFlag.completed | JobStatsFlag.keepCompleted);
  }

  /**
   * Returns undefined if the driver does not support jobs (libvirt's test driver), or for a migration on the
   * target, because only the source has its figures.
   */
  async #job(flags: number): Promise<DomainJob | undefined> {
    const type = new Int32Array(1), count = new Int32Array(1);
    const array = new OutPointer();
    try {
      await this.#int((domain) =>
        this.#libvirt.virDomainGetJobStats(domain, type, array.buffer, count, flags)
      );
    } catch (error) {
      if (isUntold(error)) return undefined;
      throw error;
    }
    const figures = new TypedParameters();
    try {
      figures.load(array.value, count[0] ?? 0);
      return readJob(type[0] ?? JobType.none, figures);
    } finally {
      this.#libvirt.virTypedParamsFree(array.value, count[0] ?? 0);
    }
  }

  /** Returns a count, or 0 if the driver does not support the call. */
  async #count(call: (domain: Deno.PointerObject) => Promise<number>): Promise<number> {
    try {
      return await this.#int(call);
    } catch (error) {
      if (isUntold(error)) return 0;
      throw error;
    }
  }

  async #title(): Promise<string | undefined> {
    try {
      const title = await this.#connection.pointer(() =>
        this.#libvirt.virDomainGetMetadata(this.#pointer, MetadataType.title, null, 0)
      );
      return takeString(this.#libvirt, title);
    } catch (error) {
      if (error instanceof VirtxError && error.libvirt?.code === ErrorCode.noDomainMetadata) return undefined;
      throw error;
    }
  }

  #int(call: (domain: Deno.PointerObject) => Promise<number>): Promise<number> {
    return this.#connection.int(() => call(this.#pointer));
  }

  async #do(call: (domain: Deno.PointerObject) => Promise<number>): Promise<void> {
    await this.#int(call);
  }

  async #xml(flags: number): Promise<string> {
    return fromLibvirt(await this.#untranslatedXml(flags));
  }

  async #untranslatedXml(flags: number): Promise<string> {
    const xml = await this.#connection.pointer(() => this.#libvirt.virDomainGetXMLDesc(this.#pointer, flags));
    return takeString(this.#libvirt, xml);
  }
}

/** Domains that are disposed together. */
export class DomainList implements Disposable {
  readonly domains: readonly Domain[];

  constructor(domains: readonly Domain[]) {
    this.domains = domains;
  }

  [Symbol.dispose](): void {
    for (const domain of this.domains) domain[Symbol.dispose]();
  }
}

/**
 * virDomainLookupByUUID
 *
 * @throws VirtxError `not_found`, also if the text is not a UUID
 */
export async function lookupDomain(connection: Connection, uuid: string): Promise<Domain> {
  if (!isUuid(uuid)) throw new VirtxError("not_found", `"${uuid}" is not a UUID`);
  const bytes = Uint8Array.fromHex(uuid.replaceAll("-", ""));
  return new Domain(
    connection,
    await connection.pointer((c) => connection.libvirt.virDomainLookupByUUID(c, bytes)),
  );
}

/**
 * Runs the task with the domain that has this UUID.
 * @throws VirtxError `not_found` if there is none, or the errors of the task
 */
export async function withDomain<T>(
  connection: Connection,
  uuid: string,
  task: (domain: Domain) => Promise<T>,
): Promise<T> {
  using domain = await lookupDomain(connection, uuid);
  return await task(domain);
}

/**
 * The connection's handle of a domain, which saves a round trip when it is used again. libvirt finds the
 * domain by its UUID at each call, so only the handle's `name` can be outdated. The caller must have the
 * connection to itself.
 */
export async function recentDomain(connection: Connection, uuid: string): Promise<Domain> {
  const { recent } = connection;
  if (recent instanceof Domain && recent.uuid === uuid) return recent;
  const domain = connection.recent = await lookupDomain(connection, uuid);
  recent?.[Symbol.dispose]();
  return domain;
}

/** virConnectListAllDomains: the domains that match the {@link ListFlag}s, or all with 0. */
export async function listDomains(connection: Connection, flags = 0): Promise<DomainList> {
  const { libvirt } = connection;
  const list = new OutPointer();
  const count = await connection.int((c) => libvirt.virConnectListAllDomains(c, list.buffer, flags));
  const array = list.value;
  if (array === null) return new DomainList([]);
  try {
    return new DomainList(readPointers(array, count).map((pointer) => new Domain(connection, pointer)));
  } finally {
    libvirt.free(array);
  }
}

/**
 * virDomainDefineXMLFlags: creates or replaces a persistent domain, after validation against libvirt's
 * schema. Other tools need not validate, so libvirt may have a definition that its schema refuses. A change
 * of such a definition is not refused for that.
 *
 * @param present the definition that the domain has now, with passwords
 */
export async function defineDomain(connection: Connection, xml: string, present?: string): Promise<Domain> {
  try {
    return await defineWith(connection, xml, DefineFlag.validate);
  } catch (error) {
    if (present === undefined || !isAgainstSchema(error)) throw error;
    if (xml !== present && await isValid(connection, present)) throw error;
    return await defineWith(connection, xml, 0);
  }
}

/** Validates the definition that a domain has now, by defining it again, which changes nothing. */
async function isValid(connection: Connection, present: string): Promise<boolean> {
  try {
    using _domain = await defineWith(connection, present, DefineFlag.validate);
    return true;
  } catch (error) {
    if (isAgainstSchema(error)) return false;
    throw error;
  }
}

async function translated(connection: Connection, xml: string): Promise<string> {
  if (formerPathsIn(xml).length === 0) return xml;
  const { uuid } = domainIds(xml);
  const guestXml = uuid &&
    await withDomain(connection, uuid, (domain) => domain.untranslatedGuestXml()).catch(
      ignoring("not_found"),
    );
  return toLibvirt(xml, guestXml ?? "");
}

/** virDomainDefineXMLFlags */
export async function defineWith(connection: Connection, xml: string, flags: number): Promise<Domain> {
  const definition = cString(await translated(connection, xml));
  return new Domain(
    connection,
    await connection.pointer((c) => connection.libvirt.virDomainDefineXMLFlags(c, definition, flags)),
  );
}

/** Whether libvirt has refused a definition because of its schema. */
export function isAgainstSchema(error: unknown): boolean {
  return error instanceof VirtxError && error.libvirt?.code === ErrorCode.invalidSchema;
}

/** virDomainGetUUID. The handle contains it, so libvirtd is not asked. */
export function domainUuid(libvirt: Libvirt, domain: Deno.PointerObject): string {
  const bytes = new Uint8Array(UUID_BYTES);
  libvirt.virDomainGetUUID(domain, bytes);
  return formatUuid(bytes);
}

/** virDomainCreateXML */
export async function createDomain(connection: Connection, xml: string): Promise<void> {
  const text = cString(xml), { libvirt } = connection;
  libvirt.virDomainFree(await connection.pointer((c) => libvirt.virDomainCreateXML(c, text, 0)));
}

/** A domain that libvirt knows. */
export interface KnownDomain {
  readonly uuid: string;
  /** The name, unique on this host. */
  readonly name: string;
  /** Whether the domain has a definition. A transient one only exists while it runs. */
  readonly persistent: boolean;
}

/** Lists all domains, in two round trips. */
export async function knownDomains(connection: Connection): Promise<KnownDomain[]> {
  using persistent = await listDomains(connection, ListFlag.persistent);
  using transient = await listDomains(connection, ListFlag.transient);
  return [
    ...persistent.domains.map(({ uuid, name }) => ({ uuid, name, persistent: true })),
    ...transient.domains.map(({ uuid, name }) => ({ uuid, name, persistent: false })),
  ];
}

/** The domains that have a QEMU process, whoever started them and whatever their state. */
export async function activeDomains(connection: Connection): Promise<Pick<KnownDomain, "uuid" | "name">[]> {
  using active = await listDomains(connection, ListFlag.active);
  return active.domains.map(({ uuid, name }) => ({ uuid, name }));
}

/** The UUIDs of the domains that have a managed save image. */
export async function savedDomains(connection: Connection): Promise<string[]> {
  using saved = await listDomains(connection, ListFlag.managedSave);
  return saved.domains.map(({ uuid }) => uuid);
}

/** The UUIDs of the domains that libvirt starts with the host. */
export async function autostartDomains(connection: Connection): Promise<string[]> {
  using listed = await listDomains(connection, ListFlag.autostart);
  return listed.domains.map(({ uuid }) => uuid);
}

/** What to keep when a domain is undefined. */
export interface UndefineOptions {
  readonly keepVariables?: boolean;
  readonly keepTpm?: boolean;
  /** Whether a saved memory is kept. Default: as the TPM's state. */
  readonly keepMemory?: boolean;
}

/**
 * virDomainUndefineFlagsValues. The test driver only stores memory and snapshots, and refuses the other
 * flags.
 *
 * If the TPM's state is kept, the VM may come back. Then a saved memory is not dropped: libvirt refuses to
 * undefine a domain that has one.
 */
export function undefineFlags(driver: string, o: UndefineOptions): number {
  const { managedSave, snapshotsMetadata, nvram, keepNvram, checkpointsMetadata, tpm, keepTpm } =
    UndefineFlag;
  const common = ((o.keepMemory ?? o.keepTpm) ? 0 : managedSave) | snapshotsMetadata;
  const firmware = (o.keepVariables ? keepNvram : nvram) | (o.keepTpm ? keepTpm : tpm);
  return driver === "QEMU" ? common | checkpointsMetadata | firmware : common;
}
