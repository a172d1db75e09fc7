// SPDX-License-Identifier: GPL-2.0-or-later
import { randomBytes } from "node:crypto";
import { askIssuer } from "../access/oidc/ask_issuer.ts";
import { bearerOf } from "../access/oidc/bearer.ts";
import { type DeviceStep, formOf, GRANT_MS } from "../access/oidc/device_step.ts";
import { isAway, isNotFound, VirtxError } from "../model/error.ts";
import { delay } from "../std/delay.ts";
import type { Fields } from "../std/fields.ts";
import type { IssuerMetadata } from "./issuer.ts";
import type { Relay } from "./issuer_relay.ts";

/** How often to ask if the issuer does not say it, and how much later if it is too often (RFC 8628 §3.5). */
const INTERVAL_S = 5, SLOWER_MS = 5_000;
/** How long a code is valid if the issuer does not say it. */
const CODE_LIFE_S = 300;

/** What is needed to get the next ID token without the user. */
export interface Renewal {
  /** Where the issuer gives out tokens. */
  readonly tokens: string;
  readonly client: string;
  /** The refresh token (RFC 6749 §1.5). */
  readonly secret: string;
  /** See {@link bearerOf}. */
  readonly claim?: string | undefined;
  /** The issuer's URL, if the client has a secret, so that only hosts can ask it. */
  readonly relayedTo?: string | undefined;
}

/** Somebody has logged in at an issuer. */
export interface IssuerLogin {
  /** What hosts accept, see {@link bearerOf}. */
  readonly token: string;
  /** Undefined if the user has to log in again when the token ends. */
  readonly renewal: Renewal | undefined;
}

/** What the user has to do in a browser, on any machine. */
export interface DeviceCode {
  readonly url: string;
  readonly code: string;
}

export interface DeviceLoginOptions {
  readonly client: string;
  /** See {@link bearerOf}. */
  readonly claim?: string | undefined;
  /** Set if the client has a secret. */
  readonly relay?: Relay | undefined;
  /** Tells the user what to do. */
  readonly show: (code: DeviceCode) => void;
  readonly signal: AbortSignal;
  /** Replaced by tests. */
  readonly pause?: typeof delay;
}

/**
 * Logs the user in by a browser on any machine (the device flow, RFC 8628).
 * @throws VirtxError unimplemented, unreachable, timeout; denied if the issuer or the user refuses
 */
export async function logInByDevice(
  { issuer, tokens, devices, scope }: IssuerMetadata,
  { client, claim, relay, show, signal, pause = delay }: DeviceLoginOptions,
): Promise<IssuerLogin> {
  if (devices === undefined) {
    throw new VirtxError("unimplemented", `${issuer} has no device flow, which virtx login needs`);
  }
  const ask = async (url: string, step: DeviceStep): Promise<Fields<undefined>> =>
    relay
      ? await relay({ issuer, client }, step, signal)
      : (await askIssuer(url, { form: { client_id: client, ...formOf(step, scope) }, signal })).body;
  const verifier = randomBytes(32).toString("base64url");
  const body = await ask(devices, { step: "begin", verifier });
  const device_code = body.text("device_code");
  const code = body.text("user_code");
  const url = body.text("verification_uri") ?? body.text("verification_url"); // Google's name
  if (device_code === undefined || code === undefined || url === undefined) throw refusal(issuer, body);
  show({ url, code });
  const renewal = { tokens, client, ...claim && { claim }, ...relay && { relayedTo: issuer } };
  const lifeMs = secondsOr(CODE_LIFE_S, body.number("expires_in")) * 1_000;
  let pauseMs = secondsOr(INTERVAL_S, body.number("interval")) * 1_000;
  for (let waitedMs = 0; waitedMs < lifeMs;) {
    await pause(pauseMs, signal);
    waitedMs += pauseMs;
    const answer = await ask(tokens, { step: "poll", verifier, code: device_code }).catch(unlessAway);
    const login = answer && loginIn(answer, renewal);
    if (login !== undefined) return login;
    if (answer === undefined) pauseMs *= 2;
    else if (answer.text("error") === "slow_down") pauseMs += SLOWER_MS;
    else if (answer.text("error") !== "authorization_pending") throw refusal(issuer, answer);
  }
  throw expired(issuer);
}

/**
 * Gets the next ID token. Undefined if the issuer refuses, so that the user has to log in again.
 * @throws VirtxError unreachable, timeout
 */
export async function renewLogin(renewal: Renewal, relay?: Relay): Promise<IssuerLogin | undefined> {
  const { tokens, client, secret, relayedTo: issuer } = renewal;
  const step = { step: "renew", code: secret } as const;
  if (relay && issuer !== undefined) {
    // A cluster without a provider ends the login like a provider that refuses.
    const answer = await relay({ issuer, client }, step).catch((error) => {
      if (!isNotFound(error)) throw error;
    });
    return answer ? loginIn(answer, renewal) : undefined;
  }
  const form = { client_id: client, ...formOf(step, "") };
  return loginIn((await askIssuer(tokens, { form, timeoutMs: GRANT_MS })).body, renewal);
}

/** Undefined if the issuer does not answer at the moment. */
function unlessAway(error: unknown): undefined {
  if (!isAway(error)) throw error;
}

/**
 * Undefined if the answer has no ID token.
 * @param secret the refresh token that was used, which the issuer may replace
 */
function loginIn(
  answer: Fields<undefined>,
  { secret, ...renewal }: Omit<Renewal, "secret"> & { readonly secret?: string },
): IssuerLogin | undefined {
  const token = answer.text("id_token"), next = answer.text("refresh_token") ?? secret;
  if (token === undefined) return undefined;
  return {
    token: bearerOf(token, answer.text("access_token"), renewal.claim),
    renewal: next === undefined ? undefined : { ...renewal, secret: next },
  };
}

function refusal(issuer: string, answer: Fields<undefined>): VirtxError {
  const error = answer.text("error"), why = answer.text("error_description");
  if (error === "access_denied") return new VirtxError("denied", `${issuer}: the login was refused`);
  if (error === "expired_token") return expired(issuer);
  const reason = [error, why].filter((text) => text !== undefined).join(": ");
  return new VirtxError("denied", `${issuer} rejected the login: ${reason || "its answer has no ID token"}`);
}

function expired(issuer: string): VirtxError {
  return new VirtxError("denied", `${issuer}: the code was not entered in time; try again`);
}

function secondsOr(fallback: number, given = 0): number {
  return given > 0 ? given : fallback;
}
