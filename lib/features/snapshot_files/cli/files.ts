// SPDX-License-Identifier: GPL-2.0-or-later
import { listOrFetch } from "../../../cli/changes/guest_files.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { findVm } from "../../../client/directory.ts";

/** `snapshot files`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { uuid } = await findVm(await context.cluster(), input.required("vm"));
  return await listOrFetch(context, input, { uuid, kind: "snapshot", name: input.required("name") });
}
