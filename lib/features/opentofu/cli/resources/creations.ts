// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * If the client is killed during a create, its state lacks an object that exists. A create never adopts by
 * name, so the next run needs a record that the object is its own. It is kept in the client's data directory,
 * from before the request until the object is in the state.
 */
import { createHash } from "node:crypto";
import { dirname, resolve } from "node:path";
import type { Fields } from "../../../../cli/apply/kind.ts";
import type { ApiRequest } from "../../../../client/routes.ts";
import { UserFiles } from "../../../../posix/user_files.ts";
import { parseIfJson } from "../../../../std/json.ts";

/** Proves who created an object. It has no secret. */
export interface Creation {
  /** Of a VM, once the cluster has answered. */
  readonly uuid?: string;
  /** The requests for a VM that had no answer. Sent again with its key, each tells what it has created. */
  readonly unanswered?: readonly { readonly key: string; readonly request: ApiRequest }[];
  /** Other objects have no UUID: the digest of the cluster's address and of the fields that were sent. */
  readonly digest?: string;
  /** Instead, between the two halves of a replacement: the NICs that the new VM takes over. */
  readonly nics?: readonly Fields[];
}

export function digestOf(data: unknown): string {
  return createHash("sha256").update(JSON.stringify(data)).digest("hex");
}

/** The records of one workspace, by IDs such as `vm/web1`. */
export class Creations {
  readonly #directory: string;
  readonly #workspace: string;
  /** What this run has begun to create. A second resource of that name must not take it. */
  readonly #begun = new Set<string>();
  readonly #completed = new Set<string>();
  /** Usually there are none, and a refresh need not look for each object's. */
  #hasRecords: boolean;

  constructor(env: (name: string) => string | undefined) {
    const dataDirectory = resolve(env("TF_DATA_DIR") || ".terraform");
    this.#directory = `${dataDirectory}/virtx`;
    this.#workspace = env("TF_WORKSPACE") || readIfAny(`${dataDirectory}/environment`)?.trim() || "default";
    this.#hasRecords = ifFound(() => [...Deno.readDirSync(this.#directory)].length > 0) ?? false;
  }

  /** What an earlier run has left. */
  interrupted(id: string): Creation | undefined {
    if (this.#begun.has(id)) return undefined;
    const record = parseIfJson(readIfAny(this.#pathOf(id)) ?? "");
    return record instanceof Object ? record : undefined;
  }

  /** @returns false if this run has already begun to create it */
  begin(id: string): boolean {
    const isFirst = !this.#begun.has(id);
    this.#begun.add(id);
    return isFirst;
  }

  record(id: string, creation: Creation): void {
    this.#hasRecords = true;
    using files = UserFiles.open();
    const path = this.#pathOf(id);
    files.makeDirectory(dirname(path));
    files.replace(path, JSON.stringify(creation));
  }

  /** The client has been told of the object, but may not have saved its state yet. */
  complete(id: string): void {
    this.#completed.add(id);
  }

  forget(id: string): void {
    if (!this.#hasRecords) return;
    const path = this.#pathOf(id);
    if (readIfAny(path) === undefined) return;
    using files = UserFiles.open();
    files.remove(path);
  }

  /** For a client that ends in good order. */
  forgetCompleted(): void {
    for (const id of this.#completed) this.forget(id);
  }

  #pathOf(id: string): string {
    return `${this.#directory}/${digestOf([this.#workspace, id])}.json`;
  }
}

function readIfAny(path: string): string | undefined {
  return ifFound(() => Deno.readTextFileSync(path));
}

function ifFound<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}
