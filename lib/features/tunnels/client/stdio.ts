// SPDX-License-Identifier: GPL-2.0-or-later
import { openLibc } from "../../../posix/open_libc.ts";
import { hasLibc } from "../../../posix/platform.ts";
import { CHUNK_BYTES } from "../model/protocol.ts";
import type { LocalEnd } from "./splice.ts";

/** From <fcntl.h>. */
const F_SETPIPE_SZ = 1031;
const STDIN = 0;
const STDOUT = 1;
/** A pipe only grows after this much data, because all pipes of a user share a budget (pipe(7)). */
const BULK_BYTES = 4 * 1024 * 1024;

/** Standard input and output. Their pipes grow in a bulk transfer, because few large messages cost less. */
export function stdio(): LocalEnd {
  const countRead = pipeGrower(STDIN);
  const countWritten = pipeGrower(STDOUT);
  return {
    async read(into) {
      const count = await Deno.stdin.read(into);
      countRead(count ?? 0);
      return count;
    },
    write(bytes) {
      countWritten(bytes.length);
      return Deno.stdout.write(bytes);
    },
  };
}

function pipeGrower(descriptor: number): (bytes: number) => void {
  let total = 0;
  return (bytes) => {
    if (total >= BULK_BYTES) return;
    total += bytes;
    if (total < BULK_BYTES || !hasLibc()) return;
    using libc = openLibc({ fcntl: { parameters: ["i32", "i32", "i32"], result: "i32" } } as const);
    libc.symbols.fcntl(descriptor, F_SETPIPE_SZ, CHUNK_BYTES); // it fails harmlessly on files and sockets
  };
}
