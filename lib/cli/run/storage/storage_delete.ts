// SPDX-License-Identifier: GPL-2.0-or-later
import { isPool, namedPool } from "../../../client/pools.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import { VirtxError } from "../../../model/error.ts";
import { networkAddress } from "../../../model/network_pool.ts";
import { poolId } from "../../../model/storage/pool.ts";
import { isVolume, volumeAt, volumePoolPath } from "../../../model/storage/volume.ts";
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { forgetPool } from "./storage_forget.ts";

/** `storage delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const ref = input.required("volume");
  const cluster = await context.cluster();
  // "$POOL/$NAME" with an unset NAME must not mean the pool.
  const whole = /(^|\/)$/.test(ref)
    ? undefined
    : namedPool(ref, (await cluster.storage()).items.filter(isPool));
  if (whole) {
    const isConfirmed = await confirm(context, sanitize(`Remove pool ${whole.name}?`), input.flag("yes"));
    return isConfirmed ? await forgetPool(context, whole, false) : ExitCode.refused;
  }
  const volume = inNetworkPool(ref)
    ? networkAddress(ref)
    : volumeAt(isVolume(ref) ? ref : volumePoolPath(ref));
  if (volume.pool === "" || volume.name === "") {
    throw new VirtxError(
      "invalid",
      "Specify a pool, or a volume as POOL/NAME or by its path; see virtx storage get POOL",
    );
  }
  const pool = inNetworkPool(ref) ? networkAddress(ref).poolPath : volumePoolPath(volume.pool);
  const path = sanitize(`${pool}/${volume.name}`);
  if (!await confirm(context, `Delete ${path} permanently?`, input.flag("yes"))) return ExitCode.refused;
  const uuid = poolId(pool);
  await cluster.call("DELETE /storage/{uuid}/volumes", { uuid, query: { name: volume.name } });
  context.printer.done({ name: path }, `${path}: deleted`);
  return ExitCode.ok;
}
