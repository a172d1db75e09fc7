// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../model/error.ts";
import { counted } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";
import type { Task } from "./task.ts";

/** What has become of several changes, apart from those under way. */
export interface BatchStatus {
  /** "3 done, 1 failed", or empty if none has ended. */
  ended(): string;
  /** How many have not begun. */
  pending(): number;
}

/** Asks what to do about these tasks after Ctrl-C. */
export function questionText(tasks: readonly Task[], batch: BatchStatus | undefined): string {
  const [first] = tasks;
  const pending = batch?.pending() ?? 0;
  const [it, runs] = tasks.length === 1 ? ["it", "it running"] : ["them", "them running"];
  const cancel = tasks.every(({ stage }) => stage.kind === "done") ? "" : `[c]ancel ${it}, `;
  if (pending === 0) {
    const followUp = first?.stage.kind === "done" ? first.stage.followUp : undefined;
    const what = tasks.length > 1
      ? `${tasks.length} operations are in progress.`
      : followUp !== undefined
      ? `${sanitize(followUp.still)}.`
      : `${first?.title} is in progress.`;
    return `${what} ${cancel}[l]eave ${runs}, or [w]ait on?`;
  }
  const parts = [batch?.ended() ?? "", `${tasks.length} in progress`, `${pending} not begun`];
  return `Stopped: ${parts.filter((part) => part !== "").join(", ")}. Nothing more will be ` +
    `started.\n${cancel}[l]eave ${runs}, [w]ait for ${it}, or [g]o on with all?`;
}

/** Tells a user who leaves which tasks continue, and how to follow them. */
export function farewellText(tasks: readonly Task[], program: string): string {
  const lines: string[] = [];
  const running = tasks.flatMap(({ stage, title }) =>
    stage.kind === "operation" ? [{ id: stage.id, title }] : []
  );
  const [first] = running;
  if (first !== undefined && running.length === 1) {
    lines.push(
      `${first.title} continues in the background. To wait for it, or to cancel it:`,
      `  ${program} operation wait ${first.id}`,
      `  ${program} operation cancel ${first.id}`,
    );
  } else if (running.length > 1) {
    lines.push(
      `${counted(running.length, "operation")} continue in the background.`,
      `To wait for one, or to cancel it: ${program} operation wait <id>, operation cancel <id>`,
      ...running.map(({ id, title }) => `  ${id}  ${title}`),
    );
  }
  for (const { stage, title } of tasks) {
    if (stage.kind === "requested") {
      lines.push(`${title}: the server has not answered yet, so it may or may not be carried out.`);
    } else if (stage.kind === "done" && stage.followUp !== undefined) {
      lines.push(`${sanitize(stage.followUp.still)}; ${program} ${sanitize(stage.followUp.ends)} ends it.`);
    }
  }
  return lines.map((line) => `${line}\n`).join("");
}

/** The error when --timeout has passed. It says how far the task has come. */
export function timeoutError(cause: VirtxError, { stage, title }: Task, program: string): VirtxError {
  const { message } = cause;
  switch (stage.kind) {
    case "waiting":
      return new VirtxError("timeout", `${message}: ${title}`, { cause });
    case "requested":
      return new VirtxError(
        "timeout",
        `${message}: ${title}: the server has not answered, so it may or may not be carried out`,
        { cause },
      );
    case "operation":
      return new VirtxError(
        "timeout",
        `${message}; it continues as operation ${stage.id}\n${title} is in progress.`,
        { cause },
      );
    case "done":
      return new VirtxError(
        "timeout",
        stage.followUp === undefined
          ? `${message}: ${title}`
          : `${message}: ${stage.followUp.still}; ${program} ${stage.followUp.ends} ends it`,
        { cause },
      );
  }
}

/** The error if no server can tell any more what has become of an operation. */
export function lostError(id: string, { title }: Task, cause: unknown, program: string): VirtxError {
  return new VirtxError(
    "unavailable",
    `The result of operation ${id} (${title}) is unknown: ${errorMessage(cause)}\n` +
      `It may have been carried out. To find out when the host is back: ${program} operation get ${id}`,
    { cause },
  );
}
