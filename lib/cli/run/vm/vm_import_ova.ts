// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { IMAGES_ROOT, isBelow } from "../../../model/paths.ts";
import { IMPORT_ALLOWANCES } from "../../../model/import_allowances.ts";
import { showBackgroundCopy } from "../../changes/background_copy.ts";
import { createVm, placed } from "../../changes/creation.ts";
import { definitionFlags } from "../../changes/definition_input.ts";
import { withUpload } from "../../changes/upload.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sourcePath } from "../../core/source_path.ts";
import type { DefinitionFlags } from "../../definition/flags.ts";
import { datastoresParameter, importedDefinition } from "../../definition/imported.ts";
import { withProperties } from "../../definition/ovf_properties.ts";
import { sanitize } from "../../output/sanitize.ts";
import { sizeOf } from "../../output/units.ts";

/** `vm import-ova`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  if (input.flag("keep-ids") && input.flag("new-ids")) {
    throw new VirtxError("invalid", "Use either --keep-ids or --new-ids");
  }
  // A mistyped host or file must not cost a whole upload.
  const host = input.string("host"), flags = await definitionFlags(input, context);
  if (host !== undefined) await (await context.cluster()).findHost(host);
  const source = sourcePath(input.required("file"));
  const needsMount = input.flag("live") || input.string("bandwidth") || input.strings("datastore").length > 0;
  if (needsMount && !isBelow(source, IMAGES_ROOT)) {
    throw new VirtxError("invalid", `--live, --bandwidth and --datastore need a source below ${IMAGES_ROOT}`);
  }
  return await withUpload(context, input, source, (path) => create(context, input, path, flags), "vm");
}

async function create(
  context: Context,
  input: Input,
  path: string,
  flags: DefinitionFlags,
): Promise<ExitCode> {
  const cluster = await context.cluster();
  const query = {
    path,
    vm: input.string("vm"),
    size: input.string("size"),
    datastores: datastoresParameter(input.strings("datastore")),
    trust: input.flag("trust") || undefined,
  };
  const proposal = await cluster.call("GET /ova", { query });
  const { path: ova = path, uuid, vmdef: { name } } = proposal;
  const isCopy = (flags.name ?? name) !== name || input.flag("new-ids");
  const keepsIds = input.flag("keep-ids") || !isCopy;
  const imported = importedDefinition(proposal, flags, keepsIds);
  const { vmdef, environment, warnings, listing } = withProperties(
    imported.vmdef,
    proposal,
    input.strings("property"),
  );
  for (const warning of [...imported.warnings, ...warnings, ...input.flag("dry-run") ? listing : []]) {
    context.err.line(sanitize(`${name}: ${warning}`));
  }
  const allow = IMPORT_ALLOWANCES.filter((kind) => input.strings("allow").includes(kind));
  const { host, chosen } = await placed(vmdef, cluster, input);
  const code = await createVm(
    {
      vmdef,
      host,
      ova,
      environment,
      restore_domain: proposal.restore_domain,
      datastores: proposal.datastores,
      reset_nvram: input.flag("reset-nvram") || undefined,
      live: input.flag("live") || undefined,
      bandwidth: sizeOf(input.string("bandwidth")?.replace(/\/s$/, ""), "--bandwidth"),
      keep_nic_names: input.flag("keep-nic-names") || undefined,
      ignore_locks: input.flag("ignore-locks") || undefined,
      ...allow.length > 0 && { allow },
      ...keepsIds && { uuid },
    },
    { context, cluster, input, chosen },
  );
  if (input.flag("live") && !input.flag("dry-run")) await showBackgroundCopy(context, cluster, vmdef.name);
  return code;
}
