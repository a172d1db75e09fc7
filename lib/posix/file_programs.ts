// SPDX-License-Identifier: GPL-2.0-or-later
import { Confinement, type ProgramLimits } from "./confinement.ts";
import { PosixError } from "./errno.ts";

/** These stand for the file and for its input, anywhere in the arguments of a {@link FileProgram}. */
export const THE_FILE = "{file}", THE_INPUT = "{input}";

/** A program that works on one file. */
export interface FileProgram {
  /** Its name or path. */
  readonly program: string;
  readonly args: readonly string[];
  readonly limits: ProgramLimits;
  /** The path of a second file, which it reads. */
  readonly input?: string | undefined;
}

/** How a program ended. */
export interface ProgramEnd {
  readonly code: number;
  /** The name of the signal that ended it, if one did. */
  readonly signal: string | null;
  readonly stderr: string;
}

/** Runs programs on files. See {@link Files.run}. */
export class FilePrograms {
  readonly #running = new Map<string, AbortController>();

  async run(path: string, id: string, { program, args, limits, input }: FileProgram): Promise<ProgramEnd> {
    const stop = new AbortController();
    this.#running.set(id, stop);
    try {
      using confinement = new Confinement();
      using file = await confinement.hold(path);
      using read = input === undefined ? undefined : await confinement.hold(input);
      if (!file || (input !== undefined && !read)) {
        throw new PosixError("ENOENT", "its file is missing: is the storage still mounted?", "unavailable");
      }
      stop.signal.throwIfAborted();
      const child = new Deno.Command(program, {
        args: args.map((arg) => arg.replace(THE_FILE, file.path).replace(THE_INPUT, read?.path ?? "")),
        cwd: "/", // the current directory may be on storage that hangs
        clearEnv: true,
        env: { LC_ALL: "C" },
        stdin: "null",
        stdout: "null",
        stderr: "piped",
      }).spawn();
      const ended = child.output();
      stop.signal.addEventListener("abort", () => {
        try {
          child.kill("SIGKILL");
        } catch {
          // It has ended already. Thrown from here, that would end the whole Worker.
        }
      });
      try {
        confinement.limit(child.pid, limits);
      } catch (error) {
        stop.abort();
        await ended;
        throw error;
      }
      const { code, signal, stderr } = await ended;
      const named = (held: string) => held === file.path ? path : input ?? held;
      return {
        code,
        signal,
        stderr: new TextDecoder().decode(stderr).replace(/\/proc\/\d+\/fd\/\d+/g, named),
      };
    } finally {
      this.#running.delete(id);
    }
  }

  /** Kills the running program with this id, if there is one. */
  stop(id: string): void {
    this.#running.get(id)?.abort();
  }
}
