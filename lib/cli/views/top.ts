// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../model/error.ts";
import { delay } from "../../std/delay.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { isEndOfWatching } from "../core/interrupts.ts";
import { LiveView } from "../output/live_view.ts";
import type { View } from "../output/printer.ts";
import { sanitize } from "../output/sanitize.ts";
import { parseDuration } from "../output/units.ts";
import { measureAll } from "../output/width.ts";

/** A table of figures that is read again and again. */
export interface Top<T> {
  readonly title: string;
  readonly view: View<T>;
  /** The default of --interval. */
  readonly interval: string;
  /** @throws VirtxError if no server answers */
  readonly read: () => Promise<readonly T[]>;
  /** A sentence about what the latest rows lack, if anything. */
  readonly lacks?: () => string | undefined;
}

/** Updates the table in place until Ctrl-C. With --once, or without a terminal, prints it once. */
export async function showTop<T>(context: Context, input: Input, top: Top<T>): Promise<ExitCode> {
  const { out, options, printer, signal, now } = context;
  const intervalMs = Math.max(500, parseDuration(input.string("interval") ?? top.interval, "--interval"));
  if (!out.isAddressable || options.format.kind !== "table" || input.flag("once")) {
    await printer.list(top.view, await top.read());
    const lacks = top.lacks?.();
    if (lacks !== undefined) context.err.line(lacks);
    return ExitCode.ok;
  }
  const measure = await measureAll();
  let latest: { readonly rows: readonly T[]; readonly at: number } | undefined;
  let lost: string | undefined;
  using view = new LiveView(out, measure, () => {
    const time = new Date(latest?.at ?? now()).toISOString().slice(11, 19);
    const table = latest ? printer.lines(top.view, latest.rows, measure) : [];
    const foot = `${top.lacks?.() ?? ""} Ctrl-C stops.`.trimStart();
    return { lines: [`${sanitize(top.title)} at ${time} UTC`, "", ...table], lost, foot };
  });
  try {
    for (;;) {
      try {
        latest = { rows: await top.read(), at: now() };
        lost = undefined;
      } catch (error) {
        if (!(error instanceof VirtxError) || signal.aborted) throw error;
        lost = errorMessage(error);
      }
      view.draw();
      await delay(intervalMs, signal);
    }
  } catch (error) {
    if (!isEndOfWatching(error, signal)) throw error;
    out.line(); // ends the line in which the terminal shows ^C
    return ExitCode.ok;
  }
}
