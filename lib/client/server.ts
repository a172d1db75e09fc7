// SPDX-License-Identifier: GPL-2.0-or-later
import { AnswerError } from "../http/answer_error.ts";
import { ApiClient, type Reply, type RequestOptions } from "../http/client.ts";
import { effectsIn } from "../http/effects.ts";
import type { Effect } from "../model/effect.ts";
import { ACCEPT_LOSSES, HEADERS, WAIT_IF_BUSY } from "../http/headers.ts";
import { VirtxError } from "../model/error.ts";
import { isConnectFailure, NO_HTTP, NOT_TRUSTED, reasonOf, systemCode } from "../posix/reason.ts";
import { delay } from "../std/delay.ts";
import { type Credentials, withToken } from "./credentials.ts";
import { shortEndpoint } from "./endpoint.ts";
import { forPrototype, prototypeFailure, wantsBody } from "./prototype.ts";
import { VersionGate } from "./version_gate.ts";

const TIMEOUT_MS = 30_000;
const SLOW_AFTER_MS = 10_000;
/** How often a request is repeated that came too soon after others. */
const PATIENCE = 5;

/** Why a server may refuse a client certificate. It does not say which. */
export const CERTIFICATE_REFUSED =
  "it is not registered, has expired or was revoked, or the client-ca of that host has not signed it";

/** Headers that warn that an answer is outdated or incomplete, and what each means. */
const WARNINGS: Readonly<Record<string, (value: string) => string>> = {
  [HEADERS.stale]: (s) =>
    `libvirt has been unreachable for ${s} s on the queried host: its VMs are shown in their last ` +
    "known state",
  [HEADERS.clusterStale]: (s) =>
    `Serf has been unreachable for ${s} s on the queried host: other hosts are shown in their last ` +
    "known state",
  [HEADERS.incomplete]: (why) => `VMs may be missing: ${why}`,
};

export interface ServerOptions {
  /** At least one; see parseEndpoint. */
  readonly endpoints: readonly string[];
  readonly signal: AbortSignal;
  /** The default time limit of requests. */
  readonly timeoutMs?: number;
  readonly headers: Readonly<Record<string, string>>;
  /** Whether asynchronous changes wait for a busy VM, and dry runs take that into account. */
  readonly waitsIfBusy?: boolean | undefined;
  /** See VersionGate. Not for virtxd's own tools, which must be able to stop the daemon that they replace. */
  readonly refusesTooOld?: boolean;
  /** For endpoints that are asked by TLS. */
  readonly credentials?: Credentials | undefined;
  /** Gets others when a server has refused the token. Undefined if there are none. */
  readonly renew?: (refused: Credentials) => Promise<Credentials | undefined>;
  /** Called once for each kind of warning in the headers of answers, and when a long request is slow. */
  readonly onWarning?: (text: string) => void;
  readonly slowAfterMs?: number;
  /** Called with what VMs gain or lose, by the answer to a change or to its dry run. */
  readonly onEffects?: ((effects: readonly Effect[], isDryRun: boolean) => void) | undefined;
}

/**
 * The cluster as one server, behind one or several endpoints. The endpoint that answered last is asked first.
 * If it does not answer or is still starting, the others are tried, unless a change may already have reached
 * it.
 */
export class Server implements Disposable {
  readonly #o: ServerOptions;
  readonly #clients = new Map<string, ApiClient>();
  #credentials: Credentials | undefined;
  /** The endpoints that are known to be hosts of the prototype. */
  readonly #prototypes = new Set<string>();
  readonly #gates: ReadonlyMap<string, VersionGate>;
  /** Index of the endpoint that answered last. */
  #current = 0;
  readonly #warned = new Set<string>();
  /** Whether a host that has answered lets everybody in. */
  isInsecure = false;
  /** Set once the user has confirmed what the changes lose. */
  acceptsLosses = false;

  constructor(options: ServerOptions) {
    this.#o = options;
    this.#credentials = options.credentials;
    const gated = options.refusesTooOld ? options.endpoints : [];
    this.#gates = new Map(gated.map((endpoint) => [endpoint, new VersionGate(endpoint)]));
  }

