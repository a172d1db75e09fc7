// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { reasonOf } from "../../posix/reason.ts";
import { Colours } from "./colours.ts";

/** A stream that can be a terminal: Deno.stdout, Deno.stderr, or their replacement in a test. */
export interface Stream {
  writeSync(bytes: Uint8Array): number;
  isTerminal(): boolean;
}

export interface TerminalOptions {
  readonly stream: Stream;
  /** Whether the user allows colours. */
  readonly colour: boolean;
  /** Returns the columns and rows of the terminal, or 0 if they are unknown. */
  readonly size: () => { readonly columns: number; readonly rows: number };
  /** The variable TERM. The cursor can be moved unless it is given as undefined, empty or "dumb". */
  readonly term?: string | undefined;
  /** Whether the stream was already closed when the program started. The runtime hides that. */
  readonly isClosed?: boolean;
}

/** The error if output cannot be written. */
export function outputError(cause: unknown, why = reasonOf(cause)): VirtxError {
  return new VirtxError("output_failed", `Cannot write the output: ${why}`, { cause });
}

/** Ends a command that runs until it is stopped, when nobody reads its output any more. */
export class OutputClosed extends Error {
  override readonly name = "OutputClosed";
}

/** The delay before writing again to a full stream. Another program can have made the stream non-blocking. */
const FULL_MS = 5;

/** The destination of output: a terminal with a size and colours, or a pipe or file without them. */
export class Terminal {
  readonly #o: TerminalOptions;
  readonly isTerminal: boolean;
  /** Whether it is a terminal with a cursor that can be moved. */
  readonly isAddressable: boolean;
  readonly colours: Colours;
  #gone = false;
  #failure: VirtxError | undefined;

  constructor(options: TerminalOptions) {
    this.#o = options;
    const { term = "" } = { term: "unknown", ...options };
    this.isTerminal = options.stream.isTerminal();
    this.isAddressable = this.isTerminal && term !== "" && term !== "dumb";
    this.colours = new Colours(options.colour && this.isAddressable);
  }

  /** The current columns of the terminal, or undefined if lines can have any length. */
  get columns(): number | undefined {
    return this.isTerminal ? this.#o.size().columns || undefined : undefined;
  }

  /** The current rows of the terminal, or undefined as above. */
  get rows(): number | undefined {
    return this.isTerminal ? this.#o.size().rows || undefined : undefined;
  }

  /** Whether the reader has gone (`virtx vm list | head -1`), or writing has failed. */
  get isClosed(): boolean {
    return this.#gone || this.#failure !== undefined;
  }

  /** @throws OutputClosed */
  throwIfClosed(): void {
    if (this.isClosed) throw new OutputClosed("nobody reads the output any more");
  }

  /** Why output was lost, or undefined if none was. It is not lost if the reader has gone. */
  get failure(): VirtxError | undefined {
    return this.#failure;
  }

  /** Writes a line. See {@link write} about failures. */
  line(text = ""): void {
    this.write(`${text}\n`);
  }

  /**
   * Writes a text in UTF-8. Never throws, so that changes under way are not disturbed: after a failure, which
   * {@link failure} has, nothing more is written. It is no failure if the reader has gone.
   */
  write(text: string): void {
    let bytes = new TextEncoder().encode(text);
    if (this.#o.isClosed && bytes.length > 0) this.#failure ??= outputError(undefined, "it is closed");
    while (bytes.length > 0 && !this.isClosed) {
      try {
        bytes = bytes.subarray(this.#o.stream.writeSync(bytes));
      } catch (error) {
        if (error instanceof Deno.errors.WouldBlock) {
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_MS);
        } else if (error instanceof Deno.errors.BrokenPipe) this.#gone = true;
        else this.#failure = outputError(error);
      }
    }
  }
}

/** The terminal behind a standard stream of this process. */
export function terminalOf(stream: Stream, colour: boolean): Terminal {
  const env = (name: string) => Deno.env.get(name);
  const isClosed = stream === Deno.stdout && env("VIRTX_STDOUT") === "closed"; // see launcher.sh
  return new Terminal({ stream, colour, size: consoleSize, term: env("TERM"), isClosed });
}

function consoleSize(): { columns: number; rows: number } {
  try {
    return Deno.consoleSize();
  } catch {
    return { columns: 0, rows: 0 }; // no standard stream is a terminal; 0 means unknown, as in the kernel
  }
}
