// SPDX-License-Identifier: GPL-2.0-or-later
import { carryOut, isNoWait } from "../../../cli/changes/change.ts";
import { asSuccessor, placed, printDryDefinition, requireNewName } from "../../../cli/changes/creation.ts";
import { definitionFlags } from "../../../cli/changes/definition_input.ts";
import { readPublicKeys } from "../../../cli/changes/text_input.ts";
import { Tracker } from "../../../cli/changes/tracker.ts";
import { definitionQuery, dryRun } from "../../../cli/changes/update.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { definitionFromFlags } from "../../../cli/definition/flags.ts";
import { withLinkedDisks } from "../../../cli/definition/template.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { durationOf } from "../../../cli/output/units.ts";
import { presetFlags } from "../../../client/defaults.ts";
import { ifAnswered } from "../../../client/optional.ts";
import { type ApiRequest, requestFor } from "../../../client/routes.ts";
import type { LaunchChoices, LaunchImage } from "../../../model/api.gen.ts";
import { withFreeNumbers } from "../../../model/definition/free_paths.ts";
import { VirtxError } from "../../../model/error.ts";
import { networkOf } from "../../../model/network.ts";
import type { Vmdef } from "../../../model/vm.ts";
import {
  DEFAULT_CPUS,
  DEFAULT_MEMORY,
  familyOf,
  findImage,
  firmwareFor,
  freeName,
  SSH_TIMEOUT_MAX_S,
} from "../model/defaults.ts";
import { HOST_FIELD, withoutMissing } from "../model/definition.ts";
import { createKey, findPublicKey } from "./ssh_key.ts";

/** `launch`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const ssh_timeout = sshTimeoutS(input);
  const cluster = await context.cluster();
  const choices = await cluster.call("GET /launch");
  const isMixed = new Set(choices.images.flatMap(({ arch }) => arch ?? [])).size > 1;
  const namedHost = isMixed ? input.string("host") : undefined;
  const hostArch = namedHost === undefined ? undefined : (await cluster.findHost(namedHost)).cpuarch.arch;
  const image = findImage(choices.images, input.required("image"), hostArch);
  const wanted = await describe(context, input, choices, image);
  const { def: described, host: withDisks } = await asSuccessor(wanted, context, input.strings("disk"));
  const missing = {
    image: !image.present,
    network: choices.creates_network && described.nets.some((net) => networkOf(net) === choices.network),
  };
  const { host } = await placed(withoutMissing(described, missing), cluster, input, withDisks);
  const requestOf = (vmdef: Vmdef): ApiRequest =>
    requestFor("POST /launch", { query: definitionQuery(input), body: { vmdef, host, ssh_timeout } });
  let hostWarnings: readonly string[] = [];
  const numbered = await withFreeNumbers(
    described,
    input.strings("disk"),
    async (vmdef) => {
      const verdict = await cluster.verdictOn(requestOf(vmdef));
      hostWarnings = verdict.warnings.filter(({ field }) => field === HOST_FIELD).map(({ message }) =>
        message
      );
      return verdict;
    },
  );
  const vmdef = await withOwnKey(numbered, context, input);
  if (!context.options.quiet) {
    if (missing.image) {
      context.err.line(sanitize(`${image.title} will be downloaded from ${URL.parse(image.url)?.host}`));
    }
    if (missing.network) context.err.line(sanitize(`The private network ${choices.network} will be created`));
  }
  if (!input.flag("dry-run")) {
    // Now, while Ctrl-C still saves the download.
    for (const warning of hostWarnings) context.err.line(sanitize(`Warning: ${warning}`));
    return await launch(context, input, vmdef, requestOf(vmdef));
  }
  await printDryDefinition(context, vmdef);
  return await dryRun(context, cluster, requestOf(vmdef));
}

function sshTimeoutS(input: Input): number | undefined {
  const text = input.string("ssh-timeout");
  const ms = text === "none" || text === "0" ? 0 : durationOf(text, "--ssh-timeout");
  if (ms && ms > SSH_TIMEOUT_MAX_S * 1_000) {
    throw new VirtxError("invalid", "--ssh-timeout must be at most 1h");
  }
  return ms && Math.ceil(ms / 1_000);
}

/** Flags override the preset, which overrides our defaults. */
async function describe(
  context: Context,
  given: Input,
  choices: LaunchChoices,
  image: LaunchImage,
): Promise<Vmdef> {
  const cluster = await context.cluster();
  if (given.flag("name") && given.argument("name") !== undefined) {
    throw new VirtxError("invalid", "Give the name as an argument or with --name, not both");
  }
  const name = given.argument("name") ?? given.string("name") ??
    freeName(image.name, await cluster.vms({ name: familyOf(image.name) }));
  requireNewName(name);
  const preset = given.string("preset");
  const input = preset === undefined ? given : given.withDefaults(await presetFlags(cluster, preset));
  if (!input.flag("net") && choices.network === "") {
    // A bridge may be the hosts' own LAN, so a team is only told of those that it was granted.
    const { scope } = await cluster.call("GET /whoami");
    const options = [...choices.networks, ...choices.bridges ?? (scope ? [] : ["bridge=NAME"])].join(", ");
    throw new VirtxError(
      "invalid",
      options
        ? `Choose a network with --net: ${options}`
        : "You have no network; ask an administrator to grant one",
    );
  }
  const defaults = {
    cpus: [DEFAULT_CPUS],
    memory: [DEFAULT_MEMORY],
    net: [choices.network],
    user: [image.user],
  };
  const flags = await definitionFlags(input.withDefaults(new Map(Object.entries(defaults))), context);
  const imageSizes = new Map(flags.imageSizes).set(image.name, image.disk);
  const vmdef = definitionFromFlags({
    ...flags,
    ...flags.firmware === undefined && firmwareFor(image),
    name,
    image: image.name,
    imageSizes,
  });
  return input.flag("linked") ? withLinkedDisks(vmdef) : vmdef;
}

