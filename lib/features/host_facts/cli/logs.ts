// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitizeLines } from "../../../cli/output/sanitize.ts";
import { finderFor } from "../../../client/directory.ts";
import type { LogTail } from "../../../model/api.gen.ts";

/** `host log`. */
export async function hostLog(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { uuid, name } = await cluster.findHost(input.required("host"));
  const query = { lines: input.string("lines"), level: input.string("level") };
  return await print(context, name, await cluster.call("GET /hosts/{uuid}/log", { uuid, query }));
}

/** `vm qemu-log`. */
export async function qemuLog(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const ref = input.required("vm");
  const { uuid, name } = await (await finderFor(cluster, [ref])).vm(ref);
  const query = { lines: input.string("lines") };
  return await print(context, name, await cluster.call("GET /vms/{uuid}/qemu/log", { uuid, query }));
}

async function print({ printer }: Context, name: string, log: LogTail): Promise<ExitCode> {
  await printer.one(
    { name: () => name, record: () => ({ name, ...log }) },
    log,
    ({ lines }) => sanitizeLines(lines.map((line) => `${line}\n`).join("")),
  );
  return ExitCode.ok;
}
