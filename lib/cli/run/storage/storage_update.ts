// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { parsePoolUrl } from "../../../model/network_pool.ts";
import { readPassword } from "../../changes/password_input.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { VERDICT_VIEW } from "../../views/pool_check.ts";

const CHECK_MS = 120_000;

/** `storage update`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const url = input.required("url");
  if (!url.includes("://")) {
    throw new VirtxError(
      "invalid",
      "Only Ceph pools have settings; give the new URL: rbd://USER@MONITOR/POOL",
    );
  }
  const { path } = parsePoolUrl(url);
  const cluster = await context.cluster();
  if (!(await cluster.storage()).items.some(({ name }) => name === path)) {
    throw new VirtxError("no_such_pool", `There is no pool ${path}; add it with virtx storage create`);
  }
  const key = await readPassword(context, input.string("file"));
  const { hosts } = await cluster.call("POST /network-pools", { body: { url, key }, timeoutMs: CHECK_MS });
  await context.printer.list(VERDICT_VIEW, hosts.map((verdict) => ({ ...verdict, path })));
  if (!context.options.quiet) context.err.line(sanitize(`${path}: updated`));
  return ExitCode.ok;
}
