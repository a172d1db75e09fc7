// SPDX-License-Identifier: GPL-2.0-or-later
import { Connection } from "../../lib/libvirt/bindings/connection.ts";
import { Runtime } from "../../lib/libvirt/bindings/runtime.ts";
import { silentLogger } from "../../lib/diagnostics/log.ts";
import { VirtxError } from "../../lib/model/error.ts";

/**
 * Connections to libvirt without the facade, for tests of lower layers: any number of connections to one URI.
 */
export class LibvirtConnections implements AsyncDisposable {
  readonly runtime = new Runtime(silentLogger);
  readonly #uri: string;

  constructor(uri: string) {
    this.#uri = uri;
  }

  open(): Promise<Connection> {
    return Connection.open(this.runtime, this.#uri);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.runtime[Symbol.asyncDispose]();
  }
}

/** Returns the VirtxError with which the promise rejects. */
export async function refusal(promise: Promise<unknown>): Promise<VirtxError> {
  try {
    await promise;
  } catch (error) {
    if (error instanceof VirtxError) return error;
    throw error;
  }
  throw new Error("Expected a failure, got none");
}
