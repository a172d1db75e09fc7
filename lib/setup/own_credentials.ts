// SPDX-License-Identifier: GPL-2.0-or-later
import { ignoring } from "../model/error.ts";
import { STATE_DIRECTORY } from "../model/paths.ts";
import { type Credentials, CredentialStore } from "../pki/credentials.ts";

/** The host's credentials and, on one host, the cluster's authority. */
export const PKI_DIRECTORY = `${STATE_DIRECTORY}/pki`;

/** Reads this host's credentials. Returns undefined if there are none, or if they cannot be used. */
export async function readCredentials(): Promise<Credentials | undefined> {
  return await new CredentialStore(PKI_DIRECTORY).read().catch(ignoring("invalid")); // they are replaced
}
