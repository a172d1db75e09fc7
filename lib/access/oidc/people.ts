// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type { Logger } from "../../diagnostics/log.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import type { OidcSettings } from "../../model/access/oidc.ts";
import type { User } from "../../model/access/principal.ts";
import type { Clock } from "../../std/clock.ts";
import { RateLimit } from "../../std/rate_limit.ts";
import { tokensIn } from "./bearer.ts";
import type { CodeFlow, Credential } from "./code_flow.ts";
import { IssuerKeys } from "./issuer_keys.ts";
import { hasSecondFactor, methodsIn, personIn } from "./person.ts";

/** Signatures by keys that only the issuer has, whatever a token says (RFC 8725 §3.1). */
const ALGORITHMS = [
  ...["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"],
  ...["ES256", "ES384", "ES512", "EdDSA", "Ed25519"],
];
/** The longest time for which a token counts, whatever the issuer says. */
const LIFE_S = 86_400;
/** By how much the clocks of the issuer and the hosts may differ. */
const TOLERANCE_S = 60;
/** How many tokens are remembered with their users. */
const REMEMBERED_MAX = 1_000;
/** How many refusals are logged in a minute. Anybody can cause them. */
const REFUSALS_LOGGED = 10;
/** The type of ID tokens, if they have any. Access tokens have others (RFC 9068 §2.1, RFC 8725 §3.11). */
const ID_TOKEN = /^JWT$/i;

interface Issuer {
  readonly settings: OidcSettings;
  /** An ID token needs one of these values in `amr` or `acr`, unless there are none. */
  readonly secondFactor: readonly string[];
  readonly keys: IssuerKeys;
  flow?: CodeFlow;
}

interface KnownPerson {
  readonly user: User;
  /** When the token ends: UTC milliseconds. */
  readonly expires: number;
}

/**
 * The people who use the cluster with tokens of an OpenID Connect issuer (ID tokens). Each one is checked
 * once, and then remembered until it ends. The library for that is only loaded when the first arrives.
 */
