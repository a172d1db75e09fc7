// SPDX-License-Identifier: GPL-2.0-or-later
import { bracketed } from "../../std/address.ts";
import { inBackground } from "../../std/background.ts";
import { isDefect } from "../../diagnostics/defect.ts";
import { VirtxError } from "../../model/error.ts";
import { ErrorCode, MigrateFlag, TypedParameterType } from "../bindings/constants.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { Domain } from "../bindings/domain.ts";
import type { TypedParameter } from "../bindings/typed_params_encode.ts";
import { remoteUri } from "../calls/uri.ts";
import { formerPathsIn, withFormerPaths } from "../../domain_xml/former_paths.ts";
import { withoutScsiThreads } from "../../domain_xml/threadless.ts";
import { hasDefect } from "../../model/engine_defects.ts";
import { hideBitmaps } from "./bitmaps.ts";

/** Where and how to migrate a domain. */
export interface MigrationOptions {
  /** The target's IP address. */
  readonly address: string;
  /** Another address of the target, for memory and disks. */
  readonly dataAddress?: string | undefined;
  /** How to migrate a running guest. Without it, only the definition is moved, and the domain must be off. */
  readonly live?: LiveMigrationOptions;
  /** The definition for the target, if it differs from this host's (`persistent_xml`). */
  readonly persistentXml?: string;
  /** Whether the domain is transient. {@link migrate} finds that out. */
  readonly isTransient?: boolean;
  /** Changes the definition and the running domain for the target. The guest must not see a difference. */
  readonly rewrite?: ((xml: string) => string) | undefined;
}

/** How to migrate a running guest. Omitted fields have the defaults of libvirt or QEMU. */
export interface LiveMigrationOptions {
  /**
   * The domain XML for the target, if it differs. The guest must not see a difference (`destination_xml`).
   */
  readonly xml?: string;
  /** How many connections transfer memory, instead of the main one. Not with `postCopy`. */
  readonly parallelConnections?: number;
  /**
   * Leave the guest paused on the target. The caller resumes it when it is sure that it runs nowhere else.
   */
  readonly paused?: boolean;
  /** Slow the guest down if it writes faster than its memory can be sent. */
  readonly autoConverge?: { readonly initialPercent?: number; readonly incrementPercent?: number };
  /**
   * Allow {@link Domain.startPostCopy}. It needs userfaultfd on the target, otherwise the migration fails at
   * its start. Once post-copy has started, losing either host or the link means losing the guest.
   */
  readonly postCopy?: boolean;
  /** Resume a migration that failed in post-copy. Only together with `postCopy`. */
  readonly resumePostCopy?: boolean;
  /** The maximum bandwidth in MiB/s. */
  readonly bandwidthMiBps?: number;
  /**
   * The disks that are copied into existing files on the target, by their names: vda.
   * The mirrors are asynchronous: see Mirrors.begin.
   */
  readonly copiedDisks?: readonly string[];
  /**
   * Whether the target already has their backing files, or else reads as zeros. QEMU then skips the holes of
   * qcow2 files. Otherwise it sends them, and counts them against the bandwidth.
   */
  readonly copiesTopsOnly?: boolean;
}

/**
 * The result of a migration that did not fail: the guest is on the target, or it stays here because the
 * migration was aborted on request.
 */
export type MigrationOutcome = "completed" | "aborted";

/** How to end a migration early, and whether to encrypt it. */
export interface MigrationControl {
  /** Whether this host and the target prove by certificates who they are. */
  readonly secured: boolean;
  readonly signal: AbortSignal | undefined;
  /** Calls virDomainAbortJob on another connection. It throws if there is no job (yet). */
  readonly abort: () => Promise<void>;
  /** Defines the domain in the target's libvirt. Returns false if that has it already. */
  readonly defineAtTarget: (xml: string) => Promise<boolean>;
  /** Asks the target's libvirt for the version of its QEMU. */
  readonly targetQemuVersion: () => Promise<number>;
}

