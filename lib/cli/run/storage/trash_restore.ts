// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import type { Named } from "../../../client/resolve.ts";
import { requestFor } from "../../../client/routes.ts";
import type { RestoredVm, TrashedVm, TrashRestoreOptions, TrashUndo } from "../../../model/api.gen.ts";
import { HostState } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { canUndo, swapWords, undoCommand } from "../../../model/storage/trash.ts";
import { doEach } from "../../changes/bulk.ts";
import type { Outcome } from "../../changes/outcome.ts";
import { confirm } from "../../changes/prompt.ts";
import { selectTrash } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { counted, instant } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { warningIn } from "../../../http/warning_text.ts";
import { repeatWhileBusy } from "../../changes/busy_vm.ts";

type Entry = TrashedVm & Named;
type Result = Pick<Outcome, "said" | "details">;

/** `trash restore`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const wanted = input.string("host");
  const given = wanted === undefined ? undefined : (await cluster.findHost(wanted)).uuid;
  // By default a VM is restored on the host that deleted it, because that has its passwords.
  const active = (await cluster.hosts()).filter(({ cstate }) => cstate === HostState.active);
  const { items } = await cluster.call("GET /trash");
  const vms = await selectTrash(cluster, input.words("entry"), items, { isRestore: true });
  const name = input.string("name");
  const macs = input.strings("remove-net");
  const remove_nets = macs.length > 0 ? macs : undefined;
  if ((name ?? remove_nets) !== undefined && (vms.length > 1 || !vms[0]?.definition)) {
    throw new VirtxError(
      "invalid",
      `${remove_nets ? "--remove-net" : "--name"} needs one entry, which is a deleted VM`,
    );
  }
  const undone = vms.filter((entry) => !entry.definition && !input.flag("files-only") && canUndo(entry));
  const isDryRun = input.flag("dry-run");
  for (const entry of isDryRun || input.flag("yes") ? [] : undone) {
    if (!await confirmUndo(context, cluster, entry)) return ExitCode.refused;
  }
  return await doEach({ context, input, cluster, vms }, async (vm, { tracker }) => {
    const host = given ?? active.find(({ uuid }) => uuid === vm.host)?.uuid ?? "";
    const result = await tracker.request(
      `Restoring ${vm.name}`,
      (signal) =>
        undone.includes(vm)
          ? repeatWhileBusy(context, () => undo(cluster, vm, isDryRun, signal))
          : restore(cluster, vm, { host, name, remove_nets }, isDryRun, signal),
    );
    return { vm, ...result, operation: undefined, state: "completed" };
  });
}

async function confirmUndo(context: Context, cluster: Cluster, entry: Entry): Promise<boolean> {
  const plan = await cluster.call("POST /trash/{uuid}/undo?dry_run=true", { uuid: entry.id });
  for (const line of [...swapWords(plan), ...plan.warnings]) context.err.line(sanitize(`  ${line}`));
  const question = `Roll ${entry.name} back to how it was before ${instant(entry.deleted)}? ` +
    (plan.disks.length > 0 ? "Its current disks go to the trash." : "Its disks stay as they are.");
  return await confirm(context, sanitize(question), false);
}

async function undo(cluster: Cluster, entry: Entry, isDryRun: boolean, signal: AbortSignal): Promise<Result> {
  const route = isDryRun ? "POST /trash/{uuid}/undo?dry_run=true" : "POST /trash/{uuid}/undo";
  const done = await cluster.call(route, { uuid: entry.id, signal });
  const { disks, state, warnings } = done;
  const files = disks.flatMap(({ earlier }) => earlier || []);
  return {
    said: [undoWords(done, isDryRun), ...warnings].join("; "),
    details: { vmuuid: entry.vm, files, disks, firmware: state, undo: done.entry || null },
  };
}

function undoWords(done: TrashUndo, isDryRun: boolean): string {
  const swaps = swapWords(done).join("; ");
  if (isDryRun) return `would be undone: ${swaps}`;
  return `undone: ${swaps}${done.entry && `; to redo it: ${undoCommand(done.entry).text}`}`;
}

async function restore(
  cluster: Cluster,
  entry: Entry,
  body: TrashRestoreOptions,
  isDryRun: boolean,
  signal: AbortSignal,
): Promise<Result> {
  const request = { uuid: entry.id, body };
  if (isDryRun) {
    const { headers } = await cluster.dryRun(requestFor("POST /trash/{uuid}/restore", request));
    const warning = warningIn(headers);
    return {
      said: `would be restored, with ${counted(entry.files.length, "file")}${warning && `; ${warning}`}`,
      details: { vmuuid: entry.vm },
    };
  }
  const restored = await cluster.call("POST /trash/{uuid}/restore", { ...request, signal });
  return {
    said: wordsFor(restored, body.name),
    details: { vmuuid: restored.vm || entry.vm, files: restored.files },
  };
}

function wordsFor({ vm, files, warnings }: RestoredVm, name: string | undefined): string {
  const what = vm === "" ? "" : `defined again${name === undefined ? "" : ` as ${name}`}, with `;
  return [`restored: ${what}${counted(files.length, "file")}`, ...warnings].join("; ");
}
