// SPDX-License-Identifier: GPL-2.0-or-later
/** Credentials from VIRTX_TOKEN and VIRTX_CA_CERT, for pipelines. Nothing is stored. */
import { X509Certificate } from "node:crypto";
import type { Credentials } from "../../client/credentials.ts";
import { parseEndpoints } from "../../client/endpoint.ts";
import { VirtxError } from "../../model/error.ts";
import { reasonOf } from "../../posix/reason.ts";

type Environment = (name: string) => string | undefined;

/**
 * No message repeats a value: the variables may have been swapped, and pipelines keep logs.
 * @param servers separated by commas
 * @throws VirtxError bad_configuration
 */
export async function environmentLogin(
  env: Environment,
  servers: string | undefined,
): Promise<{ readonly endpoints: readonly string[]; readonly credentials: Credentials }> {
  const token = env("VIRTX_TOKEN")?.trim();
  if (!token) throw unusable("VIRTX_CA_CERT is set, but VIRTX_TOKEN is empty");
  if (!/^[!-~]+$/.test(token)) {
    throw unusable("VIRTX_TOKEN is not a token; create one with virtx token create");
  }
  const endpoints = parseEndpoints(servers ?? "", "https");
  // On a host's socket the token would be ignored, and its scope with it.
  if (endpoints.length === 0 || endpoints.some((endpoint) => !endpoint.startsWith("https:"))) {
    throw unusable(
      "With VIRTX_TOKEN, VIRTX_API_SERVER or --server must name hosts that are reached by HTTPS",
    );
  }
  const authorities = await environmentAuthorities(env);
  return { endpoints, credentials: { token, authorities, variable: "VIRTX_TOKEN" } };
}

/**
 * The certificates in VIRTX_CA_CERT or in the file that it names, as PEM. Empty if it is not set.
 * @throws VirtxError bad_configuration
 */
export async function environmentAuthorities(env: Environment): Promise<string> {
  const value = env("VIRTX_CA_CERT");
  if (!value) return "";
  const text = value.includes("-----BEGIN") ? value : await Deno.readTextFile(value).catch((cause) => {
    throw unusable(`Cannot read the file that VIRTX_CA_CERT names: ${reasonOf(cause)}`);
  });
  const blocks = [...text.matchAll(/-----BEGIN CERTIFICATE-----([^-]*)/g)];
  if (blocks.length === 0) throw unusable("VIRTX_CA_CERT must be the cluster's CA as PEM, or a file with it");
  return blocks.map(([, base64 = ""]) => certificateOf(base64)).join("");
}

/** The settings pages of CI systems turn line breaks into spaces, CRLF or a literal "\n". */
function certificateOf(base64: string): string {
  const lines = base64.replace(/\s|\\n/g, "").replace(/.{1,64}/g, "$&\n");
  const pem = `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`;
  try {
    new X509Certificate(pem);
    return pem;
  } catch {
    throw unusable("A certificate in VIRTX_CA_CERT is damaged or cut off");
  }
}

function unusable(message: string): VirtxError {
  return new VirtxError("bad_configuration", message);
}