async function withOwnKey(vmdef: Vmdef, context: Context, input: Input): Promise<Vmdef> {
  if (input.flag("ssh-key")) return vmdef;
  const path = await findPublicKey(context) ?? (input.flag("dry-run") ? undefined : await createKey(context));
  if (path === undefined) return vmdef;
  return { ...vmdef, cloud_init: { ...vmdef.cloud_init, ssh_keys: await readPublicKeys(path) } };
}

async function launch(
  context: Context,
  input: Input,
  { name, cloud_init }: Vmdef,
  request: ApiRequest,
): Promise<ExitCode> {
  const cluster = await context.cluster();
  await using tracker = await Tracker.start(context, cluster, [name]);
  let uuid = "";
  const outcome = await carryOut(
    {
      ...request,
      vm: { uuid, name },
      title: `Launching ${name}`,
      begun: "launching",
      hasSteps: true,
      done(result, warning) {
        uuid = String(result);
        return warning && `; ${warning}`;
      },
    },
    { context, cluster, tracker, noWait: isNoWait(input) },
  );
  const isUp = outcome.state === "completed" && !outcome.undone;
  const target = isUp ? await ifAnswered(cluster.call("GET /vms/{uuid}/tunnel/target", { uuid })) : undefined;
  const state = isUp ? `running${target ? ` at ${target.address}` : ""}` : "created";
  tracker.report({
    ...outcome,
    vm: { uuid, name },
    said: outcome.state === "running" ? outcome.said : state + outcome.said,
    error: outcome.undone,
    details: { ...outcome.details, address: target?.address ?? null, user: cloud_init?.user ?? null },
  });
  if (outcome.undone) throw outcome.undone;
  if (!isForPeople(context.options.format)) return ExitCode.ok;
  if (context.options.quiet) tracker.print(uuid || (outcome.operation ?? ""));
  else if (isUp) {
    tracker.print(sanitize(`Log in with: ${context.program} vm ssh ${/^[\w.-]+$/.test(name) ? name : uuid}`));
  }
  return ExitCode.ok;
}
