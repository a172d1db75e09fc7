// SPDX-License-Identifier: GPL-2.0-or-later
import { counted, nameList } from "../../cli/output/human.ts";
import type { BodyOf, InputOf, Route } from "../../client/routes.ts";
import type { Batch, BatchItem, BatchResult, VmMigrateOptions } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { MigrationType } from "../../model/enums.ts";
import { inBackground } from "../../std/background.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { ApiError, messageOf } from "../live/api.ts";
import { carryOut, type Outcome, until } from "../live/changes.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster, clusterChange } from "../live/store.ts";
import { tell } from "../parts/overlays.tsx";
import { groupedWarnings } from "../../cli/output/grouped_warnings.ts";
import { START_ROUTE, STOP_ROUTE, withSharedBody } from "../../model/batch.ts";
import { mayLackMemory } from "../../placement/placed_start.ts";

/** How long a restart waits for the guest to shut down. */
export const SHUTDOWN_S = 600;

/** The latest change of each VM that this tab waits for. */
const awaited = new Map<string, symbol>();

/** Whether this tab has asked for a change of a VM that has not ended. */
export function isAwaited(uuid: string): boolean {
  return awaited.has(uuid);
}

type VmRoute = Batch["route"];

/** How a change of one VM has ended. Neither field is set if the user has asked for something else. */
interface Ending {
  readonly outcome?: Pick<Outcome, "warning"> | undefined;
  readonly error?: unknown;
}

/** Describes a change of VMs. */
export interface Changes<R extends VmRoute> {
  readonly body?: (vm: VmRow) => BodyOf<R>;
  /** How the sentence about them goes on: "started". */
  readonly done: string;
  readonly parallel?: number;
  /** Called for each VM that was changed. */
  readonly after?: (vm: VmRow) => void;
}

/** Changes VMs, and tells the user what has become of it. One request has them all, so the tab may close. */
export function changeEach<R extends VmRoute>(vms: readonly VmRow[], route: R, o: Changes<R>): void {
  const mark = Symbol();
  for (const { uuid } of vms) awaited.set(uuid, mark);
  clusterChange.set();
  const isLatest = ({ uuid }: VmRow) => awaited.get(uuid) === mark;
  inBackground((async () => {
    const endings = await submit(vms, route, o);
    // openSUSE/virtx does not have this route.
    const onPrototype = vms.filter((vm) =>
      route.endsWith("/restart") && cluster.vms.has(vm.uuid) && Object(endings.get(vm)?.error).status === 404
    );
    for (const [vm, ending] of await fromTab(onPrototype, (vm) => restartOnPrototype(vm, isLatest), o)) {
      endings.set(vm, ending);
    }
    for (const vm of vms.filter(isLatest)) awaited.delete(vm.uuid);
    clusterChange.set();
    report(endings, o);
  })());
}

/** Batches do not have this route. */
export function modernizeEach(vms: readonly VmRow[]): void {
  const endings = fromTab(vms, ({ uuid }) => carryOut("POST /vms/{uuid}/modernize", { uuid }), {});
  inBackground(endings.then((all) => report(all, { done: "modernized" })));
}

async function submit<R extends VmRoute>(
  vms: readonly VmRow[],
  route: R,
  o: Changes<R>,
): Promise<Map<VmRow, Ending>> {
  const itemOf = (vm: VmRow) => ({ uuid: vm.uuid, body: o.body?.(vm) as BatchItem["body"] });
  const one = (vm: VmRow) => carryOut<Route>(route, itemOf(vm) as InputOf<Route>);
  const [first] = vms;
  const isStart = route === START_ROUTE;
  if (first && vms.length === 1) {
    // One VM needs a batch only if it may have to move.
    const host = cluster.hosts.get(first.host);
    const ending = isStart && host && mayLackMemory(host, first.memory ?? 0)
      ? undefined
      : await endingOf(one(first));
    if (ending && !(isStart && Object(ending.error).code === "host_refused")) {
      return new Map([[first, ending]]);
    }
  }
  try {
    const { result } = await carryOut("POST /batches", {
      body: {
        route,
        ...withSharedBody(vms.map((vm) => ({ ...itemOf(vm), ...isStart && { place: "auto" as const } }))),
        parallel: o.parallel,
        ordered: isStart || route === STOP_ROUTE,
        resume: true,
      },
    });
    const { items } = result as BatchResult;
    return new Map(vms.map((vm, at) => {
      const { error, warning } = items[at] ?? {};
      return [vm, error ? { error: new ApiError(error.detail, error.status) } : { outcome: { warning } }];
    }));
  } catch (error) {
    // A token for other hosts could not follow an operation of the host that serves the page.
    if (error instanceof ApiError && error.status === 403) return await fromTab(vms, one, o);
    tell("bad", messageOf(error));
    return new Map();
  }
}

