// SPDX-License-Identifier: GPL-2.0-or-later
import "reflect-metadata"; // @peculiar/x509 fails without it
import {
  BasicConstraintsExtension,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { createPrivateKey } from "node:crypto";
import type { ClientIdentity } from "../../../../lib/http/transport.ts";
import { newTlsKey } from "../../../../lib/pki/credentials.ts";
import { publicPem } from "./credentials.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const DAY_MS = 86_400_000;

/** A certificate of an organisation, with its key. */
export interface Certified extends ClientIdentity {
  readonly name: string;
}

/** Makes the certificate of a person, or without `by` that of an authority. */
export async function certified(
  name: string,
  { by, key = newTlsKey(), isAuthority = by === undefined, until = Date.now() + DAY_MS, names }: {
    /** IP addresses, for a server. */
    readonly names?: readonly string[];
    readonly by?: Certified;
    readonly key?: string;
    readonly isAuthority?: boolean;
    /** UTC milliseconds. It is valid for two days before that. */
    readonly until?: number;
  } = {},
): Promise<Certified> {
  const signing = createPrivateKey(by?.key ?? key).export({ format: "der", type: "pkcs8" });
  const certificate = await X509CertificateGenerator.create({
    subject: `CN=${name}`,
    issuer: `CN=${by?.name ?? name}`,
    notBefore: new Date(until - 2 * DAY_MS),
    notAfter: new Date(until),
    signingAlgorithm: ALGORITHM,
    publicKey: Uint8Array.fromBase64(publicPem(key).replace(/-----.*-----/g, "")),
    signingKey: await crypto.subtle.importKey("pkcs8", new Uint8Array(signing), ALGORITHM, false, ["sign"]),
    extensions: [
      new BasicConstraintsExtension(isAuthority, undefined, true),
      ...names
        ? [new SubjectAlternativeNameExtension(names.map((value) => ({ type: "ip" as const, value })))]
        : [],
    ],
  });
  return { name, cert: `${certificate.toString("pem")}\n`, key };
}
