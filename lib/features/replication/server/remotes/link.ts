// SPDX-License-Identifier: GPL-2.0-or-later
import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { readError } from "../../../../http/answer_error.ts";
import { sendRequest } from "../../../../http/node_messages.ts";
import { readBytes } from "../../../../http/read_bytes.ts";
import { BYTES_TYPE, JSON_TYPE } from "../../../../http/respond.ts";
import { exchange } from "../../../../http/transport.ts";
import { type ErrorCode, errorMessage, isAway, VirtxError } from "../../../../model/error.ts";
import { openChecked, ReadPool } from "../../../../peers/secure_channel.ts";
import { readHostCertificate } from "../../../../pki/host_certificate.ts";
import { TrustedAuthorities } from "../../../../pki/trusted_authorities.ts";
import { parseAddress } from "../../../../std/address.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { nodeHttps } from "../../../../std/node_network.ts";
import { parse } from "../../../../wire/check.ts";
import type * as z from "../../../../wire/zod.ts";
import { CREDENTIAL_HEADER } from "../../schema/protocol.ts";

const ANSWER_MAX_BYTES = 4 << 20;
const DEFAULT_TIMEOUT_MS = 600_000;

export interface LinkTarget {
  readonly name: string;
  readonly address: string;
  /** The only CAs that are trusted, as PEM. */
  readonly authorities: string;
  readonly credential?: string;
}

export interface CallOptions {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Requests to another cluster. Nothing is sent before the other end has proved to be one of its hosts. The
 * address need not be in the certificate, so there may be NAT between the sites.
 */
export class Link implements Disposable {
  readonly target: LinkTarget;
  readonly #pool: ReadPool;

  constructor(target: LinkTarget) {
    this.target = target;
    const { hostname: host = "", port = 0 } = parseAddress(target.address) ?? {};
    const trusted = new TrustedAuthorities(target.authorities);
    // A host shows its site's certificate to clients that ask for one of the names in that.
    const servername = isIP(host) ? undefined : "remote.invalid";
    const options = { host, port, ca: target.authorities, minVersion: "TLSv1.3" } as const;
    this.#pool = new ReadPool(() =>
      openChecked({ ...options, ...servername && { servername } }, (found) => objectionTo(found, trusted))
    );
  }

  /** Requests that are under way may finish. */
  [Symbol.dispose](): void {
    this.#pool.retire();
  }

  /**
   * Posts JSON or bytes. Every request of the protocol may be repeated.
   * @param path below /replication
   * @throws VirtxError unreachable, timeout, unavailable: there is no usable answer; conflict, no_space
   */
  async call<Answer extends z.ZodType>(
    path: string,
    content: object,
    schema: Answer,
    { timeoutMs = DEFAULT_TIMEOUT_MS, signal }: CallOptions = {},
  ): Promise<z.output<Answer>> {
    const { name, address, credential } = this.target;
    const url = `https://${address}/replication${path}`;
    const body = content instanceof Uint8Array ? content : JSON.stringify(content);
    const headers = {
      "content-type": typeof body === "string" ? JSON_TYPE : BYTES_TYPE,
      ...credential && { [CREDENTIAL_HEADER]: credential },
    };
    const send = async (ended: AbortSignal): Promise<Response> => {
      const request = nodeHttps().request(url, { method: "POST", headers, agent: this.#pool.agent });
      try {
        return await sendRequest(request, body, ended);
      } catch (error) {
        // The server may have closed an idle connection.
        if (ended.aborted || !this.#pool.isReused(request)) throw error;
        return await send(ended);
      }
    };
    signal?.throwIfAborted();
    const what = `remote "${name}" does not answer at ${address}`;
    const outgoing = { method: "POST", url, headers: new Headers(), timeoutMs, signal, what };
    return await exchange(outgoing, send, async (response) => {
      if (!response.ok) throw refusalOf(name, await readError(response));
      const bytes = await readBytes(response.body, ANSWER_MAX_BYTES, () => {
        throw new VirtxError("unreachable", `the answer of remote "${name}" is too long`);
      });
      try {
        return parse(schema, parseIfJson(bytes), "its answer");
      } catch (cause) {
        throw new VirtxError("unreachable", `remote "${name}": ${errorMessage(cause)}`, { cause });
      }
    });
  }
}

function objectionTo(
  certificate: X509Certificate | undefined,
  trusted: TrustedAuthorities,
): Error | undefined {
  if (!certificate || !trusted.vouchFor(certificate, Date.now())) {
    return new Error("its certificate is not trusted");
  }
  try {
    readHostCertificate(new Uint8Array(certificate.raw));
  } catch {
    return new Error("its certificate is not that of a host");
  }
}

/** The remote's codes are about its own cluster. Passed on, its 401 would end the session of a user here. */
function refusalOf(name: string, error: VirtxError): VirtxError {
  const isSilent = ["unauthenticated", "denied", "internal", "not_found"].includes(error.kind);
  const code: ErrorCode = isSilent
    ? "unreachable"
    : isAway(error)
    ? "unavailable"
    : error.code === "no_space"
    ? "no_space"
    : "conflict";
  const issues = error.issues.map(({ field, message }) => `; ${field} ${message}`).join("");
  return new VirtxError(code, `remote "${name}": ${error.message}${issues}`.slice(0, 1_000));
}