/** Sends the requests from this tab, so the browser warns before it is left. */
async function fromTab(
  vms: readonly VmRow[],
  change: (vm: VmRow) => Promise<Outcome | undefined>,
  { parallel = 4 }: { readonly parallel?: number },
): Promise<Map<VmRow, Ending>> {
  const endings = new Map<VmRow, Ending>();
  const warn = (event: Event) => event.preventDefault();
  addEventListener("beforeunload", warn);
  await forEachConcurrently(parallel, vms, async (vm) => void endings.set(vm, await endingOf(change(vm))));
  removeEventListener("beforeunload", warn);
  return endings;
}

function endingOf(change: Promise<Outcome | undefined>): Promise<Ending> {
  return change.then((outcome) => ({ outcome }), (error) => ({ error }));
}

function report(endings: ReadonlyMap<VmRow, Ending>, { done, after }: Omit<Changes<VmRoute>, "body">): void {
  const failures: string[] = [];
  const changed: VmRow[] = [];
  for (const [vm, { outcome, error }] of endings) {
    const message = messageOf(error);
    if (error) failures.push(message.includes(vm.name) ? message : `${vm.name}: ${message}`);
    if (outcome) changed.push(vm);
  }
  const warnings = changed.map((vm) => ({ name: vm.name, warning: endings.get(vm)?.outcome?.warning }));
  for (const line of groupedWarnings(warnings)) tell("warn", line);
  for (const vm of changed) after?.(vm);
  if (changed.length > 0) {
    tell("good", `${namesOf(changed)} ${changed.length === 1 ? "was" : "were"} ${done}.`);
  }
  const [first] = failures;
  const failed = [...endings].flatMap(([vm, { error }]) => error ? vm : []);
  if (first) {
    tell(
      "bad",
      failures.length === 1
        ? first
        : `${failures.length} VMs have failed: ${nameList(failed)}. The first: ${first}`,
    );
  }
}

/** "web1", or "3 VMs". */
export function namesOf(vms: readonly VmRow[]): string {
  return vms.length === 1 ? vms[0]?.name ?? "" : counted(vms.length, "VM");
}

/** @param isLatest tells whether the user has asked for nothing else of the VM since */
async function restartOnPrototype(vm: VmRow, isLatest: (vm: VmRow) => boolean): Promise<Outcome | undefined> {
  const { uuid, name } = vm;
  tell("info", `The host of ${name} runs openSUSE/virtx, so keep this page open until it has restarted.`);
  await carryOut("DELETE /vms/{uuid}/runstate/boot", { uuid, body: { force: 0 } });
  const deadline = Date.now() + SHUTDOWN_S * 1_000;
  setTimeout(() => clusterChange.set(), (SHUTDOWN_S + 1) * 1_000);
  await until(() => {
    if (Date.now() > deadline) throw new ApiError(`${name} has not shut down, so it is not started again.`);
    const runstate = cluster.vms.get(uuid)?.runstate;
    return !isLatest(vm) || runstate === undefined || OFF.includes(runstate) || undefined;
  });
  return isLatest(vm) ? await carryOut("POST /vms/{uuid}/runstate/boot", { uuid }) : undefined;
}

/** The body of a migration. @param host empty for the best one */
export function migrationBody({ runstate }: VmRow, host: string): VmMigrateOptions {
  return { host, migration_type: OFF.includes(runstate) ? MigrationType.cold : MigrationType.live };
}
