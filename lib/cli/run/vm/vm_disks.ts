// SPDX-License-Identifier: GPL-2.0-or-later
import type { DiskUsage } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { amount } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { identityColumns } from "../../views/identity_columns.ts";

/** VMs that are measured at a time. */
const PARALLEL = 8;

/** `vm disks`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const isChosen = input.words("vm").length > 0 || input.flag("selector");
  const vms = isChosen ? (await selectVms(context, input)).vms : await cluster.vms();
  const disks: (DiskUsage & { readonly vm: string })[] = [];
  let code: ExitCode = ExitCode.ok;
  await forEachConcurrently(PARALLEL, vms, async ({ uuid, name }) => {
    try {
      const { items } = await cluster.call("GET /vms/{uuid}/disks", { uuid });
      disks.push(...items.map((disk) => ({ vm: name, ...disk })));
    } catch (error) {
      if (!(error instanceof VirtxError) || vms.length === 1) throw error;
      context.err.line(sanitize(`${name} is left out: ${error.message}`));
      code = ExitCode.refused;
    }
  });
  const known = (mib: number) => mib > 0 ? amount(mib) : "-";
  await context.printer.list({
    name: ({ path }) => path,
    columns: [
      { heading: "VM", text: ({ vm }) => vm },
      { heading: "DISK", text: ({ path }) => path, minWidth: 12 },
      { heading: "SIZE", text: ({ size }) => known(size), right: true },
      { heading: "ON STORAGE", text: ({ physical }) => known(physical), right: true },
      { heading: "IN SNAPSHOTS", text: ({ snapshots }) => known(snapshots), right: true, spare: 1 },
      ...identityColumns(disks, "NAME"),
    ],
    record: (disk) => ({ ...disk }),
  }, disks.sort((a, b) => b.physical - a.physical || a.path.localeCompare(b.path)));
  return code;
}
