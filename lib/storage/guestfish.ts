// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { VirtxError } from "../model/error.ts";
import { msg, safe } from "../model/message.ts";
import { installCommand } from "../posix/distribution.ts";
import { settlesWithin } from "../std/timeout.ts";
import { applianceForSandbox } from "./guestfs_appliance.ts";

export const GUESTFISH = "/usr/bin/guestfish";
/** Settings for hosts on which libguestfs finds no kernel or appliance by itself. */
const INHERITED = /^(LIBGUESTFS_(PATH|CACHEDIR|BACKEND_SETTINGS|MEMSIZE)|SUPERMIN_\w+)$/;
const OWN_APPLIANCE = /^(LIBGUESTFS_PATH|SUPERMIN_\w+)$/;
const SANDBOX = "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny";
/** The first launch builds the appliance, and may have to emulate it. */
const SILENCE_MS = 900_000;
const ANSWER_MAX_BYTES = 16 << 20, ERRORS_MAX = 2_000;

/**
 * A session of guestfish(1). File names need not be UTF-8, so arguments and answers are byte strings, with
 * one character per byte.
 */
export class Guestfish implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<Uint8Array>;
  readonly #errors: Promise<string>;
  /** Ends each answer. A guest cannot guess it. */
  readonly #marker = `${crypto.randomUUID()}\n`;

  /** @throws VirtxError conflict: it is not installed */
  constructor(access: "ro" | "rw" = "ro") {
    const inherited = Object.entries(Deno.env.toObject()).filter(([name]) => INHERITED.test(name));
    const own = { LC_ALL: "C", PATH: "/usr/sbin:/usr/bin", LIBGUESTFS_BACKEND: "direct" };
    try {
      this.#child = new Deno.Command(GUESTFISH, {
        args: [`--${access}`, "--no-progress-bars"],
        cwd: "/",
        clearEnv: true,
        env: { ...Object.fromEntries(inherited), ...own },
        stdin: "piped",
        stdout: "piped",
        stderr: "piped",
      }).spawn();
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotCapable)) throw error;
      throw new VirtxError(
        "conflict",
        msg`there is no ${safe(GUESTFISH)}; ${safe(installCommand(["guestfish"]))}`,
      );
    }
    this.#input = this.#child.stdin.getWriter();
    this.#output = this.#child.stdout.getReader();
    this.#errors = lastError(this.#child.stderr);
  }

  get ended(): Promise<unknown> {
    return this.#child.status;
  }

  /**
   * Runs a command, and returns its output. A failure ends the session, unless the command begins with "-".
   */
  async ask(command: string, ...args: readonly string[]): Promise<string> {
    await this.#send(command, args, `echo ${this.#marker}`);
    let answer = "", tail = "";
    while (tail !== this.#marker) {
      const piece = await this.read();
      if (piece === undefined) throw new VirtxError("conflict", msg`guestfish ended early`);
      const text = Buffer.from(piece).toString("latin1");
      [answer, tail] = [answer + text, (tail + text).slice(-this.#marker.length)];
      if (answer.length > ANSWER_MAX_BYTES) throw new VirtxError("conflict", msg`the listing is too large`);
    }
    return answer.slice(0, -tail.length).replace(/\n$/, "");
  }

  /** Boots the appliance with the drives that were added. */
  async launch(): Promise<void> {
    const isChosen = Object.keys(Deno.env.toObject()).some((name) => OWN_APPLIANCE.test(name));
    const appliance = isChosen ? undefined : await applianceForSandbox();
    if (appliance !== undefined) await this.ask("set-path", appliance);
    await this.ask("config", "-sandbox", SANDBOX);
    await this.ask("run");
  }

  /** Runs the last command of the session. {@link read} returns its output. */
  finish(command: string, ...args: readonly string[]): Promise<void> {
    return this.#send(command, args, "quit\n");
  }

  /** Undefined once it has ended successfully. */
  async read(): Promise<Uint8Array | undefined> {
    const reading = this.#output.read();
    if (!await settlesWithin(SILENCE_MS, reading)) {
      throw new VirtxError("timeout", msg`libguestfs does not answer`);
    }
    const { value } = await reading;
    if (value || (await this.#child.status).success) return value;
    throw new VirtxError("conflict", await this.#errors || msg`guestfish was killed`);
  }

  /** At the end of its input, it stops its appliance and removes its temporary files. */
  async [Symbol.asyncDispose](): Promise<void> {
    const closing = Promise.allSettled([this.#input.close(), this.#output.cancel(), this.ended]);
    if (await settlesWithin(10_000, closing)) return;
    try {
      this.#child.kill("SIGKILL"); // its recovery process then kills the appliance
    } catch {
      // It has just ended.
    }
  }

  async #send(command: string, args: readonly string[], next: string): Promise<void> {
    const line = [command, ...args.map(quoted)].join(" ");
    // guestfish would read the rest of a longer line as another command.
    if (line.length > 8_000) throw new VirtxError("invalid", msg`a path is too long for guestfish`);
    await this.#input.write(Buffer.from(`${line}\n${next}`)).catch(() => {}); // the next read tells why
  }
}

export function toBytes(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/** Escapes all that guestfish could take for a pipe, a shell command or another line. */
function quoted(bytes: string): string {
  const text = bytes.replace(/[^\w/.:' -]/g, (one) => `\\x${Buffer.from(one, "latin1").toString("hex")}`);
  return `"${text}"`;
}

async function lastError(stderr: ReadableStream<Uint8Array>): Promise<string> {
  let text = "";
  for await (const piece of stderr) text = (text + Buffer.from(piece)).slice(-ERRORS_MAX);
  return text.split("libguestfs: error: ").at(-1)?.trim().replaceAll(/\s*\n\s*/g, " ") ?? "";
}
