// SPDX-License-Identifier: GPL-2.0-or-later
import * as oauth from "oauth4webapi";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { isIssuerUrl, type OidcSettings, SCOPES } from "../../model/access/oidc.ts";
import { askIssuer } from "./ask_issuer.ts";

const METADATA_MS = 300_000;
/** Codes and refresh tokens work once, so giving up on a slow answer loses the login. */
const GRANT_MS = 30_000;

/** What a browser session stands for. */
export interface Credential {
  readonly token: string;
  /** The refresh token of an ID token, and who alone may be sent it. */
  readonly renewal?:
    | { readonly issuer: string; readonly client: string; readonly secret: string }
    | undefined;
}

/** The browser keeps this during a login, so that anonymous requests take no memory here. */
interface Attempt {
  readonly state: string;
  readonly nonce: string;
  readonly verifier: string;
}

/** Gives the library the proxy, trust store and limits of all requests to the provider. */
const TRANSPORT = {
  [oauth.allowInsecureRequests]: true, // isIssuerUrl decides
  async [oauth.customFetch](url: string, { body }: { body: URLSearchParams | undefined }): Promise<Response> {
    const { status, text } = await askIssuer(
      secure(url),
      body && { form: Object.fromEntries(body), timeoutMs: GRANT_MS },
    );
    return new Response(text || null, { status, headers: { "content-type": "application/json" } });
  },
};

/**
 * The authorization code flow with PKCE, as a public client. People checks the signatures of its ID tokens.
 * Methods throw VirtxError: unauthenticated if the provider refuses, unreachable or timeout.
 */
export class CodeFlow {
  readonly #issuer: string;
  readonly #client: oauth.Client;
  #metadata: { readonly server: oauth.AuthorizationServer; readonly until: number } | undefined;

  constructor({ issuer, client }: OidcSettings) {
    this.#issuer = issuer;
    this.#client = { client_id: client };
  }

  async begin(redirectUri: string): Promise<Attempt & { readonly url: string }> {
    const { authorization_endpoint = "", scopes_supported = SCOPES } = await this.#server();
    const state = oauth.generateRandomState(), nonce = oauth.generateRandomNonce();
    const verifier = oauth.generateRandomCodeVerifier(), url = new URL(secure(authorization_endpoint));
    const query = {
      client_id: this.#client.client_id,
      redirect_uri: redirectUri,
      response_type: "code",
      scope: SCOPES.filter((scope) => scope === "openid" || scopes_supported.includes(scope)).join(" "),
      code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
      code_challenge_method: "S256",
      state,
      nonce,
    };
    for (const [name, value] of Object.entries(query)) url.searchParams.set(name, value);
    return { url: url.href, state, nonce, verifier };
  }

  /** @param query with which the provider has sent the browser back */
  async finish(redirectUri: string, query: string, { state, nonce, verifier }: Attempt): Promise<Credential> {
    const server = await this.#server(), client = this.#client;
    try {
      const code = oauth.validateAuthResponse(server, client, new URLSearchParams(query), state);
      const answer = await oauth.authorizationCodeGrantRequest(
        server,
        client,
        oauth.None(),
        code,
        redirectUri,
        verifier,
        TRANSPORT,
      );
      return this.#credential(
        await oauth.processAuthorizationCodeResponse(server, client, answer, { expectedNonce: nonce }),
      );
    } catch (error) {
      throw failure("unauthenticated", error);
    }
  }

  /** Gets the next ID token. Undefined if the login has ended. */
  async renew({ renewal }: Credential): Promise<Credential | undefined> {
    const client = this.#client;
    if (renewal?.issuer !== this.#issuer || renewal.client !== client.client_id) return undefined;
    const server = await this.#server();
    try {
      const answer = await oauth.refreshTokenGrantRequest(
        server,
        client,
        oauth.None(),
        renewal.secret,
        TRANSPORT,
      );
      return this.#credential({
        refresh_token: renewal.secret,
        ...await oauth.processRefreshTokenResponse(server, client, answer),
      });
    } catch (error) {
      if (error instanceof oauth.ResponseBodyError && error.status !== 429) return undefined;
      throw failure("unreachable", error);
    }
  }

  #credential({ id_token: token = "", refresh_token: secret }: oauth.TokenEndpointResponse): Credential {
    return {
      token,
      renewal: secret ? { issuer: this.#issuer, client: this.#client.client_id, secret } : undefined,
    };
  }

  async #server(): Promise<oauth.AuthorizationServer> {
    if (this.#metadata && performance.now() < this.#metadata.until) return this.#metadata.server;
    try {
      const issuer = new URL(this.#issuer);
      const server = await oauth.processDiscoveryResponse(
        issuer,
        await oauth.discoveryRequest(issuer, TRANSPORT),
      );
      this.#metadata = { server, until: performance.now() + METADATA_MS };
      return server;
    } catch (error) {
      throw failure("unreachable", error);
    }
  }
}

function secure(url: string): string {
  if (isIssuerUrl(url)) return url;
  throw new VirtxError("unreachable", `The identity provider's endpoint "${url}" is not an https URL`);
}

function failure(kind: "unauthenticated" | "unreachable", cause: unknown): VirtxError {
  if (cause instanceof VirtxError) return cause;
  const isRefusal = cause instanceof oauth.ResponseBodyError ||
    cause instanceof oauth.AuthorizationResponseError;
  const why = isRefusal ? cause.error_description ?? cause.error : errorMessage(cause);
  return new VirtxError(kind, `Single sign-on failed: ${why.slice(0, 200)}`);
}
