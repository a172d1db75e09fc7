// SPDX-License-Identifier: GPL-2.0-or-later
import { until } from "../../../scripts/lab/until.ts";
import { keycloakArchive } from "../../../scripts/test/keycloak.ts";
import { printedProgress } from "../../../scripts/progress.ts";
import { freePort } from "../../support/free_port.ts";
import { run } from "../../support/run.ts";
import { TempDir } from "../../support/temp_dir.ts";

export const PASSWORD = "correct-horse";
/** Of the client "private", which has groups only in UserInfo, as at Okta. */
export const CLIENT_SECRET = "a secret+with/odd:signs";
/** How long its ID tokens last. */
export const TOKEN_S = 20;

export interface Keycloak extends AsyncDisposable {
  readonly issuer: string;
  disable(user: string): Promise<void>;
}

/** Keycloak on loopback, set up as the manual says. @param users each with its group */
export async function startKeycloak(
  redirectUri: string,
  users: Readonly<Record<string, string>>,
): Promise<Keycloak> {
  const archive = await keycloakArchive(printedProgress);
  await using held = new AsyncDisposableStack();
  const dir = held.use(await TempDir.create()), port = freePort(), url = `http://127.0.0.1:${port}`;
  await run("tar", "-xf", archive, "--strip-components=1", "-C", dir.path);
  await Deno.mkdir(dir.at("data/import"), { recursive: true });
  await Deno.writeTextFile(dir.at("data/import/site.json"), JSON.stringify(realm(redirectUri, users)));
  held.use(new Deno.Command(dir.at("bin/kc.sh"), {
    args: ["start-dev", "--import-realm", "--http-host=127.0.0.1", `--http-port=${port}`, "--log-level=warn"],
    env: {
      KC_BOOTSTRAP_ADMIN_USERNAME: "admin",
      KC_BOOTSTRAP_ADMIN_PASSWORD: PASSWORD,
      JAVA_OPTS_APPEND: "-XX:TieredStopAtLevel=1",
    },
    stdin: "null",
  }).spawn());
  const issuer = `${url}/realms/site`;
  const isUp = (): Promise<unknown> =>
    fetch(issuer).then((answer) => answer.json()).then(({ realm }) => realm, () => {});
  await until("Keycloak", isUp, 900_000);
  const disable = async (user: string): Promise<void> => {
    const body = new URLSearchParams({
      grant_type: "password",
      client_id: "admin-cli",
      username: "admin",
      password: PASSWORD,
    });
    const login = await fetch(`${url}/realms/master/protocol/openid-connect/token`, { method: "POST", body });
    const headers = {
      authorization: `Bearer ${(await login.json()).access_token}`,
      "content-type": "application/json",
    };
    const answer = await fetch(`${url}/admin/realms/site/users/${user}`, {
      method: "PUT",
      headers,
      body: '{"enabled":false}',
    });
    if (!answer.ok) throw new Error(await answer.text());
  };
  const moved = held.move();
  return { issuer, disable, [Symbol.asyncDispose]: () => moved.disposeAsync() };
}

function realm(redirectUri: string, users: Readonly<Record<string, string>>): object {
  return {
    realm: "site",
    enabled: true,
    accessTokenLifespan: TOKEN_S,
    revokeRefreshToken: true,
    groups: Object.values(users).map((name) => ({ name })),
    users: Object.entries(users).map(([name, group]) => ({
      id: name,
      username: name,
      firstName: name,
      lastName: name,
      email: `${name}@example.org`,
      enabled: true,
      groups: [`/${group}`],
      realmRoles: ["default-roles-site", "offline_access"],
      credentials: [{ type: "password", value: PASSWORD }],
    })),
    clients: [
      { ...client(redirectUri, true), clientId: "virtx", publicClient: true },
      { ...client(redirectUri, false), clientId: "private", secret: CLIENT_SECRET },
    ],
  };
}

function client(redirectUri: string, hasGroupsInIdToken: boolean): object {
  return {
    redirectUris: [redirectUri],
    attributes: { "pkce.code.challenge.method": "S256", "oauth2.device.authorization.grant.enabled": "true" },
    protocolMappers: [{
      name: "groups",
      protocol: "openid-connect",
      protocolMapper: "oidc-group-membership-mapper",
      config: {
        "claim.name": "groups",
        "full.path": "false",
        "id.token.claim": String(hasGroupsInIdToken),
        "userinfo.token.claim": "true",
      },
    }],
  };
}
