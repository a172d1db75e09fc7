// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import type { PoolItem } from "../../../client/storage.ts";
import { VirtxError } from "../../../model/error.ts";
import { lunId } from "../../../model/storage/pool.ts";
import { selectLun } from "../../changes/select_lun.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** As virtxd writes such names in its messages. */
const WORLD_WIDE_NAME = /^(?:[0-9a-f]{16}|[0-9a-f]{32}|(?:uuid\.|LVM-|rbd-|CRYPT-|iscsi:).+)(?:-part\d+)?$/;

/** `storage assign`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const wanted = input.argument("host");
  if ((wanted === undefined) !== input.flag("none")) {
    throw new VirtxError("invalid", "Specify either a host or --none");
  }
  const cluster = await context.cluster();
  const lun = await findLun(cluster, input.required("lun"));
  const host = wanted === undefined ? undefined : await cluster.findHost(wanted);
  if (host) await cluster.call("PUT /storage/{uuid}/host", { uuid: lun.uuid, body: { host: host.uuid } });
  else await cluster.call("DELETE /storage/{uuid}/host", { uuid: lun.uuid });
  const said = host ? `belongs to host ${host.name}` : "stays on the host of its VM";
  const unless = lun.guard === "lease" ? " where no lease guards it" : "";
  context.printer.done(
    { name: lun.source, uuid: lun.uuid, host: host?.name ?? null },
    `${lun.source}: ${said}${unless}`,
  );
  return ExitCode.ok;
}

/** A world-wide name is also taken if no host lists it: the one that has its VM may be lost. */
async function findLun(cluster: Cluster, ref: string): Promise<Pick<PoolItem, "uuid" | "source" | "guard">> {
  try {
    return await selectLun(cluster, ref);
  } catch (error) {
    const isUnlisted = error instanceof VirtxError && error.code === "no_such_pool";
    if (!isUnlisted || !WORLD_WIDE_NAME.test(ref)) throw error;
    return { uuid: lunId(ref), source: ref, guard: undefined };
  }
}