  /** The endpoint that answered last, or the first one if none has answered yet. */
  get endpoint(): string {
    return this.#o.endpoints[this.#current] ?? "";
  }

  /** For callers that connect themselves. The endpoints start with the one that answered last. */
  get connection(): Required<Pick<ServerOptions, "endpoints" | "headers" | "credentials">> {
    const { endpoints, headers } = this.#o;
    const inOrder = [...endpoints.slice(this.#current), ...endpoints.slice(0, this.#current)];
    return { endpoints: inOrder, headers, credentials: this.#credentials };
  }

  /**
   * Sends a request; see ApiClient.request.
   * @throws VirtxError the server's error; no_server, login_needed or server_denied if no endpoint can be
   * reached
   */
  async request(method: string, path: string, body?: unknown, options: RequestOptions = {}): Promise<Reply> {
    const { timeoutMs = this.#o.timeoutMs ?? TIMEOUT_MS, signal = this.#o.signal } = options;
    // The first setTimeout, which ApiClient's own limit needs, costs a short command several milliseconds.
    const limit = AbortSignal.timeout(timeoutMs);
    const o = { ...options, timeoutMs: Infinity, signal: AbortSignal.any([signal, limit]) };
    const prefer = options.headers?.prefer;
    // Not other changes: they would go on after the client has timed out.
    const waitsIfBusy = this.#o.waitsIfBusy && (prefer !== undefined || /[?&]dry_run=true/.test(path));
    const preferences = [prefer, waitsIfBusy && WAIT_IF_BUSY, this.acceptsLosses && ACCEPT_LOSSES]
      .filter(Boolean);
    if (preferences.length > 0) o.headers = { ...options.headers, prefer: preferences.join(", ") };
    // Callers with a signal of their own, and uploads, show their progress themselves.
    const isUnwatched = options.signal === undefined && typeof body !== "function";
    using _notice = isUnwatched && timeoutMs > TIMEOUT_MS ? this.#warnIfSlow(timeoutMs) : undefined;
    try {
      const reply = await patiently(o.signal, () =>
        this.#try(
          (client, endpoint) =>
            this.#ask(client, endpoint, { method, path, body, options: this.#withToken(o, endpoint) }),
          method === "GET",
        ));
      if (method === "GET") this.#readWarnings(reply.headers);
      else this.#o.onEffects?.(effectsIn(reply.headers), /[?&]dry_run=true/.test(path));
      return reply;
    } catch (error) {
      if (error !== limit.reason || signal.aborted) throw error;
      throw new VirtxError("timeout", `${this.endpoint} has not answered within ${timeoutMs / 1000} s`);
    }
  }

  /** Reads an endless answer; see ApiClient.follow. */
  async follow<T>(
    path: string,
    read: (response: Response) => Promise<T>,
    options: Omit<RequestOptions, "timeoutMs"> = {},
  ): Promise<T> {
    let begun = false;
    const follow = (client: ApiClient, endpoint: string) =>
      client.follow(path, (response) => {
        begun = true;
        return read(response);
      }, this.#withToken({ signal: this.#o.signal, ...options }, endpoint)).catch((error) => {
        throw this.#prototypes.has(endpoint) ? prototypeFailure(error, path, endpoint) : error;
      });
    return await this.#try(follow, () => !begun);
  }

  /** Asks one endpoint, in the prototype's way if it turns out to be one of its hosts. */
  async #ask(
    client: ApiClient,
    endpoint: string,
    { method, path, body, options }: {
      readonly method: string;
      readonly path: string;
      readonly body: unknown;
      readonly options: RequestOptions;
    },
  ): Promise<Reply> {
    const asPrototype = async () => {
      const asked = forPrototype(method, path, body, endpoint);
      try {
        return await client.request(method, asked.path, asked.body, options);
      } catch (error) {
        throw prototypeFailure(error, path, endpoint);
      }
    };
    if (this.#prototypes.has(endpoint)) return await asPrototype();
    const send = (): Promise<Reply> => client.request(method, path, body, options);
    const askHealth = (): Promise<Reply> =>
      client.request("GET", "/healthz", undefined, { ...options, headers: {} });
    try {
      return await (this.#gates.get(endpoint)?.pass({ method, path }, send, askHealth) ?? send());
    } catch (error) {
      if (method !== "GET" || body !== undefined || !wantsBody(error)) throw error;
      this.#prototypes.add(endpoint);
      return await asPrototype();
    }
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients.values()) client[Symbol.dispose]();
  }

  /** Until it is disposed. Without it, a command could be silent for minutes. */
  #warnIfSlow(timeoutMs: number): Disposable {
    const slow = AbortSignal.timeout(this.#o.slowAfterMs ?? SLOW_AFTER_MS);
    const warn = (): void => {
      if (this.#warned.has("slow")) return;
      this.#warned.add("slow");
      this.#o.onWarning?.(
        `${this.endpoint} is still working; waiting for up to ${Math.round(timeoutMs / 1_000)} s`,
      );
    };
    slow.addEventListener("abort", warn);
    return { [Symbol.dispose]: () => slow.removeEventListener("abort", warn) };
  }

  #readWarnings(headers: Headers): void {
    if (headers.has(HEADERS.insecure)) this.isInsecure = true;
    for (const [name, warning] of Object.entries(WARNINGS)) {
      const value = headers.get(name);
      if (value === null || this.#warned.has(name)) continue;
      this.#warned.add(name);
      this.#o.onWarning?.(warning(value));
    }
  }

  /** Not a header of the client, as the token can be renewed. */
  #withToken(options: RequestOptions, endpoint: string): RequestOptions {
    return { ...options, headers: withToken(options.headers ?? {}, endpoint, this.#credentials) };
  }

  /** Gets a new token in the place of one that was refused. Returns whether there is one. */
  async #renew(refused: Credentials | undefined): Promise<boolean> {
    const renewed = refused && await this.#o.renew?.(refused);
    if (renewed !== undefined) this.#credentials = renewed;
    return renewed !== undefined;
  }

  /**
   * @param repeatable whether another endpoint may get the same request without harm
   * @param renews whether to try again with a new token if the token is refused
   */
  async #try<T>(
    ask: (client: ApiClient, endpoint: string) => Promise<T>,
    repeatable: boolean | (() => boolean),
    renews = true,
  ): Promise<T> {
    const used = this.#credentials;
    const failures: Failure[] = [];
    const count = this.#o.endpoints.length;
    const first = this.#current; // a concurrent request may change it
    let starting: VirtxError | undefined;
    for (let n = 0; n < count; n++) {
      const at = (first + n) % count;
      try {
        const answer = await ask(this.#client(at), this.#o.endpoints[at] ?? "");
        this.#current = at;
        return answer;
      } catch (error) {
        if (isNotVirtxd(error) && !this.#prototypes.has(this.#o.endpoints[at] ?? "")) {
          throw notVirtxd(this.#o.endpoints[at] ?? "", error);
        }
        // An AnswerError of this kind is about another host: this one has answered.
        if (error instanceof VirtxError && error.kind === "unauthenticated") {
          if (renews && await this.#renew(used)) return await this.#try(ask, repeatable, false);
          throw notLoggedIn(this.#o.endpoints[at] ?? "", error, used);
        }
        const mayRepeat = typeof repeatable === "function" ? repeatable() : repeatable;
        if (error instanceof VirtxError && error.code === "starting" && mayRepeat) {
          starting ??= error;
          continue;
        }
        const isUnreachable = error instanceof VirtxError && error.kind === "unreachable";
        if (!isUnreachable || error instanceof AnswerError) throw error;
        if (!isConnectFailure(error) && !mayRepeat) throw error;
        failures.push({ endpoint: this.#o.endpoints[at] ?? "", error });
      }
    }
    throw starting ?? unreachable(failures, used);
  }

  #client(at: number): ApiClient {
    const address = this.#o.endpoints[at] ?? "";
    const known = this.#clients.get(address);
    if (known !== undefined) return known;
    const { headers, credentials } = this.#o;
    const client = new ApiClient({
      address,
      headers,
      authorities: credentials?.authorities,
      identity: credentials?.identity,
    });
    this.#clients.set(address, client);
    return client;
  }
}

/**
 * Repeats a request as long as the server says that the client has sent too many, after the time that it
 * tells. Such a request was not carried out.
 */
async function patiently<T>(signal: AbortSignal, ask: () => Promise<T>): Promise<T> {
  for (let left = PATIENCE;; left--) {
    try {
      return await ask();
    } catch (error) {
      const isTooSoon = error instanceof VirtxError && error.kind === "too_many_requests";
      if (!isTooSoon || error.retryAfterS === undefined || left === 0) throw error;
      await delay(error.retryAfterS * 1_000, signal);
    }
  }
}

/** An endpoint that could not be reached. */
interface Failure {
  readonly endpoint: string;
  readonly error: VirtxError;
}

/** The error if no endpoint can be reached. It is `denied` if only rights are missing. */
function unreachable(failures: readonly Failure[], used: Credentials | undefined): VirtxError {
  let isLoginNeeded = false;
  const reasons = failures.map(({ endpoint, error }) => {
    const reason = reasonFor(endpoint, error);
    const login = used?.variable && reason.startsWith(NOT_TRUSTED)
      ? "check VIRTX_CA_CERT"
      : loginFor(endpoint, reason);
    isLoginNeeded ||= login !== undefined;
    return `${endpoint}: ${reason}${login === undefined ? "" : `; ${login}`}`;
  });
  const [only] = reasons;
  const isDenied = failures.every(({ error }) => systemCode(error) === "EACCES");
  return new VirtxError(
    isDenied ? "server_denied" : isLoginNeeded ? "login_needed" : "no_server",
    `No server answers${reasons.length === 1 ? ` at ${only}` : `:\n  ${reasons.join("\n  ")}`}`,
  );
}

function reasonFor(endpoint: string, error: VirtxError): string {
  const isMissing = endpoint.startsWith("unix:") && systemCode(error) === "ENOENT";
  return isMissing ? "there is no such socket" : reasonOf(error);
}

/** What to do if a server seems to belong to a secured cluster that this client does not know. */
function loginFor(endpoint: string, reason: string): string | undefined {
  const login = () => `virtx login ${shortEndpoint(endpoint)}`;
  if (reason === NO_HTTP) return `if it is a host of a secure cluster: ${login()}`;
  if (reason.startsWith(NOT_TRUSTED)) return `if it is a host of another cluster: ${login()} --profile NAME`;
  return undefined;
}

/** What a server that wants a token has answered, with what to do about it. */
function notLoggedIn(endpoint: string, cause: VirtxError, used: Credentials | undefined): VirtxError {
  const login = `virtx login ${shortEndpoint(endpoint)}`;
  const message = used?.identity
    ? `${endpoint} does not accept your certificate: ${CERTIFICATE_REFUSED}`
    : used?.variable
    ? `${endpoint} does not accept ${used.variable}: it is incomplete, has expired or was revoked`
    : used
    ? `${endpoint} does not accept your token: it has expired or was revoked. With a new one: ${login}`
    : `${endpoint} requires a token: ${login}`;
  return new VirtxError("unauthenticated", message, { cause });
}

/** Whether virtxd cannot have given the answer: it is no JSON, or an error without problem details. */
function isNotVirtxd(error: unknown): error is VirtxError {
  if (error instanceof AnswerError) return !error.isProblem;
  return error instanceof VirtxError && error.cause instanceof SyntaxError;
}

function notVirtxd(endpoint: string, cause: VirtxError): VirtxError {
  const [said = ""] = cause instanceof AnswerError
    ? cause.message.split("\n")
    : ["something other than JSON"];
  return new VirtxError("unavailable", `The server at ${endpoint} is not virtxd: ${said.slice(0, 100)}`, {
    cause,
  });
}
