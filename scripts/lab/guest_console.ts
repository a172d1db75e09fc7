// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "./host.ts";
import { HostProcess } from "./host_process.ts";
import { until } from "./until.ts";

/** How long a guest may be silent before it is asked whether it is up. */
const SILENCE_MS = 10_000;

/**
 * A guest's serial console. It collects the output and sends lines. The guest of the lab understands the
 * commands in scripts/guest/rootfs/init.
 */
export class GuestConsole implements AsyncDisposable {
  readonly #host: LabHost;
  readonly #device: string;
  readonly #reader: HostProcess;
  /** The end of the last match of {@link expect}. */
  #seen = 0;

  private constructor(host: LabHost, device: string, reader: HostProcess) {
    this.#host = host;
    this.#device = device;
    this.#reader = reader;
  }

  /** Opens the console of a running domain (by name or UUID). QEMU drops what the guest printed before. */
  static async open(host: LabHost, domain: string): Promise<GuestConsole> {
    const device = (await host.exec(["virsh", "ttyconsole", domain])).trim();
    // A process on the host reads it, so that it cannot become the controlling terminal of this process.
    await using opening = new AsyncDisposableStack();
    const script = 'exec <"$0" && echo open && exec cat';
    const reader = await HostProcess.spawn(host, ["sh", "-c", script, device]);
    const terminal = opening.use(new GuestConsole(host, device, reader));
    await terminal.expect(/^open\n/); // else the answer to the first line could be lost
    opening.move();
    return terminal;
  }

  /** All output so far. */
  get text(): string {
    return this.#reader.output;
  }

  /** Sends a line. */
  async send(line: string): Promise<void> {
    await this.#host.exec(["tee", this.#device], { stdin: `${line}\n` });
  }

  /** Waits for the next match after the previous one. */
  async expect(pattern: RegExp, timeoutMs = 60_000): Promise<RegExpExecArray> {
    try {
      return await until(`${pattern} on the guest's console`, () => this.#match(pattern), timeoutMs);
    } catch (error) {
      throw new Error(`${error instanceof Error ? error.message : error}; it said:\n${this.text}`);
    }
  }

  /**
   * Waits until the guest is up, and returns its name. The guest may have reported that before its console
   * was open, so it is asked if it is silent.
   */
  async up(timeoutMs = 180_000): Promise<string> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      try {
        return (await this.expect(/^guest (?:up|status): (\S+)/m, SILENCE_MS))[1] ?? "";
      } catch (error) {
        if (performance.now() > deadline) throw error;
        await this.send("status");
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#reader[Symbol.asyncDispose]();
  }

  #match(pattern: RegExp): RegExpExecArray | undefined {
    const found = pattern.exec(this.text.slice(this.#seen));
    if (!found) return undefined;
    this.#seen += found.index + found[0].length;
    return found;
  }
}
