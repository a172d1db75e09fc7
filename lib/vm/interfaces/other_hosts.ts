// SPDX-License-Identifier: GPL-2.0-or-later

/** A request to the API of another host. */
export interface HostRequest {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly body?: unknown;
  readonly timeoutMs: number;
  /** The user for whom a VM is changed. Hosts change nothing on their own behalf. */
  readonly by?: string;
  /** The role that this user was checked for; operator by default. */
  readonly role?: "operator" | "admin";
}

/** The other hosts of the cluster. */
export interface OtherHosts {
  /** Whether it is known by now which hosts there are, and what they have. */
  readonly areKnown: boolean;
  isPrototype(host: string): boolean;
  /**
   * Returns the JSON of the answer, which is not checked.
   * @throws VirtxError unreachable, timeout, or the error that the host answers with
   */
  ask(host: string, request: HostRequest): Promise<unknown>;
}
