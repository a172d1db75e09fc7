// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { changeEach } from "../../../cli/changes/bulk.ts";
import { directoryOf } from "../../../client/directory.ts";
import { readAs } from "../../../client/read.ts";
import type { Named } from "../../../client/resolve.ts";
import { type ApiRequest, requestFor } from "../../../client/routes.ts";

/** `network adopt`. No VM is changed unless the hosts of all of them agree. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const vms = await Array.fromAsync(input.words("vm"), (name) => directory.vm(name));
  const adopting = ({ uuid }: Named): ApiRequest =>
    requestFor("POST /vms/{uuid}/adopt-nics", { uuid, body: { guard: !input.flag("no-guard") } });
  for (const vm of vms.length > 1 ? vms : []) await cluster.dryRun(adopting(vm));
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Adopting ${vm.name}`,
    ...adopting(vm),
    done(result) {
      const { nics, created, warning } = readAs("NicAdoption", result);
      const networks = Array.from(
        new Set(nics.map(({ network }) => network)),
        (name) => `${created.includes(name) ? "new " : ""}network ${name}`,
      );
      const said = nics.length > 0 ? `moved to ${networks.join(", ")}` : "has no NIC on a plain bridge";
      return warning ? `${said}; ${warning}` : said;
    },
    details(result) {
      const { nics = null, created = null } = result === undefined ? {} : readAs("NicAdoption", result);
      return { nics, created };
    },
    begun: "being adopted",
  }));
}
