// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { must, run } from "../../../scripts/command.ts";

export const VCSIM_USER = "mover";
export const VCSIM_PASSWORD = "s3cret <&> word";

export interface SimulatedVm {
  readonly id: string;
  readonly power: string;
  readonly mac: string;
  /** Whether its NIC connects at power-on. */
  readonly connected: boolean;
}

export async function hasGo(): Promise<boolean> {
  return (await run(["sh", "-c", "command -v go"])).code === 0;
}

/** Without optimisation, the first build still takes two CPU minutes. */
export async function buildVcsim(program: string): Promise<void> {
  await must([
    "go",
    "build",
    "-buildvcs=false",
    "-gcflags=github.com/...=-N -l -dwarf=false",
    "-ldflags=-s -w",
    "-o",
    program,
  ], {
    cwd: fileURLToPath(new URL("../../fixtures/vcsim", import.meta.url)),
    env: { CGO_ENABLED: "0", GOGC: "400" },
    timeoutMs: 1_800_000,
  });
}

/** The running program of tests/fixtures/vcsim. Its VMs are DC0_H0_VM0 and so on. */
export class Vcsim implements AsyncDisposable {
  url = "";
  fingerprint = "";
  /** Their directories by name. */
  datastores: Readonly<Record<string, string>> = {};
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<string>;

  private constructor(private readonly process: Deno.ChildProcess) {
    this.#input = process.stdin.getWriter();
    this.#output = process.stdout.pipeThrough(new TextDecoderStream()).getReader();
  }

  static async start([program = "", ...args]: readonly string[]): Promise<Vcsim> {
    const simulator = new Vcsim(new Deno.Command(program, { args, stdin: "piped", stdout: "piped" }).spawn());
    return Object.assign(simulator, await simulator.#answer<object>());
  }

  async tell<Answer = SimulatedVm>(command: string): Promise<Answer> {
    await this.#input.write(new TextEncoder().encode(`${command}\n`));
    return await this.#answer();
  }

  /** Those since the last call. */
  requests(): Promise<readonly string[]> {
    return this.tell("requests");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close();
    await this.process.status;
    await this.#output.cancel();
  }

  async #answer<Answer>(): Promise<Answer> {
    let line = "";
    while (!line.endsWith("\n")) {
      line += (await this.#output.read()).value ?? assert.fail("the simulator has ended");
    }
    return JSON.parse(line);
  }
}
