// SPDX-License-Identifier: GPL-2.0-or-later
import { changeEach } from "../../../cli/changes/bulk.ts";
import { carryOut, type Change } from "../../../cli/changes/change.ts";
import { doInOrder } from "../../../cli/changes/in_order.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import { selectVms } from "../../../cli/changes/select.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { age, instant, nameList } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { countOf, durationOf, sizeOf } from "../../../cli/output/units.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { poolPath } from "../../../client/pools.ts";
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import type { Replica } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import { bytesText, differenceText, parseMap, parseVerify, startRuleOfReplica } from "../client/replicas.ts";
import { type SettingsChange, START_ALONE_RISK } from "../model/settings.ts";
import { findReplica } from "./replica_list.ts";
import { storeSelector } from "./selectors.ts";
import { keepingStopped, planSitePromotion } from "../client/site_promotion.ts";
import { showWarnings, warningOrRefusal } from "../../../cli/changes/preview.ts";
import { vmListView } from "../../../cli/views/vm_list.ts";
import type { Named } from "../../../client/resolve.ts";

/** `vm replicate`. */
export async function replicate(context: Context, input: Input): Promise<ExitCode> {
  const body = {
    remote: input.string("to"),
    every: secondsOf(input, "every"),
    verify: input.flag("verify") ? parseVerify(input.string("verify") ?? "", "--verify") : undefined,
    keep: countOf(input.string("keep"), "--keep"),
    bandwidth: sizeOf(input.string("bandwidth")?.replace(/\/s$/, ""), "--bandwidth"),
    ...mapsOf(input),
    startalone: input.flag("no-start-alone") ? false : input.flag("start-alone") || undefined,
  };
  if (input.flag("start-alone") && input.flag("no-start-alone")) {
    throw new VirtxError("invalid", "Use either --start-alone or --no-start-alone");
  }
  if (input.flag("exclude") && !input.flag("selector")) {
    throw new VirtxError("invalid", "--exclude needs --selector");
  }
  const { cluster, directory, vms: matching } = await selectVms(context, input);
  const excluded = input.flag("selector") ? await storeSelector(context, input, directory, body) : [];
  const vms = matching.filter(({ uuid }) => !excluded.includes(uuid));
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Replicating ${vm.name}`,
    ...requestFor("PUT /vms/{uuid}/replication", { uuid: vm.uuid, body }),
    done: (_result, warning) =>
      withWarning(
        body.remote ? "replication enabled; see virtx replica list" : "replication updated",
        warning,
      ),
    begun: "",
  }));
}

/** `vm switchover`. */
export async function switchover(context: Context, input: Input): Promise<ExitCode> {
  const body = {
    force: input.flag("force") ? 1 : 0,
    force_after: secondsOf(input, "force-after"),
    allow_weaker_firewall: input.flag("allow-weaker-firewall") || undefined,
    suspend: input.flag("suspend") || undefined,
    no_replica: input.flag("no-replica") || undefined,
    remote: input.string("to"),
    ...mapsOf(input),
  };
  const { cluster, vms, directory: { hostName } } = await selectVms(context, input);
  // Scripts use --dry-run to list a selection, so only --check fails.
  const isCheck = input.flag("check");
  const isDryRun = isCheck || input.flag("dry-run");
  const refused = new Set<string>();
  if (isDryRun) await context.printer.list(vmListView({ hostName, now: context.now() }), vms);
  if (isDryRun ? isCheck || !context.options.quiet : !input.flag("yes")) {
    await showWarnings(
      context,
      vms,
      ({ uuid }) =>
        warningOrRefusal(
          cluster,
          requestFor("POST /vms/{uuid}/switchover", { uuid, body }),
          () => refused.add(uuid),
        ),
    );
  }
  if (isDryRun) return isCheck && refused.size > 0 ? ExitCode.refused : ExitCode.ok;
  if (vms.length > 0) {
    const [stop, start] = body.suspend ? ["Suspend", "resume"] : ["Stop", "start"];
    const ending = body.no_replica ? "No replica stays here. " : "";
    await requireConsent(
      context,
      input,
      `${ending}${stop} ${nameList(vms)} here, and ${start} at ${body.remote ?? "the remote"}?`,
    );
  }
  const changeOf = (vm: Named): Change => ({
    vm,
    title: `Switching ${vm.name} over`,
    ...requestFor("POST /vms/{uuid}/switchover", { uuid: vm.uuid, body }),
    done: (_result, warning) => withWarning("switched over", warning),
    begun: "switching over",
    hasSteps: true,
  });
  return await doInOrder(
    { context, input, cluster, vms, changeOf },
    "start",
    (vm, options) => carryOut(changeOf(vm), options),
  );
}

/** `replica sync`. */
export async function sync(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectReplicas(context, input);
  const sentOf = (result: unknown): number => readAs("ReplicaSynced", result).sent;
  return await changeEach({ context, input, cluster, vms, parallel: 2 }, (vm) => ({
    vm,
    title: `Updating the replica of ${vm.name}`,
    ...requestFor("POST /replicas/{uuid}/sync", { uuid: vm.uuid }),
    done: (result, warning) => withWarning(`replica updated, ${bytesText(sentOf(result))} sent`, warning),
    details: (result) => ({ sent: result === undefined ? null : sentOf(result) }),
    begun: "updating",
  }));
}

/** `replica verify`. */
export async function verify(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectReplicas(context, input);
  return await changeEach({ context, input, cluster, vms, parallel: 1 }, (vm) => ({
    vm,
    title: `Verifying the replica of ${vm.name}`,
    ...requestFor("POST /replicas/{uuid}/verify", { uuid: vm.uuid }),
    done(result) {
      const { differing: bytes, parts, sent } = readAs("ReplicaVerified", result);
      return `replica ${
        parts.length > 0 ? differenceText({ bytes, parts }) : `verified, ${bytesText(sent)} sent`
      }`;
    },
    details: (result) =>
      result === undefined
        ? { differing: null, parts: null, sent: null }
        : { ...readAs("ReplicaVerified", result) },
    begun: "verifying",
  }));
}

/** `replica test`. */
export async function test(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectReplicas(context, input);
  const deadline = secondsOf(input, "deadline");
  const points = new Map(vms.map((vm) => [vm, pointOf(vm, input)?.id]));
  const tookOf = (result: unknown): number => readAs("ReplicaTested", result).seconds;
  return await changeEach({ context, input, cluster, vms, parallel: 1 }, (vm) => ({
    vm,
    title: `Testing the replica of ${vm.name}`,
    ...requestFor("POST /replicas/{uuid}/test", { uuid: vm.uuid, body: { point: points.get(vm), deadline } }),
    done: (result) => `replica booted in ${tookOf(result)} s`,
    details: (result) => ({ seconds: result === undefined ? null : tookOf(result) }),
    begun: "testing",
  }));
}

/** `replica promote`. */
export async function promote(context: Context, input: Input): Promise<ExitCode> {
  if (input.flag("start") && input.flag("no-start")) {
    throw new VirtxError("invalid", "Use either --start or --no-start");
  }
  const { cluster, vms: selected } = await selectReplicas(context, input);
  const site = input.flag("from") ? planSitePromotion(selected) : undefined;
  const vms = site?.promoted ?? selected;
  for (const note of site?.notes ?? []) context.err.line(sanitize(note));
  if (vms.length === 0) {
    throw new VirtxError("not_found", "All of those VMs were deleted; name a replica to promote it");
  }
  const keepsStopped = site !== undefined && !input.flag("start");
  if (vms.length > 1 && input.flag("name")) throw new VirtxError("invalid", "--name is for one replica");
  const body = {
    name: input.string("name"),
    networks: parseMap(input.strings("net"), "--net"),
    start: !input.flag("no-start"),
    fence: input.flag("fence"),
    confirm: input.flag("confirm-down"),
    allow_weaker_firewall: input.flag("allow-weaker-firewall") || undefined,
  };
  const points = new Map(vms.map((vm) => [vm, pointOf(vm, input)]));
  for (const vm of context.options.quiet ? [] : vms) {
    const taken = points.get(vm)?.taken ?? vm.synced;
    const data = taken
      ? `its data is ${age(taken, context.now())} old (${instant(taken)})`
      : "it has no complete copy";
    if (vm.role === "replica") context.err.line(sanitize(`${vm.name}: ${data}`));
  }
  // A dry run would wait for the lost source.
  if (!input.flag("yes")) {
    const isUnasked = body.fence || body.confirm;
    const risksOf = ({ losses = [], startalone }: Replica): string =>
      [...losses, ...isUnasked && startalone ? [START_ALONE_RISK] : []].join("; ");
    await showWarnings(context, vms, (vm) => Promise.resolve(risksOf(vm) || undefined));
  }
  const risk = body.confirm ? " A VM that still runs at the source will run twice." : "";
  const lost = input.flag("point")
    ? "Later writes and all newer points"
    : "Unless the source can still send them, later writes";
  await requireConsent(context, input, `${lost} are lost.${risk} Promote ${nameList(vms)}?`);
  const changeOf = (vm: Replica): Change => ({
    vm,
    title: `Promoting ${vm.name}`,
    ...requestFor("POST /replicas/{uuid}/promote", {
      uuid: vm.uuid,
      body: { ...body, ...keepsStopped && keepingStopped(vm), point: points.get(vm)?.id },
    }),
    done: (_result, warning) => withWarning("promoted", warning),
    begun: "promoting",
    hasSteps: true,
  });
  const code = await doInOrder(
    { context, input, cluster, vms, changeOf },
    "start",
    (vm, options) => carryOut(changeOf(vm), options),
    (vm) => startRuleOfReplica(body.start ? vm : { ...vm, delay: 0 }),
  );
  return code === ExitCode.ok && site?.isComplete === false ? ExitCode.refused : code;
}

/** `replica failback`. */
export async function failback(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectReplicas(context, input);
  await requireConsent(context, input, `Move the outdated ${nameList(vms)} to the trash?`);
  return await changeEach({ context, input, cluster, vms, parallel: 2 }, (vm) => ({
    vm,
    title: `Turning ${vm.name} into a replica`,
    ...requestFor("POST /replicas/{uuid}/failback", { uuid: vm.uuid }),
    done: (_result, warning) =>
      withWarning(`now a replica; a switchover at ${vm.remote} brings it back`, warning),
    begun: "failing back",
  }));
}

/** `replica delete`. */
export async function remove(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const refs = input.words("replica");
  // A record that this cluster rejects is in no list.
  const isByUuid = input.flag("force") && refs.every(isUuid);
  const vms = isByUuid
    ? refs.map((uuid) => ({ uuid, name: uuid }))
    : (await selectReplicas(context, input)).vms;
  const risk = input.flag("force") ? " A VM whose replica was promoted can then run twice." : "";
  await requireConsent(
    context,
    input,
    `Replicas do not go to the trash.${risk} Delete that of ${nameList(vms)}?`,
  );
  const query = { force: input.flag("force") };
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Deleting the replica of ${vm.name}`,
    ...requestFor("DELETE /replicas/{uuid}", { uuid: vm.uuid, query }),
    done: (_result, warning) => withWarning("replica deleted", warning),
    begun: "",
  }));
}

