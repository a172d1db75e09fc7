// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { isForPeople } from "../../output/format.ts";

/** `host invite`. */
export async function run({ cluster, printer, err, options }: Context): Promise<ExitCode> {
  const invitation = await (await cluster()).call("POST /cluster/invitations");
  const { token, address, expires } = invitation;
  const command = `virtxd join ${token} ${address}`;
  if (isForPeople(options.format) && !options.quiet) {
    err.line("To add a host, copy virtxd to it, and run this there as root within 15 minutes:\n");
  }
  await printer.one(
    { name: () => token, record: () => ({ command, token, address, expires }) },
    invitation,
    () => `${command}\n`,
  );
  return ExitCode.ok;
}
