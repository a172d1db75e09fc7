// SPDX-License-Identifier: GPL-2.0-or-later
import { type Directory, directoryOf } from "../../client/directory.ts";
import { contentOf, type EventContent, follow, type ServerEvent } from "../../client/events.ts";
import { pauseReasons } from "../../client/pause_reasons.ts";
import { vmNames } from "../../client/vms.ts";
import { hostStateText, operationWord, runstateWord } from "../../client/words.ts";
import { VirtxError } from "../../model/error.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import { awayText } from "../core/failure.ts";
import type { Input } from "../core/input.ts";
import { isEndOfWatching } from "../core/interrupts.ts";
import { instant } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";
import { haStateRecord, nextText } from "../views/ha_status.ts";
import { hostListView } from "../views/host_list.ts";
import { operationRecord } from "../views/operation_list.ts";
import { vmListView } from "../views/vm_list.ts";
import { END_OPERATION } from "../../model/guest_end.ts";

/** Ends the command after the last event that was asked for. */
class CountReached extends Error {}

/** `event tail`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const vm = input.string("vm");
  const types = input.strings("type");
  const print = await context.printer.stream();
  const { err, options, now, signal } = context;
  let left = countOf(input);
  let lost: string | undefined;
  try {
    await follow(cluster.server, {
      query: {
        types: types.length > 0 ? types.join(",") : undefined,
        vm: vm === undefined ? undefined : (await directory.vm(vm)).uuid,
      },
      signal,
      onOpen: () => {
        if (lost !== undefined && !options.quiet) err.line("The server is back.");
        lost = undefined;
      },
      onLost: (reason) => {
        if (reason !== lost && !options.quiet) err.line(awayText(reason));
        lost = reason;
      },
      onEvent: async (event) => {
        const content = contentOf(event);
        const why = await pauseReasons(cluster, content.kind === "vm" ? [content.vm] : []);
        print(
          () => ({ type: event.type, ...recordOf(event, content, directory, why) }),
          () => `${instant(now())} ${describe(event, content, directory, why)}`,
        );
        if (--left === 0) throw new CountReached();
      },
    });
  } catch (error) {
    if (!(error instanceof CountReached) && !isEndOfWatching(error, signal)) throw error;
  }
  return ExitCode.ok;
}

function countOf(input: Input): number {
  const text = input.string("count");
  if (text === undefined) return Infinity;
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  throw new VirtxError("invalid", `--count must be a positive number, not ${JSON.stringify(text)}`);
}

/** Why I/O errors have paused guests, by the VM's UUID. */
type Reasons = ReadonlyMap<string, string>;

/** An event for programs: what has changed, as the lists of the other commands have it. */
function recordOf({ data }: ServerEvent, content: EventContent, directory: Directory, why: Reasons): object {
  if (content.kind === "vm") return vmListView({ ...directory, now: 0, why }).record(content.vm);
  if (content.kind === "host") return hostListView(0).record(content.host);
  if (content.kind === "ha") return { of: content.of, ...haStateRecord(content.state) };
  return content.kind === "operation" ? operationRecord(content.operation, directory) : JSON.parse(data);
}

/** "vm web1 is running on virt1", "start of web1 completed". */
function describe(event: ServerEvent, content: EventContent, directory: Directory, why: Reasons): string {
  const vmName = vmNames(directory);
  if (content.kind === "resync") return `resync ${sanitize(content.reason)}`;
  if (content.kind === "removed") {
    const { uuid } = content;
    const name = event.type === "vm" ? vmName(uuid) : directory.hostName(uuid);
    return `${event.type} ${sanitize(name)} is gone`;
  }
  if (content.kind === "vm") {
    const { uuid, name, runstate, host } = content.vm;
    const reason = why.has(uuid) ? `: ${sanitize(why.get(uuid) ?? "")}` : "";
    return `vm ${sanitize(name)} is ${runstateWord(runstate)} on ${
      sanitize(directory.hostName(host))
    }${reason}`;
  }
  if (content.kind === "host") {
    const { host } = content;
    return `host ${sanitize(host.name)} is ${sanitize(hostStateText(host))}`;
  }
  if (content.kind === "ha") {
    const told = content.state;
    const details = [told.why, nextText(told)].filter((text) => text !== "").join("; ");
    return sanitize(`ha: ${content.of} ${told.name} is ${told.state}${details && `: ${details}`}`);
  }
  if (content.kind === "operation") {
    const { op, vm, state, error, warning, id } = content.operation;
    if (op === END_OPERATION && warning) return sanitize(`vm ${vmName(vm)} ended: ${warning}`);
    const why = error === undefined ? "" : `: ${sanitize(error.message)}`;
    return `${sanitize(operationWord(op))} of ${sanitize(vmName(vm))} ${state}${why} (${id})`;
  }
  return sanitize(`${event.type} ${event.data}`);
}