async function selectReplicas(
  context: Context,
  input: Input,
): Promise<{ readonly cluster: Cluster; readonly vms: readonly Replica[] }> {
  const refs = input.words("replica");
  const from = input.string("from");
  if (refs.length > 0 === (from !== undefined)) throw new VirtxError("invalid", "Specify replicas or --from");
  const cluster = await context.cluster();
  const { items } = await cluster.call("GET /replicas");
  if (from === undefined) return { cluster, vms: [...new Set(refs.map((ref) => findReplica(ref, items)))] };
  const vms = items.filter(({ remote, role }) => remote === from && role === "replica");
  if (vms.length > 0) return { cluster, vms };
  throw new VirtxError("not_found", `There is no replica from ${JSON.stringify(from)}`);
}

/** The point that --point names by its ID, or by the eight digits that `replica get` shows. */
function pointOf({ name, points }: Replica, input: Input): Replica["points"][number] | undefined {
  const ref = input.string("point");
  const point = points.find(({ id }) => id === ref || id.slice(0, 8) === ref);
  if (point || ref === undefined) return point;
  throw new VirtxError(
    "not_found",
    `Replica "${name}" has no point ${JSON.stringify(ref)}; see virtx replica get`,
  );
}

function mapsOf(input: Input): Pick<SettingsChange, "pools" | "networks"> {
  return {
    pools: input.flag("pool") ? parseMap(input.strings("pool"), "--pool", poolPath) : undefined,
    networks: input.flag("net") ? parseMap(input.strings("net"), "--net") : undefined,
  };
}

function secondsOf(input: Input, flag: string): number | undefined {
  const ms = durationOf(input.string(flag), `--${flag}`);
  return ms && Math.ceil(ms / 1_000);
}

function withWarning(text: string, warning: string): string {
  return warning === "" ? text : `${text}; ${warning}`;
}

async function requireConsent(context: Context, input: Input, question: string): Promise<void> {
  if (!await confirm(context, sanitize(question), input.flag("yes"))) {
    throw new VirtxError("cancelled", "Nothing was changed");
  }
}
