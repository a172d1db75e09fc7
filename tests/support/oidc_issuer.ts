// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import {
  exportJWK,
  exportSPKI,
  generateKeyPair,
  type GenerateKeyPairResult,
  type JWK,
  type JWTPayload,
  SignJWT,
} from "jose";
import type { OidcSettings } from "../../lib/model/access/oidc.ts";

const ALGORITHM = "ES256";
const HOUR_S = 3_600;

type Fields = Readonly<Record<string, unknown>>;

/** A key that the issuer signs with. */
interface SigningKey {
  readonly pair: GenerateKeyPairResult;
  /** The public key, as it is published. */
  readonly jwk: JWK;
}

/** An OpenID Connect issuer on this machine. Its tokens are for Ada, who belongs to the group dev. */
export class OidcIssuer implements AsyncDisposable {
  readonly url: string;
  /** What was asked for, with the forms that were sent. */
  readonly asked: { readonly path: string; readonly form: Readonly<Record<string, string>> }[] = [];
  /** What /token answers, in turn. After that, nobody has entered the code yet. */
  readonly answers: Fields[] = [];
  /** What /userinfo answers, by access token. */
  readonly users = new Map<string, Fields>();
  /** If set, /device and /token want it as the client secret, by HTTP Basic. */
  secret: string | undefined;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  #key: SigningKey;
  #keys = 1;
  #closing: Promise<void> | undefined;

  private constructor(key: SigningKey) {
    this.#key = key;
    const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
    this.#server = Deno.serve(options, (request) => this.#answer(request));
    this.url = `http://127.0.0.1:${this.#server.addr.port}`;
  }

  static async start(): Promise<OidcIssuer> {
    return new OidcIssuer(await newKey("key-1"));
  }

  /** Stops answering. */
  async [Symbol.asyncDispose](): Promise<void> {
    await (this.#closing ??= this.#server.shutdown());
  }

  /** Settings that give Ada the role operator. */
  get settings(): OidcSettings {
    return {
      issuer: this.url,
      keys: `${this.url}/keys`,
      client: "virtx",
      claim: "groups",
      roles: { viewer: ["staff"], operator: ["dev", "lab"], admin: ["ops"] },
    };
  }

  /** Signs with a new key from now on, and withdraws the one before. */
  async rotate(): Promise<void> {
    this.#key = await newKey(`key-${++this.#keys}`);
  }

  /** How often a path was asked for. */
  count(path: string): number {
    return this.asked.filter((request) => request.path === path).length;
  }

  /** The claims of a token. Undefined ones are left out. */
  claims(changes: Fields = {}): Fields {
    const now = Math.floor(Date.now() / 1_000);
    return {
      iss: this.url,
      aud: "virtx",
      sub: "248",
      preferred_username: "ada",
      groups: ["dev", "staff"],
      iat: now,
      exp: now + HOUR_S,
      ...changes,
    };
  }

  /** A token of the issuer. */
  async token(
    changes: Fields = {},
    header: { readonly kid?: string; readonly typ?: string } = {},
  ): Promise<string> {
    return await new SignJWT(this.claims(changes) as JWTPayload)
      .setProtectedHeader({ alg: ALGORITHM, kid: this.#key.jwk.kid ?? "", ...header })
      .sign(this.#key.pair.privateKey);
  }

  /** An answer of /token whose ID token has no groups. /userinfo has them. */
  async thinGrant(access_token: string, groups: readonly string[], changes: Fields = {}): Promise<Fields> {
    this.users.set(access_token, { sub: "248", groups });
    const at_hash = createHash("sha256").update(access_token).digest().subarray(0, 16).toString("base64url");
    const id_token = await this.token({ groups: undefined, at_hash, ...changes });
    return { id_token, access_token, token_type: "Bearer", refresh_token: `after ${access_token}` };
  }

  /** A token that somebody signs with the public key as if it were a shared secret. */
  async confusedToken(): Promise<string> {
    const secret = new TextEncoder().encode(await exportSPKI(this.#key.pair.publicKey));
    return await new SignJWT(this.claims() as JWTPayload)
      .setProtectedHeader({ alg: "HS256", kid: this.#key.jwk.kid ?? "" })
      .sign(secret);
  }

  async #answer(request: Request): Promise<Response> {
    const { pathname: path } = new URL(request.url);
    this.asked.push({ path, form: Object.fromEntries(new URLSearchParams(await request.text())) });
    const { url } = this;
    const credentials = request.headers.get("authorization")?.split(" ")[1] ?? "";
    if (this.secret && ["/device", "/token"].includes(path) && atob(credentials) !== `virtx:${this.secret}`) {
      return Response.json({ error: "invalid_client" }, { status: 401 });
    }
    switch (path) {
      case "/.well-known/openid-configuration":
        return Response.json({
          issuer: url,
          jwks_uri: `${url}/keys`,
          authorization_endpoint: `${url}/authorize`,
          token_endpoint: `${url}/token`,
          device_authorization_endpoint: `${url}/device`,
          userinfo_endpoint: `${url}/userinfo`,
          id_token_signing_alg_values_supported: [ALGORITHM],
          scopes_supported: ["openid", "address", "groups", "offline_access"],
        });
      case "/keys":
        return Response.json({ keys: [this.#key.jwk] });
      case "/userinfo":
        return Response.json(this.users.get(credentials) ?? {}, {
          status: this.users.has(credentials) ? 200 : 401,
        });
      case "/device":
        return Response.json({
          device_code: "a-device",
          user_code: "BDWP-HQPK",
          verification_uri: `${url}/enter`,
          expires_in: 60,
          interval: 1,
        });
      case "/token": {
        const answer = this.answers.shift() ?? { error: "authorization_pending" };
        return Response.json(answer, { status: "error" in answer ? 400 : 200 });
      }
      default:
        return new Response("not here", { status: 404 });
    }
  }
}

async function newKey(kid: string): Promise<SigningKey> {
  const pair = await generateKeyPair(ALGORITHM, { extractable: true });
  return { pair, jwk: { ...await exportJWK(pair.publicKey), kid, alg: ALGORITHM, use: "sig" } };
}
