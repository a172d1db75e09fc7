// SPDX-License-Identifier: GPL-2.0-or-later
import { CLUSTER_PROTOCOL, RECORD_FORMATS, STORAGE_FORMAT } from "../../model/cluster/versions.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";

/** `version`. */
export async function run({ printer, version }: Context): Promise<ExitCode> {
  const { deno, v8 } = Deno.version;
  const record = {
    version,
    protocol: CLUSTER_PROTOCOL,
    storageformat: STORAGE_FORMAT,
    recordformats: RECORD_FORMATS,
    runtime: { deno, v8, target: Deno.build.target },
  };
  await printer.one({ name: () => version, record: () => record }, record, () => versionText(version));
  return ExitCode.ok;
}

/** The text for people, which `--version` prints too. */
export function versionText(version: string): string {
  const { deno, v8 } = Deno.version;
  return `virtxd ${version}\n` +
    `cluster protocol ${CLUSTER_PROTOCOL}, storage format ${STORAGE_FORMAT}\n` +
    `deno ${deno}, v8 ${v8}, ${Deno.build.target}\n`;
}
