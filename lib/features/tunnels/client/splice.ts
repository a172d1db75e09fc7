// SPDX-License-Identifier: GPL-2.0-or-later
import type { ConsoleStream } from "../../../http/console_stream.ts";
import { VirtxError } from "../../../model/error.ts";
import { release, writeAll } from "../../../std/bytes.ts";
import { CHUNK_BYTES } from "../model/protocol.ts";

/** A socket, or standard input and output. */
export type LocalEnd = Pick<Deno.Conn, "read" | "write"> & Partial<Pick<Deno.Conn, "closeWrite">>;

/**
 * Passes bytes both ways until both directions have ended. A local end that cannot be half closed ends with
 * the guest's output.
 * @throws VirtxError unreachable: the tunnel broke
 */
export async function splice(local: LocalEnd, tunnel: ConsoleStream): Promise<void> {
  const outputEnded = Promise.withResolvers<void>();
  const receive = async (): Promise<void> => {
    // Acknowledgements of our input still arrive after the guest's output has ended.
    for (let bytes = await tunnel.read(); bytes !== undefined; bytes = await tunnel.read()) {
      if (bytes.length > 0) {
        await writeAll(local, bytes);
        release(bytes);
      } else if (local.closeWrite) outputEnded.resolve(await local.closeWrite());
      else return;
    }
    throw new VirtxError("unreachable", `The tunnel was closed: ${(await tunnel.ended).reason}`);
  };
  const send = async (): Promise<void> => {
    await copy(local, (bytes) => tunnel.write(bytes));
    await tunnel.write(new Uint8Array());
    await outputEnded.promise;
  };
  try {
    await Promise.race([receive(), send()]);
  } catch (error) {
    if (error instanceof VirtxError) throw error; // otherwise the local program has hung up
  } finally {
    tunnel.close();
    await tunnel.ended;
  }
}

/** Reads to the end. Each piece is only valid until `write` resolves. */
export async function copy(
  from: Pick<LocalEnd, "read">,
  write: (bytes: Uint8Array<ArrayBuffer>) => Promise<void>,
): Promise<void> {
  const buffer = new Uint8Array(CHUNK_BYTES);
  for (let count = await from.read(buffer); count !== null; count = await from.read(buffer)) {
    if (count > 0) await write(buffer.subarray(0, count));
  }
}