export class People implements Disposable {
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #refusals = new RateLimit(REFUSALS_LOGGED, 60_000);
  /** By the text of the token, the oldest first. */
  readonly #known = new Map<string, KnownPerson>();
  #issuer: Issuer | undefined;
  #secretOf: (settings: OidcSettings) => Promise<string | undefined> = () => Promise.resolve(undefined);

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Logger }) {
    this.#clock = clock;
    this.#log = log;
  }

  [Symbol.dispose](): void {
    this.follow(undefined);
  }

  /** Uses these settings from now on. If they are new, everybody is checked again. */
  follow(settings: OidcSettings | undefined, secondFactor: readonly string[] = []): void {
    const followed = [this.#issuer?.settings, this.#issuer?.secondFactor];
    if (JSON.stringify([settings, secondFactor]) === JSON.stringify(followed)) return;
    this.#issuer?.keys[Symbol.dispose]();
    this.#known.clear();
    this.#issuer = settings &&
      {
        settings,
        secondFactor,
        keys: new IssuerKeys({ url: settings.keys, clock: this.#clock, log: this.#log }),
      };
  }

  /** Names where the client secret is. The cluster's secrets are opened after the list with the settings. */
  useSecret(secretOf: (settings: OidcSettings) => Promise<string | undefined>): void {
    this.#secretOf = secretOf;
  }

  /** Returns the user of a token that {@link learn} has found valid, until it ends. */
  userOf(token: string): User | undefined {
    const known = this.#known.get(token);
    return known !== undefined && this.#clock() < known.expires ? known.user : undefined;
  }

  /** How browsers log in. Undefined if there is no issuer. */
  async codeFlow(): Promise<CodeFlow | undefined> {
    return this.#issuer && await this.#flowOf(this.#issuer);
  }

  async #flowOf(issuer: Issuer): Promise<CodeFlow> {
    const { CodeFlow } = await import("./code_flow.ts");
    return issuer.flow ??= new CodeFlow(issuer.settings, () => this.#secretOf(issuer.settings));
  }

  /** Gets and checks the next ID token. Undefined if the login has ended; the same one during an outage. */
  async renew(credential: Credential): Promise<Credential | undefined> {
    try {
      const next = await (await this.codeFlow())?.renew(credential);
      if (next) await this.learn(next.token);
      return next;
    } catch (error) {
      if (!this.#refusals.exceeded()) this.#log.warn("cannot renew a login", { reason: errorMessage(error) });
      return credential;
    }
  }

  /** Checks a token. Undefined if there is no need to wait. */
  learn(token: string): Promise<void> | undefined {
    const issuer = this.#issuer;
    if (issuer === undefined || !tokensIn(token) || this.userOf(token) !== undefined) return undefined;
    return this.#learn(token, issuer);
  }

  async #learn(token: string, issuer: Issuer): Promise<void> {
    try {
      const person = await this.#check(token, issuer);
      if (this.#issuer !== issuer) return;
      const [oldest] = this.#known.keys();
      if (this.#known.size >= REMEMBERED_MAX && oldest !== undefined) this.#known.delete(oldest);
      this.#known.set(token, person);
    } catch (error) {
      if (this.#refusals.exceeded()) return;
      this.#log.info("a token of the identity provider is refused", { reason: errorMessage(error) });
    }
  }

  /** @throws errors of the library; VirtxError denied, unavailable */
  async #check(token: string, issuer: Issuer): Promise<KnownPerson> {
    const { settings, secondFactor, keys } = issuer;
    const { idToken = "", accessToken } = tokensIn(token) ?? {};
    const { errors, jwtVerify } = await import("jose");
    const options = {
      algorithms: ALGORITHMS,
      issuer: settings.issuer,
      audience: settings.client,
      requiredClaims: ["sub", "exp"],
      maxTokenAge: LIFE_S,
      clockTolerance: TOLERANCE_S,
      currentDate: new Date(this.#clock()),
    };
    const verify = async () => await jwtVerify(idToken, await keys.current(), options);
    const { payload: claims, protectedHeader } = await verify().catch(async (error) => {
      if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
      await keys.refresh(); // the issuer may have a new key
      return await verify();
    });
    // Other programs can have tokens that name virtx as well: to use it, or because the user may (Keycloak).
    const { aud, azp = [aud].flat().join(), exp = 0, iat = 0 } = claims;
    if (azp !== settings.client) throw new VirtxError("denied", "it was made for another client");
    if (!ID_TOKEN.test(protectedHeader.typ ?? "JWT")) throw new VirtxError("denied", "it is not an ID token");
    if (!hasSecondFactor(methodsIn(claims), secondFactor)) {
      throw new VirtxError("denied", `neither its amr nor its acr has ${secondFactor.join(" or ")}`);
    }
    const closes = (iat + LIFE_S) * 1_000;
    const expires = Math.min(exp * 1_000, closes);
    if (accessToken === undefined || claims[settings.claim] !== undefined) {
      return { user: personIn(claims, settings, closes), expires };
    }
    // The same user's access token for another client could bring that client's roles.
    if (claims.at_hash !== hashOfAccessToken(accessToken, protectedHeader.alg)) {
      const why = `it lacks the claim ${settings.claim}, and has no at_hash of the access token for UserInfo`;
      throw new VirtxError("denied", why);
    }
    const info = await (await this.#flowOf(issuer)).userInfo(accessToken, claims.sub ?? "");
    return { user: personIn({ ...claims, ...info }, settings, closes), expires };
  }
}

/** OpenID Connect Core §3.1.3.6: the left half of the hash that the signature's algorithm uses. */
function hashOfAccessToken(accessToken: string, algorithm: string): string {
  const digest = createHash(`sha${/256|384/.exec(algorithm)?.[0] ?? 512}`).update(accessToken).digest();
  return digest.subarray(0, digest.length / 2).toString("base64url");
}
