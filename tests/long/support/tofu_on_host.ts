// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "../../lab/support/cli_host.ts";
import { REQUIRED_PROVIDERS, TOFU_ENV, Workspace } from "../../support/opentofu.ts";
import { tofuProgram } from "../../../scripts/test/opentofu.ts";

/** A working directory of OpenTofu on a host of the lab. */
export async function workspaceOn(desk: CliHost): Promise<Workspace> {
  await desk.host.install(await tofuProgram(), "/usr/local/bin/tofu");
  await desk.must("chmod +x /usr/local/bin/tofu");
  const environment = Object.entries(TOFU_ENV).map(([name, value]) => `${name}=${value}`).join(" ");
  const tofu = new Workspace((line) => desk.sh(`export ${environment}\n${line}`, 600_000));
  await tofu.init(REQUIRED_PROVIDERS);
  return tofu;
}
