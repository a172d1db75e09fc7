// SPDX-License-Identifier: GPL-2.0-or-later
import { ClusterWatch } from "../../../client/cluster_watch.ts";
import { directoryOf } from "../../../client/directory.ts";
import type { VmItem } from "../../../client/vms.ts";
import { runstateWord } from "../../../client/words.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { awayText } from "../../core/failure.ts";
import type { Input } from "../../core/input.ts";
import { isEndOfWatching } from "../../core/interrupts.ts";
import { counted, instant } from "../../output/human.ts";
import { LiveView } from "../../output/live_view.ts";
import { sanitize } from "../../output/sanitize.ts";
import { measureAll } from "../../output/width.ts";
import { vmListView } from "../../views/vm_list.ts";

/** The list is redrawn this often, because it shows ages. */
const REDRAW_MS = 1_000;

/** `vm watch`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const wanted = new Set<string>();
  for (const word of input.words("vm")) wanted.add((await directory.vm(word)).uuid);
  const isWanted = (uuid: string) => wanted.size === 0 || wanted.has(uuid);
  const watch = new ClusterWatch(cluster, context.signal);
  const inPlace = context.out.isAddressable && context.options.format.kind === "table";
  try {
    await (inPlace ? watchInPlace(context, watch, isWanted) : watchLines(context, watch, isWanted));
  } catch (error) {
    if (!isEndOfWatching(error, context.signal)) throw error;
    if (inPlace) context.out.line(); // ends the line in which the terminal shows ^C
  }
  return ExitCode.ok;
}

async function watchInPlace(
  context: Context,
  watch: ClusterWatch,
  isWanted: (uuid: string) => boolean,
): Promise<void> {
  const { out, printer, now } = context;
  const measure = await measureAll();
  using view = new LiveView(out, measure, () => {
    const vms = watch.vms().filter(({ uuid }) => isWanted(uuid));
    return {
      lines: printer.lines(vmListView({ hostName: watch.hostName, now: now() }), vms, measure),
      lost: watch.lost,
      foot: `${counted(vms.length, "VM")}. Ctrl-C stops.`,
    };
  });
  const timer = setInterval(() => view.draw(), REDRAW_MS);
  try {
    await watch.follow(() => view.draw());
  } finally {
    clearInterval(timer);
  }
}

/** Prints a line for each VM, and then for each change. */
async function watchLines(
  { printer, err, options, now }: Context,
  watch: ClusterWatch,
  isWanted: (uuid: string) => boolean,
): Promise<void> {
  const print = await printer.stream();
  const told = new Map<string, string>();
  const tell = (vm: VmItem | undefined, uuid: string) => {
    const view = vmListView({ hostName: watch.hostName, now: now() });
    const line = vm === undefined
      ? `${uuid} deleted`
      : `${sanitize(vm.name)} ${runstateWord(vm.runstate)} on ${sanitize(watch.hostName(vm.host))}`;
    const essence = vm === undefined ? "" : `${vm.name} ${vm.runstate} ${vm.host}`;
    if (told.get(uuid) === essence || (vm === undefined && !told.has(uuid))) return;
    if (vm === undefined) told.delete(uuid);
    else told.set(uuid, essence);
    print(
      () => vm === undefined ? { uuid, removed: true } : view.record(vm),
      () => `${instant(now())} ${line}`,
    );
  };
  let lost: string | undefined;
  await watch.follow((uuids) => {
    if (watch.lost !== undefined && watch.lost !== lost && !options.quiet) {
      err.line(awayText(watch.lost));
    }
    lost = watch.lost;
    for (const uuid of uuids) if (isWanted(uuid)) tell(watch.vm(uuid), uuid);
  });
}
