// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import { Confinement } from "./confinement.ts";
import { type FileReply, type FileRequest, LISTENING } from "./files_port.ts";
import { replyTo } from "./files_reply.ts";
import { Libc } from "./libc.ts";
import { LocalFiles } from "./local_files.ts";

/** The Worker's global scope, as far as it is needed. */
export interface WorkerPort {
  onmessage: ((event: MessageEvent<FileRequest>) => void) | null;
  postMessage(message: FileReply | typeof LISTENING, transfer?: ArrayBuffer[]): void;
}

/**
 * Garbage is collected after this many calls, as soon as there has been no request for this long. An idle
 * host makes 100 calls a minute.
 */
const IDLE_MS = 1_000;
const GARBAGE_CALLS = 1_000;
/** Even if these and all writes hang (PLACES in remote_files.ts), 6 of the 32 threads are left for reads. */
const SPARE_THREADS = 8;

/**
 * Serves file operations to the isolate that started this Worker, until that isolate ends it. See
 * RemoteFiles.
 *
 * This thread gives up the right to create sockets, so that the programs that it runs on files have no
 * network. A network namespace for them would need privileges that the service does not have.
 */
export function serveFiles(port: WorkerPort): void {
  using confinement = new Confinement();
  confinement.refuseSockets();
  const files = new LocalFiles(Libc.open(), SPARE_THREADS);
  let idle: ReturnType<typeof setTimeout> | undefined;
  let calls = GARBAGE_CALLS; // so that the garbage of the start is collected, too
  port.onmessage = ({ data }) => {
    inBackground(
      replyTo(files, data).then((answer) => {
        const isBulk = data.call === "readStart" && "value" in answer;
        port.postMessage(answer, isBulk ? [(answer.value as Uint8Array<ArrayBuffer>).buffer] : []);
      }),
    );
    clearTimeout(idle);
    if (++calls < GARBAGE_CALLS) return;
    idle = setTimeout(() => {
      calls = 0;
      collectGarbage();
    }, IDLE_MS);
  };
  port.postMessage(LISTENING);
}

/**
 * Runs V8's garbage collector, and returns the space for new objects, of which a Worker at rest needs little.
 * Only the executable exposes it (--expose-gc).
 */
function collectGarbage(): void {
  const { gc } = globalThis as { readonly gc?: (how: Readonly<Record<string, string>>) => void };
  gc?.({ type: "major", execution: "sync", flavor: "last-resort" });
}
