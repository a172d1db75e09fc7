// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Keeps migrations by TLS from crashing QEMU.
 *
 * GnuTLS renews the keys of a connection after 2^24 records. Before 3.8.11, that frees memory which another
 * thread uses if it is reading from the same connection. QEMU does so on a migration's main connection, for
 * the return path, which libvirt always enables. The source's QEMU then crashes at the handover, and the
 * guest is lost.
 *
 * Parallel connections (multifd) and those for disks (NBD) each have one thread, and leave little for the
 * main connection. So memory takes a parallel connection unless both ends are fixed. Post-copy needs the main
 * connection, and is possible only as long as it ends before the keys are renewed.
 */
import type { DomainJob } from "../../libvirt/bindings/job.ts";
import type { MigrationObstacle, MigrationVerdict, VmMigrateOptions } from "../../model/vm.ts";
import { formatSize } from "../../model/sizes.ts";
import type { MigrationRecord } from "../../registry/migration_record.ts";
import type { TargetCheck } from "../../wire/migrations.ts";

const MIB = 2 ** 20;

/**
 * Shares of what a connection carries until its keys are renewed: the largest guest that may use post-copy,
 * when post-copy begins at the latest, and when the migration is aborted. The gaps cover the time between
 * two looks at the progress.
 */
const GUEST_SHARE = 16 / 32;
const POST_COPY_SHARE = 26 / 32;
const ABORT_SHARE = 29 / 32;

const REMEDY = "GnuTLS 3.8.11 or later on both hosts, installed before the guest and virtxd started";

/** Why a migration is aborted before the keys are renewed. */
export const REKEYING_AHEAD =
  `sending more by TLS on one connection could crash the guest; that needs parallel connections or ${REMEDY}`;

/** How a migration sends its memory. */
export type Transport = Pick<MigrationRecord, "options" | "rekeysSafely" | "lacksPostCopy">;

/** How many more bytes a migration may send until it must switch to post-copy, and until it is aborted. */
export interface Headroom {
  readonly postCopyBytes: number;
  readonly abortBytes: number;
}

/** The rules for migrations between QEMUs that may not survive new TLS keys. */
export class Rekeying {
  readonly #keyBytes: number;

  /** @param records after how many records GnuTLS renews the keys */
  constructor(records: number = 2 ** 24) {
    this.#keyBytes = records / 2 * 4_096; // each page takes a record, and its header another one
  }

  /** The options that come closest to the requested ones without endangering the guest. */
  transport(options: VmMigrateOptions, { tls }: TargetCheck, target: MigrationVerdict): Transport {
    if (tls === undefined || options.connections > 0) return { options };
    if (tls.rekeys && target.rekeys) return { options, rekeysSafely: true };
    if (!options.convergence.includes("postcopy")) return { options: { ...options, connections: 1 } };
    if (tls.memoryMiB * MIB <= GUEST_SHARE * this.#keyBytes) return { options };
    const milder = options.convergence.filter((measure) => measure !== "postcopy" && measure !== "giveup");
    return {
      options: { ...options, connections: 1, convergence: [...milder, "giveup"] },
      lacksPostCopy: true,
    };
  }

  /** What a dry run says about the {@link transport}. */
  warnings(options: VmMigrateOptions, check: TargetCheck, target: MigrationVerdict): MigrationObstacle[] {
    if (!target.fits || !this.transport(options, check, target).lacksPostCopy) return [];
    return [{ code: "rekeying", message: this.whyNoPostCopy, soft: true }];
  }

  get whyNoPostCopy(): string {
    return `post-copy by TLS of a guest with more than ${
      sized(GUEST_SHARE * this.#keyBytes)
    } needs ${REMEDY}`;
  }

  /** For a migration on the main connection. Post-copy sends each page at most once more. */
  headroom(
    { convergence }: Pick<VmMigrateOptions, "convergence">,
    { memoryProcessed = 0, memoryTotal = 0 }: DomainJob,
  ): Headroom {
    const committed = memoryProcessed + (convergence.includes("postcopy") ? memoryTotal : 0);
    return {
      postCopyBytes: POST_COPY_SHARE * this.#keyBytes - committed,
      abortBytes: ABORT_SHARE * this.#keyBytes - committed,
    };
  }
}

/** Whether a migration, if it uses TLS, must end before its keys are renewed. */
export function isLimitedByRekeying({ options, rekeysSafely }: Transport): boolean {
  return options.connections === 0 && !rekeysSafely;
}

function sized(bytes: number): string {
  return formatSize(bytes / MIB);
}
