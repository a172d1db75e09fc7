// SPDX-License-Identifier: GPL-2.0-or-later
import type { Credentials } from "../../client/credentials.ts";
import type { Renewal } from "../../client/issuer_login.ts";
import { VirtxError } from "../../model/error.ts";
import { pemBlocks } from "../../pki/pem.ts";
import { parentOf } from "../../posix/local_path.ts";
import { IS_WINDOWS } from "../../posix/platform.ts";
import { reasonOf } from "../../posix/reason.ts";
import { looseFields } from "../../std/fields.ts";
import { parseIfJson } from "../../std/json.ts";

/** Permissions of people other than the owner. */
const OTHERS = 0o077;

/** The files with the credentials of a profile. Scripts can use them as well. */
interface CredentialPaths {
  /** The certificates of the cluster's authorities, as PEM. */
  readonly authorities: string;
  readonly token: string;
  /** Instead of a token: a client certificate, and behind it its key, as PEM. */
  readonly identity: string;
  /** How the next token is got from an issuer. Only there after a login at one. */
  readonly renewal: string;
}

/** @param config the path of the configuration file */
function credentialPaths(config: string, profile: string): CredentialPaths {
  const directory = `${parentOf(config)}/credentials`;
  const path = `${directory}/${encodeURIComponent(profile)}`;
  return {
    authorities: `${path}.pem`,
    token: `${path}.token`,
    identity: `${path}.identity`,
    renewal: `${path}.renewal`,
  };
}

/**
 * Reads the credentials of a profile. Undefined if there are none.
 * @throws VirtxError bad_configuration if they cannot be read, or others could have read the token or the key
 */
export async function readCredentials(config: string, profile: string): Promise<Credentials | undefined> {
  const paths = credentialPaths(config, profile);
  const authorities = await knownAuthorities(config, profile);
  if (authorities === undefined) return undefined;
  const token = await readSecret(paths.token, "token");
  if (token !== undefined) return { authorities, token: token.trim() };
  const identity = await readSecret(paths.identity, "key");
  if (identity === undefined) return undefined;
  const [cert, key] = pemBlocks(identity);
  if (cert !== undefined && key !== undefined) return { authorities, identity: { cert, key } };
  throw new VirtxError(
    "bad_configuration",
    `"${paths.identity}" must have a certificate and its key: log in again`,
  );
}

/** @throws VirtxError bad_configuration */
async function readSecret(path: string, what: string): Promise<string | undefined> {
  const secret = await readIfAny(path);
  if (secret === undefined) return undefined;
  const { mode } = await Deno.stat(path);
  // Windows has no modes. The ACL of the user's profile directory protects the file.
  if (!IS_WINDOWS && ((mode ?? 0) & OTHERS) !== 0) {
    throw new VirtxError(
      "bad_configuration",
      `Other users can read your ${what} in "${path}". Run chmod 600 on it; if it may have leaked, ` +
        "revoke it and log in with a new one",
    );
  }
  return secret;
}

/** The certificates of the authorities that a profile trusts, as PEM. Undefined if there are none. */
export async function knownAuthorities(config: string, profile: string): Promise<string | undefined> {
  return await readIfAny(credentialPaths(config, profile).authorities);
}

/** When the authorities of a profile were stored: UTC milliseconds. */
export async function authoritiesStored(config: string, profile: string): Promise<number> {
  return (await Deno.stat(credentialPaths(config, profile).authorities)).mtime?.getTime() ?? 0;
}

/** Stores the authorities of a profile that has a token already. */
export async function writeAuthorities(config: string, profile: string, authorities: string): Promise<void> {
  const { UserFiles } = await import("../../posix/user_files.ts");
  using files = UserFiles.open();
  files.replace(credentialPaths(config, profile).authorities, authorities);
}

async function readIfAny(path: string): Promise<string | undefined> {
  try {
    return await Deno.readTextFile(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw new VirtxError("bad_configuration", `Cannot read "${path}": ${reasonOf(error)}`, { cause: error });
  }
}

/** How to get the next token of a profile. Undefined if the token cannot be renewed. */
export async function readRenewal(config: string, profile: string): Promise<Renewal | undefined> {
  const renewal = looseFields(parseIfJson(await readIfAny(credentialPaths(config, profile).renewal) ?? ""));
  const tokens = renewal.text("tokens"), client = renewal.text("client"), secret = renewal.text("secret");
  if (!tokens || !client || !secret) return undefined;
  const claim = renewal.text("claim");
  const relayedTo = renewal.text("relayedTo");
  return { tokens, client, secret, ...claim && { claim }, ...relayedTo && { relayedTo } };
}

/** Waits until no other command renews the token of a profile, and keeps others from it until disposed. */
export async function lockCredentials(config: string, profile: string): Promise<Disposable> {
  const { authorities } = credentialPaths(config, profile);
  // On Windows a lock also keeps readers out, so it needs a file of its own.
  const file = IS_WINDOWS
    ? await Deno.open(`${authorities}.lock`, { write: true, create: true })
    : await Deno.open(authorities);
  await file.lock(true).catch(() => {}); // not every file system has locks
  return file;
}

/**
 * Stores the credentials of a profile. Only this user can read them.
 * @param renewal how the next token is got, if it can be renewed
 */
export async function writeCredentials(
  config: string,
  profile: string,
  o: Credentials,
  renewal?: Renewal,
): Promise<void> {
  const { UserFiles } = await import("../../posix/user_files.ts");
  const paths = credentialPaths(config, profile);
  using files = UserFiles.open();
  files.makeDirectory(parentOf(paths.token));
  if (renewal === undefined) files.remove(paths.renewal);
  else files.replace(paths.renewal, `${JSON.stringify(renewal)}\n`); // first: the old one may have ended
  if (o.identity === undefined) files.remove(paths.identity);
  else files.replace(paths.identity, o.identity.cert + o.identity.key);
  if (o.token === undefined) files.remove(paths.token);
  else files.replace(paths.token, `${o.token}\n`);
  files.replace(paths.authorities, o.authorities); // last: who finds the new file does not wait for the lock
}

/** Removes the credentials of a profile, if it has any. */
export async function removeCredentials(config: string, profile: string): Promise<void> {
  const { UserFiles } = await import("../../posix/user_files.ts");
  const paths = credentialPaths(config, profile);
  using files = UserFiles.open();
  for (const path of [paths.renewal, paths.token, paths.identity, paths.authorities]) files.remove(path);
}
