// SPDX-License-Identifier: GPL-2.0-or-later
import { AnswerError } from "../../http/answer_error.ts";
import { type ErrorCode, errorMessage, VirtxError } from "../../model/error.ts";
import { sanitize } from "../output/sanitize.ts";
import type { Terminal } from "../output/terminal.ts";
import type { Flag } from "./command.ts";
import { ExitCode, exitCodeOf } from "./exit_code.ts";
import { fieldLabel, labelledMessage } from "./field_labels.ts";
import { Interrupted } from "./interrupts.ts";

/** Prints why a command failed and what the user can do about it. Returns the exit code of the process. */
export function reportFailure(
  error: unknown,
  program: string,
  err: Terminal,
  flags?: readonly Flag[],
): ExitCode {
  if (error instanceof Interrupted) {
    if (err.isTerminal && !error.isExplained) err.line(); // ends the line in which the terminal shows ^C
    return ExitCode.interrupted;
  }
  err.write(failureText(error, program, err, flags));
  return error instanceof VirtxError ? exitCodeOf(error) : ExitCode.internal;
}

function failureText(error: unknown, program: string, err: Terminal, flags?: readonly Flag[]): string {
  const { colours } = err;
  const mark = colours.paint(`${program}:`, "red");
  if (!(error instanceof VirtxError)) {
    const details = error instanceof Error ? error.stack ?? error.message : String(error);
    return `${mark} internal error: ${sanitize(errorMessage(error))}\n${details}\n`;
  }
  const lines = [`${mark} ${sanitizeEachLine(messageOf(error, flags))}${requestOf(error)}`];
  for (const { field, message } of error.issues) {
    const label = hasApiFields(error) ? `${fieldLabel(field, flags)}:` : field;
    if (!error.message.includes(message)) lines.push(`  ${sanitize(label)} ${sanitize(message)}`);
  }
  const reason = error.libvirt?.message;
  if (reason !== undefined && !error.message.includes(reason)) lines.push(`  libvirt: ${sanitize(reason)}`);
  for (const command of error instanceof AnswerError ? error.commands : []) {
    if (!error.message.includes(command)) lines.push(colours.paint(`In full: ${sanitize(command)}`, "dim"));
  }
  const hint = hintFor(error, program);
  if (hint !== undefined) lines.push(colours.paint(hint, "dim"));
  return lines.map((line) => `${line}\n`).join("");
}

/** The client's own checks already name fields as the user wrote them. */
function hasApiFields(error: VirtxError): boolean {
  return error instanceof AnswerError || error.issues.some(({ field }) => field.startsWith("vmdef."));
}

function messageOf(error: unknown, flags?: readonly Flag[]): string {
  return error instanceof VirtxError && hasApiFields(error)
    ? labelledMessage(error, flags)
    : errorMessage(error);
}

/** A failure in one line, for a list of several results. */
export function shortFailure(error: unknown): string {
  return sanitize(oneLine(messageOf(error))) + requestOf(error);
}

/** What commands that follow events print while the server is away. */
export function awayText(reason: string): string {
  return `The server is unreachable: ${sanitize(oneLine(reason))}`;
}

/** The first line of a message, or all lines if the first one announces the others. */
function oneLine(message: string): string {
  const [first = "", ...rest] = message.split("\n").map((line) => line.trim());
  return first.endsWith(":") ? `${first} ${rest.join("; ")}` : first;
}

/** Keeps line breaks, which our own messages have. */
function sanitizeEachLine(message: string): string {
  return message.split("\n").map(sanitize).join("\n");
}

function requestOf(error: unknown): string {
  if (!(error instanceof AnswerError) || error.requestId === undefined) return "";
  return ` (request ${sanitize(error.requestId)})`;
}

/** The command that lists what the user named wrongly. */
const LISTING: Readonly<Partial<Record<ErrorCode, string>>> = {
  no_such_vm: "vm list",
  no_such_host: "host list",
  no_such_operation: "operation list",
  no_such_lease: "lease list",
  no_such_trash_entry: "trash list",
  no_such_token: "token list",
};

