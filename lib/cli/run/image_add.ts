// SPDX-License-Identifier: GPL-2.0-or-later
import { resolve } from "node:path/posix";
import { changeEach } from "../changes/bulk.ts";
import type { Context } from "../core/command.ts";
import type { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `image add`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [name, from] = [input.required("name"), input.required("from")];
  const cluster = await context.cluster();
  return await changeEach({ context, input, cluster, vms: [{ uuid: "", name }] }, (vm) => ({
    vm,
    title: `Adding ${name}`,
    method: "POST",
    path: "/images",
    body: { name, from: URL.canParse(from) ? from : resolve(from), checksum: input.string("checksum") ?? "" },
    done: () => "added",
    begun: "adding",
  }));
}
