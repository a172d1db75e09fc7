// SPDX-License-Identifier: GPL-2.0-or-later
import { showWarning } from "../../changes/answer_warning.ts";
import { findPool, isPool } from "../../../client/pools.ts";
import type { PoolItem } from "../../../client/storage.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** The hosts may wait for an NFS server. */
const UNMOUNT_MS = 240_000;

/** `storage forget`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const pool = await findPool(
    cluster,
    input.required("pool"),
    (await cluster.storage()).items.filter(isPool),
  );
  return await forgetPool(context, pool, input.flag("force"));
}

export async function forgetPool(
  context: Context,
  { uuid, name, kind }: PoolItem,
  force: boolean,
): Promise<ExitCode> {
  const reply = await (await context.cluster()).send("DELETE /storage/{uuid}", {
    uuid,
    query: { force },
    timeoutMs: UNMOUNT_MS,
  });
  showWarning(context, reply);
  context.printer.done(
    { name, uuid },
    inNetworkPool(name)
      ? `${name}: forgotten; its volumes are untouched`
      : kind === "nfs"
      ? `${name}: forgotten; its files stay on the server`
      : `${name}: forgotten; it is an ordinary ${kind === "lvm" ? "LUN" : "directory"} now`,
  );
  return ExitCode.ok;
}
