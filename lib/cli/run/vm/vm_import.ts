// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { directoryOf } from "../../../client/directory.ts";
import { type BodyOf, requestFor } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";
import { carryOut, isNoWait } from "../../changes/change.ts";
import { readText } from "../../changes/text_input.ts";
import { confirm } from "../../changes/prompt.ts";
import { Tracker } from "../../changes/tracker.ts";
import { definitionQuery } from "../../changes/update.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";
import { sanitize } from "../../output/sanitize.ts";
import { IMPORT_VIEW, importLines } from "../../views/import_list.ts";
import { HostState } from "../../../model/enums.ts";

/** `vm import`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  if (!input.flag("all")) return await importOne(context, input, await bodyOf(cluster, input));
  const domains = await adoptableDomains(cluster, input);
  if (domains.length === 0 && !context.options.quiet) {
    context.err.line("No VM has disks to adopt; virtx storage adopt makes their directory a pool.");
  }
  let code: ExitCode = ExitCode.ok;
  for (const body of domains) {
    if (await importOne(context, input, body) !== ExitCode.ok) code = ExitCode.refused;
  }
  return code;
}

/** The domains that have disks in adopted directories, but not by their paths in the pools. */
async function adoptableDomains(
  cluster: Cluster,
  input: Input,
): Promise<readonly BodyOf<"POST /vms/import">[]> {
  if (input.argument("domain") !== undefined || input.string("file") !== undefined || input.flag("new-ids")) {
    throw new VirtxError("invalid", "--all cannot be combined with a domain, --file or --new-ids");
  }
  const named = input.string("host");
  const hosts = named === undefined
    ? (await cluster.hosts()).filter(({ cstate }) => cstate === HostState.active)
    : [await cluster.findHost(named)];
  const domains: BodyOf<"POST /vms/import">[] = [];
  for (const { uuid: host } of hosts) {
    const { items } = await cluster.call("GET /hosts/{uuid}/directories", { uuid: host });
    for (const vm of new Set(items.flatMap(({ pool, vms }) => pool ? vms : []))) domains.push({ host, vm });
  }
  return domains;
}

async function importOne(
  context: Context,
  input: Input,
  body: BodyOf<"POST /vms/import">,
): Promise<ExitCode> {
  const { err, options, printer } = context;
  const yes = input.flag("yes");
  const cluster = await context.cluster();
  const query = definitionQuery(input);
  const verdict = await cluster.call("POST /vms/import?dry_run=true", { query, body });
  const isDry = input.flag("dry-run");
  const findings = importLines(verdict);
  if (input.flag("all") && !options.quiet) context.out.line(`${sanitize(verdict.vmname)}:`);
  if (isDry || (!verdict.fits && !options.quiet)) await printer.list(IMPORT_VIEW, findings);
  else if (!options.quiet) context.out.write(await printer.table(IMPORT_VIEW, findings));
  const { name: host, vmname, fits } = verdict;
  if (!fits) {
    err.line(`Host ${sanitize(host)} would refuse this.`);
    return ExitCode.refused;
  }
  if (isDry) {
    if (!options.quiet) err.line(`Host ${sanitize(host)} can do this; nothing was done.`);
    return ExitCode.ok;
  }
  if (!await confirm(context, `Import ${sanitize(vmname)} on host ${sanitize(host)}?`, yes)) {
    return ExitCode.refused;
  }
  await using tracker = await Tracker.start(context, cluster, [vmname]);
  let uuid = verdict.vm;
  const outcome = await carryOut(
    {
      vm: { uuid, name: vmname },
      title: `Importing ${vmname}`,
      ...requestFor("POST /vms/import", { query, body }),
      done: (result) => {
        uuid = String(result);
        return `imported, ${uuid}`;
      },
      details: () => ({ host, findings }),
      begun: "importing",
    },
    { context, cluster, tracker, noWait: isNoWait(input) },
  );
  tracker.report({ ...outcome, vm: { uuid, name: vmname } });
  if (options.quiet && isForPeople(options.format)) tracker.print(uuid);
  return ExitCode.ok;
}

/** The body of the request: an existing domain, or a file and the host on which it is to be defined. */
async function bodyOf(cluster: Cluster, input: Input): Promise<BodyOf<"POST /vms/import">> {
  const domain = input.argument("domain");
  const file = input.string("file");
  if ((domain === undefined) === (file === undefined)) {
    throw new VirtxError("invalid", "Specify a libvirt domain, or its XML with --file");
  }
  const newids = input.flag("new-ids");
  const directory = await directoryOf(cluster);
  const named = input.string("host");
  const host = named === undefined ? "" : (await directory.host(named)).uuid;
  if (domain === undefined) return { host, xml: await readText(file ?? ""), newids };
  if (newids) {
    throw new VirtxError("invalid", "--new-ids needs --file: an existing domain keeps its ids");
  }
  const vm = await directory.vm(domain);
  if (host !== "" && host !== vm.host) {
    const at = directory.hostName(vm.host);
    throw new VirtxError("invalid", `${sanitize(vm.name)} is on host ${at}; vm migrate moves it`);
  }
  return { host: vm.host, vm: vm.uuid };
}
