// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { VirtxError } from "../../../model/error.ts";
import { withoutUntrusted } from "../../../model/definition/recreation.ts";
import { withOwnIdentity } from "../../../model/definition/second_vm.ts";
import { withRemovedSettings } from "../../../model/definition/settings.ts";
import { createVm, requireNewName } from "../../changes/creation.ts";
import { definitionFlags } from "../../changes/definition_input.ts";
import { pathOfPool } from "../../changes/disk_pools.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { cloneDefinition } from "../../definition/copy.ts";
import { definitionFromFlags } from "../../definition/flags.ts";
import { sanitize } from "../../output/sanitize.ts";
import { poolsIfKnown } from "../../../client/pools.ts";

/** `vm clone`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  requireNewName(input.required("name"));
  const cluster = await context.cluster();
  const { uuid } = await findVm(cluster, input.required("vm"));
  const snapshot = input.string("snapshot");
  const { def: present, flaw, host } = await cluster.sizedVm(uuid);
  if (flaw !== "") {
    throw new VirtxError(
      "conflict",
      `Cannot clone VM "${present.name}": its definition is incomplete: ${flaw}`,
    );
  }
  const def = snapshot === undefined
    ? present
    : await cluster.call("GET /vms/{uuid}/snapshots/definition", { uuid, query: { name: snapshot } });
  // Disks and interfaces are removed by the names that they have in the original.
  const { removeDisk, removeNet, ...flags } = await definitionFlags(input, context);
  const kept = definitionFromFlags({ removeDisk, removeNet }, def, def);
  const wanted = input.string("pool");
  const pool = wanted === undefined ? undefined : await pathOfPool(wanted, cluster, "--pool");
  const { def: trusted, notes } = withoutUntrusted(kept);
  for (const note of notes) context.err.line(sanitize(`${def.name}: ${note}`));
  const pools = (await poolsIfKnown(cluster, undefined, host)).map(({ name }) => name);
  const copy = cloneDefinition(trusted, input.required("name"), pool, pools);
  const clone = definitionFromFlags(flags, copy, withOwnIdentity(def, def.name));
  const vmdef = withRemovedSettings(clone, def);
  return await createVm({ vmdef, host, clone_of: uuid, snapshot }, { context, cluster, input });
}