/** What the user can do next. */
function hintFor({ kind, code, retryAfterS, libvirt }: VirtxError, program: string): string | undefined {
  if (code === "server_denied") {
    return "Only root and the socket's group may open it: use sudo, or ask root to add you to the group " +
      "(usermod --append --groups virtx NAME), and log in again.";
  }
  if (code === "no_server") {
    return "Is virtxd running here? To use another server, use --server, VIRTX_API_SERVER or a profile; see " +
      `${program} help config.`;
  }
  if (retryAfterS !== undefined) return `Try again in ${retryAfterS} s.`;
  const listing = LISTING[code];
  if (listing !== undefined) return `To see all: ${program} ${listing}`;
  for (const [pattern, hint] of LIBVIRT_HINTS) {
    const [found, name = ""] = pattern.exec(libvirt?.message ?? "") ?? [];
    if (found !== undefined) return hint(sanitize(name), program);
  }
  if (kind === "internal") return "The server's log has the details of this request.";
  return undefined;
}

/**
 * What to do about messages of libvirt and QEMU when a guest does not start. They have no codes for these
 * cases. If their wording changes, only the hint is lost.
 */
const LIBVIRT_HINTS: readonly (readonly [said: RegExp, hint: (name: string, program: string) => string])[] = [
  [
    /aio=io_uring was specified, but is not available|[Ff]ailed to init linux io_uring/,
    (_, program) =>
      `QEMU may not use io_uring on that host, for example under SELinux: see ${program} vm update --disk PATH,aio=threads.`,
  ],
  [
    /Cannot delete directory '\/run\/libvirt\/qemu\/[^']+': Device or resource busy/,
    () =>
      "SELinux may deny libvirt its mount namespaces, as Debian's policy does. If so, set namespaces = [] in " +
      "/etc/libvirt/qemu.conf on that host, and restart libvirtd.",
  ],
  [
    /libvirt_iohelper: Permission denied/,
    () =>
      "SELinux may not let libvirt save a guest's memory, as with Debian's policy. A snapshot without " +
      "--memory does not need that.",
  ],
  [
    /interface MTU on 'vtx\.([^']+)'/,
    (network, program) =>
      `The managed network ${network} is not set up on that host: see ${program} network get ${network}.`,
  ],
  [
    /interface MTU on '([^']+)'/,
    (bridge, program) =>
      `There is no bridge ${bridge} on that host: create it there, or choose another one with ${program} vm update.`,
  ],
  [
    /[Nn]etwork (?:not found: no network with matching name )?'([^']+)'(?: is not active)?/,
    (network) =>
      `On that host virsh net-list --all shows its networks, and virsh net-start ${network} starts one.`,
  ],
  [
    /[Cc]annot allocate memory/,
    (_, program) =>
      `${program} host list shows the free memory of the hosts, and ${program} vm migrate moves the VM.`,
  ],
  [
    /Failed to get "?(?:shared )?"?(?:write|consistent read)?"? ?lock/,
    () => "Another process has its disk open: another VM, or qemu-img.",
  ],
];

/** The command that prints the client's help. `virtxd --help` is about the daemon. */
function clientHelp(program: string): string {
  return program === "virtxd" ? "virtxd help" : `${program} --help`;
}

/**
 * Prints what is wrong with a command line.
 * @param about the words whose help has the correct usage
 */
export function reportMistake(
  { messages, about }: { readonly messages: readonly string[]; readonly about: readonly string[] },
  program: string,
  err: Terminal,
): ExitCode {
  const mark = err.colours.paint(`${program}:`, "red");
  for (const message of messages) err.line(`${mark} ${message}`);
  const help = about.length === 0 ? clientHelp(program) : `${[program, ...about].join(" ")} --help`;
  err.line(err.colours.paint(`See ${help}`, "dim"));
  return ExitCode.usage;
}
