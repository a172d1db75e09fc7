// SPDX-License-Identifier: GPL-2.0-or-later
import { AnswerError } from "../http/answer_error.ts";
import type { Reply } from "../http/client.ts";
import { isTooOld, PREVIOUS_VERSION } from "../model/cluster/previous_release.ts";
import { VirtxError } from "../model/error.ts";

/**
 * Keeps a client from working with a virtxd that is older than the previous release. Asking for the version
 * takes a round trip, so it is only done before a change, or when the answer to a read gives cause.
 */
export class VersionGate {
  #isPassed = false;

  constructor(private readonly endpoint: string) {}

  /**
   * Sends a request to the endpoint.
   * @param askHealth requests /healthz, where every release tells its version to everybody
   * @throws VirtxError refused: the server is too old, and no change was sent
   */
  async pass(
    { method, path }: { readonly method: string; readonly path: string },
    send: () => Promise<Reply>,
    askHealth: () => Promise<Reply>,
  ): Promise<Reply> {
    if (method !== "GET") await this.#check(askHealth);
    if (this.#isPassed) return await send();
    const reply = await send().catch(async (error) => {
      if (error instanceof AnswerError && error.isProblem) await this.#check(askHealth);
      throw error;
    });
    if (path !== "/hosts") return reply;
    if (listsOnlyCurrentHosts(reply.body)) this.#isPassed = true;
    else await this.#check(askHealth);
    return reply;
  }

  async #check(askHealth: () => Promise<Reply>): Promise<void> {
    if (this.#isPassed) return;
    const version = await askHealth().then(({ body }) => Object(body).version, (error) => {
      // openSUSE/virtx has no such path, and a proxy may keep it to itself.
      if (error instanceof AnswerError && !error.isProblem) return undefined;
      throw error;
    });
    if (isOldRelease(version)) {
      throw new VirtxError(
        "refused",
        `The server at ${this.endpoint} runs virtxd ${version}, which is too old for this client; ` +
          `upgrade all hosts to ${PREVIOUS_VERSION} first`,
      );
    }
    this.#isPassed = true;
  }
}

/** A build that is no release, such as "0.0.0-test", is not judged. */
function isOldRelease(version: unknown): boolean {
  return typeof version === "string" && /^[\d.]+$/.test(version) && isTooOld(version);
}

/** The list does not say which host has answered. Those that are gone or run openSUSE/virtx have not. */
function listsOnlyCurrentHosts(body: unknown): boolean {
  const { items } = Object(body);
  const hosts = (Array.isArray(items) ? items : []).map((item) => Object(item?.fields))
    .filter(({ gone, runs }) => !gone && runs !== "prototype");
  return hosts.length > 0 &&
    hosts.every(({ version }) => typeof version === "string" && !isOldRelease(version));
}
