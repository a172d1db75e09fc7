// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../model/error.ts";
import { readClientAuthorities } from "../pki/client_certificate.ts";
import { CredentialStore } from "../pki/credentials.ts";
import { CurrentCredentials } from "../pki/current_credentials.ts";
import type { TrustedAuthorities } from "../pki/trusted_authorities.ts";
import { reasonOf } from "../posix/reason.ts";
import { formatAddress } from "../std/address.ts";
import type { Config } from "./settings.ts";
import type { Directories } from "./start_context.ts";
import { StartFailure, step } from "./start_failure.ts";
import { isLoopback } from "./value_types.ts";

/**
 * Reads the credentials of this host. Undefined if it is not secured: it has none, or does not use them.
 * @throws StartFailure
 */
export async function openCredentials(
  config: Config,
  { pki }: Pick<Directories, "pki">,
): Promise<CurrentCredentials | undefined> {
  if (config.insecure) {
    if (config.tlsMinimum === "1.2") return undefined;
    const problem = `There is no TLS with --insecure, but TLS ${config.tlsMinimum} is required`;
    throw new StartFailure("invalid", problem, "leave out --insecure, or tls-minimum");
  }
  const credentials = await step(
    `virtxd join replaces them; without ${pki} this host is on its own`,
    () => new CredentialStore(pki).read(),
  );
  const refused = listenProblem(config, credentials !== undefined);
  if (refused) throw new StartFailure("invalid", refused.problem, refused.hint);
  return credentials && new CurrentCredentials(credentials);
}

/**
 * Reads the authorities of people and programs. Undefined if there are none, or this host serves nobody by
 * TLS.
 * @throws StartFailure
 */
export async function openClientAuthorities(
  { clientCa, insecure }: Config,
  credentials: CurrentCredentials | undefined,
): Promise<TrustedAuthorities | undefined> {
  if (clientCa === null) return undefined;
  if (insecure) {
    const problem = "There is no TLS with --insecure, but client-ca is set";
    throw new StartFailure("invalid", problem, "leave out --insecure, or client-ca");
  }
  if (credentials === undefined) return undefined;
  const refusal = (why: string) =>
    new StartFailure(
      "invalid",
      `client-ca "${clientCa}" ${why}`,
      "give the certificate of the CA that signs those of your users and programs",
    );
  const text = await Deno.readTextFile(clientCa).catch((error) => {
    throw refusal(`cannot be read: ${reasonOf(error)}`);
  });
  try {
    return readClientAuthorities(text, credentials.current.trusted);
  } catch (error) {
    throw refusal(errorMessage(error));
  }
}

/**
 * Returns why the addresses of the configuration cannot or must not be served, or undefined if they may:
 * without credentials, whoever reaches one of them would control all VMs.
 */
function listenProblem(
  { listen, hostPort }: Config,
  isSecured: boolean,
): { readonly problem: string; readonly hint: string } | undefined {
  if (isSecured) {
    const same = listen.find(({ port }) => port === hostPort);
    return same && {
      problem: `Cannot listen on ${formatAddress(same)}: port ${hostPort} is reserved for cluster traffic`,
      hint: "choose another port for --listen, or for --host-port",
    };
  }
  const first = listen.find((address) => !isLoopback(address)) ?? listen[0];
  if (first === undefined) return undefined;
  const [whence, trusted] = isLoopback(first)
    ? ["by every user of this machine", "they are all trusted"]
    : ["from other machines", "that network is trusted"];
  return {
    problem: `${
      formatAddress(first)
    } can be reached ${whence}, and this host has no credentials to protect it`,
    hint: "virtxd init creates a secure cluster, and virtxd join adds this host to one; or pass --insecure " +
      `if ${trusted}`,
  };
}

/**
 * Other hosts know this one by its host UUID, and would refuse the certificate of another one.
 * @throws StartFailure if the machine has a new UUID, or its disk was copied from another host
 */
export function requireOwn(credentials: CurrentCredentials | undefined, hostUuid: string): void {
  const certified = credentials?.current.host ?? hostUuid;
  if (certified === hostUuid) return;
  throw new StartFailure(
    "invalid",
    `The credentials belong to host ${certified}, but this is host ${hostUuid}`,
    "run virtxd join to issue new ones for this host",
  );
}