/** The pause between two attempts to abort. A migration can only be aborted some time after its start. */
const ABORT_RETRY_MS = 100;

/**
 * Migrates a domain and waits for the end, however long it takes. The signal aborts the migration, unless it
 * is too late: in post-copy and at the very end, it completes. The caller removes a definition that is still
 * here afterwards, and calls restoreBitmaps for a guest that has stayed.
 *
 * @throws VirtxError
 * - `refused`: it failed, and the guest is here as before. Only if the link failed in the last moment, the
 *   guest may run on the target and be paused here.
 * - `unavailable`: this host's libvirt went away in the meantime. The result is unknown.
 * - `conflict`: only the definition is to be moved, but the domain is not off. The caller must ensure that
 *   nobody starts it in the meantime.
 * - `invalid`: options that exclude each other.
 */
export async function migrate(
  domain: Domain,
  asked: MigrationOptions,
  control: MigrationControl,
): Promise<MigrationOutcome> {
  await check(domain, asked);
  const options = { ...asked, isTransient: !await domain.isPersistent() };
  const { live } = options;
  if (live && !live.resumePostCopy) await hideBitmaps(domain, live.copiedDisks ?? []);
  const parameters = [...migrationParameters(options), ...await rewritten(domain, options, control)];
  if (control.signal?.aborted) return "aborted";
  const moving = domain.migrate(
    remoteUri(options.address, control.secured),
    parameters,
    migrationFlags(options, control.secured),
  );
  const abort = () => inBackground(abortUntilSettled(moving, control.abort));
  control.signal?.addEventListener("abort", abort, { once: true });
  try {
    await moving;
    return "completed";
  } catch (error) {
    const code = error instanceof VirtxError ? error.libvirt?.code : undefined;
    if (code === ErrorCode.operationAborted) return "aborted";
    // Some builds of libvirt ask the missing QEMU for its bitmaps, and so fail every offline migration. Their
    // message may be translated. Other causes with this code, such as a name that is taken, fail here too.
    if (live === undefined && code === ErrorCode.operationFailed) {
      if (control.signal?.aborted) return "aborted";
      await check(domain, options);
      if (await control.defineAtTarget(await xmlForTarget(domain, false, options))) return "completed";
    }
    throw error;
  } finally {
    control.signal?.removeEventListener("abort", abort);
  }
}

/**
 * virDomainMigrateFlags. PEER2PEER is always set, so that the two libvirt daemons complete the migration even
 * if virtxd ends. The definition moves with the guest (PERSIST_DEST, UNDEFINE_SOURCE), so that each VM is
 * defined on one host. Running guests also get ABORT_ON_ERROR: a guest that was stopped by an I/O error
 * stays, because moving it could lose requests. UNSAFE is never set: libvirt refuses a migration if disks are
 * not shared or are cached by the host. TLS encrypts the memory: the connection between the two libvirt
 * daemons does not carry it. A definition has no memory, but with migrate_tls_force in qemu.conf libvirt
 * refuses to move it without that flag.
 */
export function migrationFlags({ live, isTransient }: MigrationOptions, secured: boolean): number {
  const { peer2peer, persistDestination, undefineSource, offline, abortOnError } = MigrateFlag;
  const common = peer2peer | (isTransient ? 0 : persistDestination | undefineSource) |
    (secured ? MigrateFlag.tls : 0);
  if (live === undefined) return common | offline;
  return common | abortOnError | MigrateFlag.live |
    (live.paused ? MigrateFlag.paused : 0) |
    (live.parallelConnections === undefined ? 0 : MigrateFlag.parallel) |
    (live.autoConverge === undefined ? 0 : MigrateFlag.autoConverge) |
    (live.copiedDisks
      ? (live.copiesTopsOnly ? MigrateFlag.nonSharedIncremental : MigrateFlag.nonSharedDisk)
      : 0) |
    (live.postCopy ? MigrateFlag.postCopy : 0) |
    (live.resumePostCopy ? MigrateFlag.postCopyResume : 0);
}

