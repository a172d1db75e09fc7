// SPDX-License-Identifier: GPL-2.0-or-later
import { changeEach } from "../../../cli/changes/bulk.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { instant, nameList } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { findRemoteVm } from "../../../client/remote_vms.ts";
import { exactMatch } from "../../../client/resolve.ts";
import { requestFor } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";

/** `remote vms`. */
export async function list({ cluster, printer }: Context): Promise<ExitCode> {
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ names }) => names.join(", now ") },
      { heading: "REMOTE", text: ({ remote }) => remote },
      { heading: "SINCE", text: ({ since }) => instant(since), spare: 1 },
      { heading: "UUID", text: ({ uuid }) => uuid, wide: true },
      {
        heading: "ADDRESSES",
        text: ({ macs, addresses }) => [...macs, ...addresses].join(", "),
        minWidth: 17,
        wraps: true,
      },
    ],
    record: (vm) => ({ ...vm, since: instant(vm.since) }),
  }, (await (await cluster()).call("GET /remote-vms")).items);
  return ExitCode.ok;
}

/** `vm release`. */
export async function release(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { items } = await cluster.call("GET /remote-vms");
  const named = input.words("name").map((ref) => {
    const vm = exactMatch(ref, items, "VM") ?? findRemoteVm(ref, items);
    if (vm) return vm;
    throw new VirtxError("not_found", `No VM ${JSON.stringify(ref)} is at a remote; see virtx remote vms`);
  });
  const vms = [...new Set(named)];
  const query = { force: input.flag("force") };
  const risk = query.force ? "A restore or an apply here can then run a VM twice. " : "";
  const question = `${risk}Free the UUID, name and addresses of ${nameList(vms)}?`;
  if (!await confirm(context, sanitize(question), input.flag("yes"))) {
    throw new VirtxError("cancelled", "Nothing was changed");
  }
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Releasing ${vm.name}`,
    ...requestFor("DELETE /remote-vms/{uuid}", { uuid: vm.uuid, query }),
    done: (_result, warning) => `released${warning && `; ${warning}`}`,
    begun: "",
  }));
}
