// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { errorMessage, VirtxError } from "../../../model/error.ts";
import type { Vmdef } from "../../../model/vm.ts";
import { isAbsolute } from "../../../posix/local_path.ts";
import { IS_WINDOWS } from "../../../posix/platform.ts";
import { reasonOf } from "../../../posix/reason.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import { carryOut } from "../../changes/change.ts";
import { confirmingLosses } from "../../changes/losses.ts";
import { canAsk, confirm } from "../../changes/prompt.ts";
import { Tracker } from "../../changes/tracker.ts";
import {
  dryRun,
  reportUnchanged,
  showDifferences,
  showOtherChanges,
  updating,
  withFreePaths,
} from "../../changes/update.ts";
import { handOver } from "../../console/hand_over.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { reportFailure } from "../../core/failure.ts";
import type { Input } from "../../core/input.ts";
import { ExistingVm } from "../../definition/existing_vm.ts";
import type { Format } from "../../definition/format.ts";
import { parseDefinition } from "../../definition/parse.ts";
import { printDefinition } from "../../definition/print.ts";
import { formatFlag } from "./vm_export.ts";

/** `vm edit`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const format = formatFlag(input, context);
  let read = await cluster.vm(vm.uuid);
  for (;;) {
    const parse = (text: string) =>
      withFreePaths(
        { cluster, input, vm, read },
        (taken) =>
          parseDefinition(text, format, "what you wrote", {
            taken,
            old: read.def,
            existing: new ExistingVm(read.def, { isEdit: true }, read.former_paths),
          }),
      );
    const after = await edited(context, read.def, format, parse);
    if (after === undefined || !showDifferences(context, read.def, after)) {
      context.err.line("Nothing changes.");
      reportUnchanged(context, vm, input);
      return ExitCode.ok;
    }
    const change = updating(vm, read, after, input);
    if (input.flag("dry-run")) return await dryRun(context, cluster, change);
    // For a guest, the host tells what it gets now and what at its next start.
    const isRefused = !OFF.includes(read.runstate) &&
      await dryRun(context, cluster, change, { goesOn: true }) !== ExitCode.ok;
    if (isRefused || !await confirm(context, `Apply these changes to ${vm.name}?`, input.flag("yes"))) {
      return ExitCode.refused;
    }
    try {
      await confirmingLosses(context, cluster, change, async () => {
        await using tracker = await Tracker.start(context, cluster, [vm.name]);
        const outcome = await carryOut(change, { context, cluster, tracker, noWait: false });
        tracker.report(outcome);
      });
      return ExitCode.ok;
    } catch (error) {
      const now = await showOtherChanges(error, vm, read, { context, cluster });
      if (now === undefined || !canAsk(context)) throw error;
      if (!await confirm(context, "Edit the current definition?", false)) throw error;
      read = now;
    }
  }
}

/**
 * Lets the user edit a definition until it is valid. Returns undefined if the user gives up or changes
 * nothing.
 */
async function edited(
  context: Context,
  def: Vmdef,
  format: Format,
  parse: (text: string) => Promise<Vmdef>,
): Promise<Vmdef | undefined> {
  using files = UserFiles.open();
  const before = await printDefinition(def, format, { comments: true });
  const path = createTemporary(files, context, `virtx-${crypto.randomUUID()}.${format}`, before);
  try {
    for (let text = before;;) {
      await openEditor(context, path);
      const now = await readBack(path);
      if (now === before || now.trim() === "") return undefined;
      try {
        return await parse(now);
      } catch (error) {
        if (!(error instanceof VirtxError) || !canAsk(context) || now === text) throw error;
        reportFailure(error, context.program, context.err);
        if (!await confirm(context, "Edit it again?", false)) return undefined;
        text = now;
      }
    }
  } finally {
    files.remove(path);
  }
}

/**
 * Writes a new file for the user alone, and returns its path. The variables that name directories for that
 * may be those of another user, as after su(1).
 */
function createTemporary(files: UserFiles, { env }: Context, name: string, text: string): string {
  for (const directory of [env("XDG_RUNTIME_DIR"), env(IS_WINDOWS ? "TEMP" : "TMPDIR")]) {
    if (!isAbsolute(directory ?? "")) continue;
    try {
      files.create(`${directory}/${name}`, text);
      return `${directory}/${name}`;
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
    }
  }
  files.create(`/tmp/${name}`, text);
  return `/tmp/${name}`;
}

async function readBack(path: string): Promise<string> {
  try {
    return await Deno.readTextFile(path);
  } catch (error) {
    throw new VirtxError("refused", `Cannot read what you wrote, "${path}": ${reasonOf(error)}`, {
      cause: error,
    });
  }
}

async function openEditor(context: Context, path: string): Promise<void> {
  const editor = context.env("VISUAL") || context.env("EDITOR") || (IS_WINDOWS ? "notepad" : "vi");
  // The editor can have arguments ("code --wait"), but quotes have no meaning, because there is no shell.
  const argv = [...editor.trim().split(/\s+/), path];
  const code = await handOver(context, argv).catch((error) => {
    throw new VirtxError(
      "unavailable",
      `${errorMessage(error)}. $VISUAL or $EDITOR sets the editor`,
      {
        cause: error,
      },
    );
  });
  if (code !== 0) throw new VirtxError("refused", `The editor exited with code ${code}; nothing has changed`);
}