/** The VIR_MIGRATE_PARAM_* that are set. */
export function migrationParameters(
  { address, dataAddress, live, persistentXml }: MigrationOptions,
): TypedParameter[] {
  const { int, ullong } = TypedParameterType;
  return [
    ...text("migrate_uri", live && migrationUri(dataAddress ?? address)),
    ...text("listen_address", live && (dataAddress ?? address)), // QEMU only listens there for the source's QEMU
    // The address in its certificate. With parallel connections, libvirt 9.0 would check disks against "".
    ...text("tls.destination", live && (dataAddress || live.parallelConnections) ? address : undefined),
    ...text("destination_xml", live?.xml),
    ...text("persistent_xml", persistentXml),
    ...live?.copiedDisks?.flatMap((disk) => text("migrate_disks", disk)) ?? [],
    ...number("parallel.connections", int, live?.parallelConnections),
    ...number("auto_converge.initial", int, live?.autoConverge?.initialPercent),
    ...number("auto_converge.increment", int, live?.autoConverge?.incrementPercent),
    ...number("bandwidth", ullong, live?.bandwidthMiBps),
  ];
}

/** The documents for the target. They have passwords, and are read last so that they have all metadata. */
async function rewritten(
  domain: Domain,
  options: MigrationOptions,
  control: MigrationControl,
): Promise<TypedParameter[]> {
  const copied = options.live?.copiedDisks ?? [];
  const dropsThreads = copied.length > 0 && hasDefect("qemu_nbd_iothread", await control.targetQemuVersion());
  if (options.rewrite === undefined && !dropsThreads) return [];
  const definition = await xmlForTarget(domain, false, options);
  // Without a guest, libvirt skips the phase that carries persistent_xml.
  if (options.live === undefined) return text("destination_xml", definition);
  const guest = await xmlForTarget(domain, true, options);
  return [
    ...text("destination_xml", dropsThreads ? withoutScsiThreads(guest, copied) : guest),
    ...text("persistent_xml", definition),
  ];
}

async function xmlForTarget(domain: Domain, live: boolean, { rewrite }: MigrationOptions): Promise<string> {
  const xml = await domain.migratableXml({ live });
  if (rewrite === undefined) return xml;
  return rewrite(formerPathsIn(xml).length > 0 ? withFormerPaths(xml, []) : xml);
}

function text(name: string, value: string | undefined): TypedParameter[] {
  return value === undefined ? [] : [{ name, type: TypedParameterType.string, value }];
}

function number(
  name: string,
  type: typeof TypedParameterType.int | typeof TypedParameterType.ullong,
  value: number | undefined,
): TypedParameter[] {
  return value === undefined ? [] : [{ name, type, value }];
}

/** The URI has no port, so libvirt uses a free one of its range. */
function migrationUri(address: string): string {
  return `tcp://${bracketed(address)}`;
}

/** Refuses migrations that libvirt would accept, although they do harm. */
async function check(domain: Domain, { live }: MigrationOptions): Promise<void> {
  // QEMU 7.2 accepts both together, and then the target's QEMU crashes with the guest in it
  if (live?.postCopy && live.parallelConnections !== undefined) {
    throw new VirtxError("invalid", "Post-copy cannot be combined with parallel connections");
  }
  // libvirt would define it on the target and let it continue to run here
  if (live === undefined && await domain.isActive()) {
    throw new VirtxError("conflict", "It is not powered off");
  }
}

/** Aborts as soon as libvirt accepts it. */
async function abortUntilSettled(moving: Promise<void>, abort: () => Promise<void>): Promise<void> {
  do {
    try {
      return await abort();
    } catch (error) { // too early or too late; the end of the migration shows which
      if (isDefect(error)) throw error;
    }
  } while (!await settlesWithin(ABORT_RETRY_MS, moving));
}
