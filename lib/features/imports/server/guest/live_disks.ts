// SPDX-License-Identifier: GPL-2.0-or-later
/** The original's disks as the bases of disk streams; see vm/streams/. */
import type { Core } from "../../../../daemon/feature.ts";
import { guestUser } from "../../../../domain_xml/checks/image_owners.ts";
import type { DiskStream } from "../../../../model/disk_stream.ts";
import { DiskProvisioning } from "../../../../model/enums.ts";
import { type ErrorCode, type FieldIssue, fieldIssue } from "../../../../model/error.ts";
import { coded } from "../../../../model/message_codes.ts";
import type { Disk } from "../../../../model/vm.ts";
import { ceilSize } from "../../../../model/sizes.ts";
import type { ImportSource } from "../../../../storage/images/import_source.ts";
import { canStream } from "../../../../vm/changes/streamed_disks.ts";
import type { GuestImport, ImportRequest } from "../../../../vm/interfaces/hooks.ts";
import { accessProblem } from "./qemu_access.ts";
import { factsOf, IMPORT_SOURCE, stampOf } from "./source_stamp.ts";
import { tablesMiB } from "../../../../storage/pool_room.ts";

/** A new disk, with its field in the definition and its name in the source. */
export interface SourceDisk {
  readonly field: string;
  readonly disk: Disk;
  readonly name: string;
}

type StreamPlan = Pick<GuestImport, "streams" | "obstacles" | "warnings">;

const BLOCKS_PER_MIB = 2_048;
const NO_BASE = "its source is not a flat VMDK, raw or plain qcow2 file of a mounted .vmx or .conf";

/** Disks that cannot be streamed are copied before the start. */
export async function planStreams(
  core: Core,
  source: ImportSource,
  disks: readonly SourceDisk[],
  { live, bandwidth }: ImportRequest["options"],
): Promise<StreamPlan> {
  const { hypervisor, storage, tree } = core;
  if (!live && bandwidth !== undefined) return refusal("a bandwidth limit needs --live", "invalid");
  if (!live) return { streams: [], obstacles: [], warnings: [] };

  const qemu = guestUser(await hypervisor.capabilities());
  const streams: DiskStream[] = [];
  const warnings: FieldIssue[] = [];
  const neededMiB = new Map<string, number>();
  for (const { field, name, disk: { path, prov, readonly } } of disks) {
    const base = await source.backingFile(name);
    if (!base || !canStream(path) || prov === DiskProvisioning.thick || readonly) {
      const why = readonly ? "it is read-only" : base ? "it is not a thin qcow2 file" : NO_BASE;
      warnings.push({ field, message: `disk "${path}" has to be copied before the start: ${why}` });
      continue;
    }
    const facts = await factsOf(tree, base);
    const denied = qemu && await accessProblem(core, base, qemu);
    if (denied?.unless) {
      warnings.push({ field: "live", message: `${denied.reason}; the start fails unless ${denied.unless}` });
    } else if (denied) return refusal(`${denied.reason}; make it readable, or import without --live`);
    // Only a warning, since allocated zeros are not copied.
    const pool = await storage.files.poolOf(path);
    const before = neededMiB.get(pool.path) ?? await storage.room.promises.promisedMiB(pool.path);
    const needed = before + Math.ceil(facts.blocks / BLOCKS_PER_MIB) + tablesMiB(facts.size / 2 ** 20);
    neededMiB.set(pool.path, needed);
    if (needed > (await pool.freeMiB() ?? Infinity)) {
      const message = `the running copies and this one may need ${
        ceilSize(needed)
      }, which ${pool.path} lacks; the copy pauses at its reserve`;
      warnings.push({ field, message });
    }
    const origin = stampOf(facts);
    streams.push({
      id: crypto.randomUUID(),
      path,
      base,
      source: IMPORT_SOURCE,
      origin,
      bandwidth: bandwidth ?? 0,
    });
  }
  if (streams.length > 0) return { streams, obstacles: [], warnings };
  return refusal(`${warnings[0]?.message ?? "it has no disk to copy"}; import it without --live`);
}

function refusal(message: string, code: ErrorCode = "conflict"): StreamPlan {
  const obstacle = { code, ...fieldIssue("live", coded("live_import_refused", message)) };
  return { streams: [], obstacles: [obstacle], warnings: [] };
}
