// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Starts TypeScript's native compiler for its synchronous API. The package cannot do that under Deno: it
 * looks for the executable in node_modules, and reads a child's pipes through Node's internals.
 */
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { arch, platform } from "node:process";
import { pack } from "msgpackr/pack";
import { API } from "typescript/sync";
import type { SyncTransport } from "typescript/sync/transport";
import { ROOT } from "../paths.ts";

/** A message is the MessagePack array [type, method, payload]. These are its types. */
const REQUEST = 1;
const RESPONSE = 4;

/** MessagePack's markers. Those of bin 16 and bin 32 follow that of bin 8. */
const ARRAY_OF_THREE = 0x93;
const UINT_8 = 0xcc;
const BIN_8 = 0xc4;

/** The compiler's process ends when the result is disposed of, or when this process ends. */
export function startCompiler(): API {
  const manifest = createRequire(import.meta.resolve("typescript/sync"))
    .resolve(`@typescript/typescript-${platform}-${arch}/package.json`);
  const command = [
    `${dirname(manifest)}/lib/tsc`,
    "--api",
    "--cwd",
    ROOT,
    "--useCaseSensitiveFileNames=true",
  ];
  const directory = Deno.makeTempDirSync({ prefix: "virtxd-compiler-" });
  try {
    // Named pipes, because Deno reads the output of a child only asynchronously.
    new Deno.Command("sh", {
      args: [
        "-ec",
        'mkfifo requests responses; cd /; "$@" <"$0/requests" >"$0/responses" &',
        directory,
        ...command,
      ],
      cwd: directory,
      // Nearly all that it allocates stays in use, so Go's usual pace of garbage collection is wasted.
      // Requests come one at a time, so more threads would mostly spin.
      env: { GOGC: "300", GOMAXPROCS: "1" },
      stdout: "null",
      stderr: "inherit",
    }).outputSync();
    return new API({ transport: new PipeTransport(directory) });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

class PipeTransport implements SyncTransport {
  lastBytesSent = 0;
  lastBytesReceived = 0;
  readonly #requests: Deno.FsFile;
  readonly #responses: Deno.FsFile;
  readonly #buffer = new Uint8Array(65_536);
  #unread = new Uint8Array();

  constructor(directory: string) {
    this.#requests = Deno.openSync(`${directory}/requests`, { write: true });
    this.#responses = Deno.openSync(`${directory}/responses`);
  }

  requestSync(method: string, payload: string): string {
    return this.requestBinarySync(method, Buffer.from(payload)).toString();
  }

  requestBinarySync(method: string, payload: Uint8Array): Buffer {
    const request = pack([REQUEST, Buffer.from(method), payload]);
    for (let sent = 0; sent < request.length;) sent += this.#requests.writeSync(request.subarray(sent));
    const [array, marker] = this.#read(2);
    if (array !== ARRAY_OF_THREE) throw new Error(`The compiler's answer to ${method} is malformed`);
    const type = marker === UINT_8 ? this.#read(1)[0] : marker;
    this.#readBinary(); // the method again
    const response = this.#readBinary();
    if (type !== RESPONSE) throw new Error(`The compiler failed at ${method}: ${response}`);
    this.lastBytesSent = payload.length;
    this.lastBytesReceived = response.length;
    return response;
  }

  close(): void {
    this.#requests.close();
    this.#responses.close();
  }

  #readBinary(): Buffer {
    const lengthBytes = 2 ** (this.#read(1).readUint8() - BIN_8);
    return this.#read(this.#read(lengthBytes).readUintBE(0, lengthBytes));
  }

  #read(length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    for (let filled = 0; filled < length;) {
      if (this.#unread.length === 0) {
        const count = this.#responses.readSync(this.#buffer);
        if (count === null) throw new Error("The compiler has ended unexpectedly");
        this.#unread = this.#buffer.subarray(0, count);
      }
      const part = this.#unread.subarray(0, length - filled);
      bytes.set(part, filled);
      filled += part.length;
      this.#unread = this.#unread.subarray(part.length);
    }
    return bytes;
  }
}
