// SPDX-License-Identifier: GPL-2.0-or-later
import { CommandError } from "../command.ts";
import type { LabHost } from "./host.ts";
import { until } from "./until.ts";

/** Runs find(1) on a host, and returns its output. It is repeated if a daemon removes a file meanwhile. */
export async function find(host: LabHost, ...args: readonly string[]): Promise<string> {
  const argv = ["find", ...args];
  return await until(`${argv.join(" ")} to miss no file`, async () => {
    const output = await host.run(argv);
    if (output.code === 0) return output.stdout;
    if (output.stderr.includes("No such file or directory")) return undefined;
    throw new CommandError(argv, output, `exit code ${output.code}`);
  }, 60_000);
}

/**
 * The files below a host's /vms/ds that are not in the trash, a line each.
 * @param printed how, as find(1) has it for -printf
 */
export async function imagesOf(host: LabHost, printed = "%p\\n"): Promise<string> {
  const outsideTrash = ["-name", ".virtxd", "-prune", "-o", "-type", "f"];
  return (await find(host, "/vms/ds", ...outsideTrash, "-printf", printed)).trim();
}
