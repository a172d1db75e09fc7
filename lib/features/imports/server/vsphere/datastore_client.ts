// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import { callOutside, type OutsideAnswer } from "../../../../posix/outside_call.ts";
import { decodeDescriptor } from "../../../../storage/formats/encoding.ts";
import { ResumedDownload } from "../../../../storage/images/resumed_download.ts";
import type { DatastoreFile } from "./inventory.ts";
import { connectPaced } from "./paced_tls.ts";
import { type Session, SILENCE_MS } from "./session.ts";

export const TEXT_MAX_BYTES = 4 << 20;

/** Reads the files of datastores over HTTPS. */
export class DatastoreClient {
  /** @param isDirect whether it is a vCenter's ESXi host, which has its own name for the datacenter */
  constructor(private readonly session: Session, private readonly isDirect: boolean) {}

  async text(file: DatastoreFile): Promise<string> {
    return decodeDescriptor((await this.#ask("GET", file)).bytes ?? new Uint8Array(), file.path);
  }

  /** What the server tells about the version of a file. */
  async validators(file: DatastoreFile): Promise<string> {
    const { headers } = await this.#ask("HEAD", file);
    return ["content-length", "last-modified", "etag"].map((name) => headers.get(name)).join();
  }

  async *pieces(file: DatastoreFile, from: number, cancelled: AbortSignal): AsyncGenerator<Uint8Array> {
    const path = this.#path(file);
    const download = new ResumedDownload(path, cancelled);
    download.done = from;
    try {
      yield* download.piecesFrom((headers, signal) =>
        this.session.requestFile(path, { method: "GET", headers, signal, connect: connectPaced })
      );
    } catch (error) {
      cancelled.throwIfAborted();
      throw VirtxError.wrap(error, shown(file));
    }
  }

  async #ask(method: string, file: DatastoreFile): Promise<OutsideAnswer> {
    const answer = await callOutside({
      send: (signal) => this.session.requestFile(this.#path(file), { method, headers: {}, signal }),
      isIdempotent: true,
      silenceMs: SILENCE_MS,
      maxBytes: method === "GET" ? TEXT_MAX_BYTES : 0,
      signal: this.session.signal,
    });
    if (answer.ok && answer.bytes) return answer;
    const why = answer.ok ? "it is too large" : `the server answers ${answer.status}`;
    throw new VirtxError("conflict", `cannot read ${shown(file)}: ${why}`);
  }

  #path({ datastore: { name, datacenter }, path }: DatastoreFile): string {
    const dcPath = encodeURIComponent(this.isDirect ? "ha-datacenter" : datacenter);
    return `/folder/${path.split("/").map(encodeURIComponent).join("/")}?dcPath=${dcPath}&dsName=${
      encodeURIComponent(name)
    }`;
  }
}

function shown({ datastore, path }: DatastoreFile): string {
  return `"[${datastore.name}] ${path}"`;
}
