// SPDX-License-Identifier: GPL-2.0-or-later
import "reflect-metadata"; // @peculiar/x509 fails without it
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  type JsonGeneralName,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
  X509CrlGenerator,
} from "@peculiar/x509";
import { createPrivateKey, createPublicKey } from "node:crypto";
import { VirtxError } from "../model/error.ts";
import { EARLIER_MS, organisationOf, uriOfHost, uriOfSigningKey } from "./host_certificate.ts";

/** ECDSA on P-256, because browsers refuse servers with Ed25519 certificates. */
const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

const DAY_MS = 86_400_000;
const AUTHORITY_DAYS = 3_650;
/** Hosts renew their certificates at two thirds of this time. */
export const HOST_DAYS = 30;

/**
 * The common names of the two authorities, which have the same key: that of hosts, and that of QEMU
 * processes.
 */
const HOSTS = "hosts", QEMU = "migration";

/** The certificate authority of a cluster's hosts, as PEM. Whoever has the key can become any host. */
export interface Authority {
  readonly certificate: string;
  /** PKCS #8. */
  readonly key: string;
}

/** The certificates that no longer count, as PEM. */
export interface RevocationLists {
  /** The list of host certificates, for libvirt. */
  readonly hosts: string;
  /** The list of the certificates of QEMU processes. */
  readonly qemu: string;
}

/** What a host wants to have certified. The signer decides everything else. */
export interface HostRequest {
  /** The host's UUID. */
  readonly host: string;
  readonly names: readonly string[];
  /** IPv4 and IPv6 addresses. */
  readonly addresses: readonly string[];
  /** The public key for TLS: P-256, SPKI as PEM. */
  readonly tlsKey: string;
  /** The public key for signatures: Ed25519, SPKI as PEM. */
  readonly signingKey: string;
}

/**
 * Makes the authority of a new cluster. This module needs 20 MB of memory, so only programs and Workers that
 * end soon import it.
 */
export async function foundAuthority(cluster: string, now: number): Promise<Authority> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const name = `O=${organisationOf(cluster)}, CN=${HOSTS}`;
  const certificate = await certifyAuthority(name, keys, now);
  const key = new Uint8Array(await crypto.subtle.exportKey("pkcs8", keys.privateKey));
  return {
    certificate: certificate.toString("pem") + "\n",
    key: String(
      createPrivateKey({ key: key.toBase64(), format: "der", type: "pkcs8", encoding: "base64" })
        .export({ format: "pem", type: "pkcs8" }),
    ),
  };
}

/**
 * Certifies a host. Returns the certificate as PEM.
 * @throws VirtxError invalid if a key is not of the expected type
 */
export async function certifyHost(authority: Authority, request: HostRequest, now: number): Promise<string> {
  return await certify(authority, request, [
    uriOfHost(request.host),
    uriOfSigningKey(createPublicKey(request.signingKey)),
  ], now);
}

/**
 * Certifies a host and its QEMU processes. Both certificates have the same serial number, so that other hosts
 * can revoke both after they have seen one.
 * @throws VirtxError invalid if a key is not of the expected type
 */
export async function certifyBoth(
  authority: Authority,
  request: HostRequest & { readonly qemuKey: string },
  now: number,
): Promise<{ readonly certificate: string; readonly qemu: Awaited<ReturnType<typeof certifyQemu>> }> {
  const certificate = await certifyHost(authority, request, now);
  const { serialNumber } = new X509Certificate(certificate);
  const qemu = await certifyQemu(authority, { ...request, tlsKey: request.qemuKey }, now, serialNumber);
  return { certificate, qemu };
}

/**
 * Certifies the QEMU processes of a host, for the connections over which guests migrate. A guest that breaks
 * out of its QEMU can read their key, so nothing but another QEMU may accept it. Therefore they have an
 * authority of their own: the key of the cluster's authority under another name, which has to match as well
 * (RFC 5280 §6.1.3).
 * @throws VirtxError invalid if the key is not of the expected type
 */
export async function certifyQemu(
  authority: Authority,
  request: Omit<HostRequest, "signingKey">,
  now: number,
  serial?: string,
): Promise<{ readonly trusted: string; readonly certificate: string }> {
  const trusted = await certifyQemuAuthority(authority, now);
  const certificate = await certify({ certificate: trusted, key: authority.key }, request, [], now, serial);
  return { trusted, certificate };
}

/** Certifies the authority of QEMU processes, see {@link certifyQemu}. Returns its certificate as PEM. */
export async function certifyQemuAuthority(authority: Authority, now: number): Promise<string> {
  const own = new X509Certificate(authority.certificate);
  const [organisation = ""] = own.subjectName.getField("O");
  const keys = {
    publicKey: await own.publicKey.export(ALGORITHM, ["verify"]),
    privateKey: await signingKeyOf(authority),
  };
  const certificate = await certifyAuthority(`O=${organisation}, CN=${QEMU}`, keys, now);
  return certificate.toString("pem") + "\n";
}

/**
 * Makes the lists by which libvirt and QEMU refuse certificates that have not expired (RFC 5280 §5), as PEM.
 * @param serials in hexadecimal digits
 */
export async function revokeCertificates(
  authority: Authority,
  serials: readonly string[],
  now: number,
): Promise<RevocationLists> {
  const [organisation = ""] = new X509Certificate(authority.certificate).subjectName.getField("O");
  const signingKey = await signingKeyOf(authority);
  const listOf = async (name: string) => {
    const list = await X509CrlGenerator.create({
      issuer: `O=${organisation}, CN=${name}`,
      thisUpdate: new Date(now - EARLIER_MS),
      nextUpdate: new Date(now + AUTHORITY_DAYS * DAY_MS),
      entries: serials.map((serialNumber) => ({ serialNumber, revocationDate: new Date(now) })),
      signingAlgorithm: ALGORITHM,
      signingKey,
      extensions: [await AuthorityKeyIdentifierExtension.create(new X509Certificate(authority.certificate))],
    });
    return list.toString("pem") + "\n";
  };
  return { hosts: await listOf(HOSTS), qemu: await listOf(QEMU) };
}

/** The certificate of an authority, which it signs itself. */
async function certifyAuthority(name: string, keys: CryptoKeyPair, now: number): Promise<X509Certificate> {
  return await X509CertificateGenerator.create({
    serialNumber: newSerial(),
    subject: name,
    issuer: name,
    ...lifeOf(AUTHORITY_DAYS, now),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: keys.privateKey,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
}

/** @throws VirtxError invalid */
async function certify(
  authority: Authority,
  request: Omit<HostRequest, "signingKey">,
  uris: readonly string[],
  now: number,
  serial = newSerial(),
): Promise<string> {
  const issuer = new X509Certificate(authority.certificate);
  const publicKey = await crypto.subtle.importKey(
    "spki",
    derOf(request.tlsKey, "ec"),
    ALGORITHM,
    true,
    ["verify"],
  ).catch((cause) => {
    throw new VirtxError("invalid", "The host's TLS key is not a P-256 key", { cause });
  });
  const names: JsonGeneralName[] = [
    ...request.names.map((value) => ({ type: "dns" as const, value })),
    ...request.addresses.map((value) => ({ type: "ip" as const, value })),
    ...uris.map((value) => ({ type: "url" as const, value })),
  ];
  const extensions: Extension[] = [
    await AuthorityKeyIdentifierExtension.create(issuer),
    await SubjectKeyIdentifierExtension.create(publicKey),
    new BasicConstraintsExtension(false, undefined, true),
    // GnuTLS, and so libvirt, refuses a critical usage without keyEncipherment, with keys on curves as well.
    new KeyUsagesExtension(KeyUsageFlags.digitalSignature | KeyUsageFlags.keyEncipherment, true),
    new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth]),
    new SubjectAlternativeNameExtension(names),
  ];
  const certificate = await X509CertificateGenerator.create({
    serialNumber: serial,
    subject: [...issuer.subjectName.getField("O").map((O) => ({ O: [O] })), { CN: [request.host] }],
    issuer: issuer.subject,
    ...lifeOf(HOST_DAYS, now),
    signingAlgorithm: ALGORITHM,
    publicKey,
    signingKey: await signingKeyOf(authority),
    extensions,
  });
  return certificate.toString("pem") + "\n";
}

async function signingKeyOf({ key }: Authority): Promise<CryptoKey> {
  return await crypto.subtle.importKey("pkcs8", privateDerOf(key), ALGORITHM, false, ["sign"]);
}

function lifeOf(days: number, now: number): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(now - EARLIER_MS), notAfter: new Date(now + days * DAY_MS) };
}

/** 128 random bits (RFC 5280 §4.1.2.2). The first byte keeps the number positive and its length constant. */
function newSerial(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  bytes[0] = 0x40 | ((bytes[0] ?? 0) & 0x3f);
  return bytes.toHex();
}

/** @throws VirtxError invalid */
function derOf(pem: string, type: "ec"): Uint8Array<ArrayBuffer> {
  const key = createPublicKey(pem);
  if (key.asymmetricKeyType !== type) {
    throw new VirtxError("invalid", `The host's TLS key is not of type ${type}`);
  }
  return new Uint8Array(key.export({ format: "der", type: "spki" }));
}

function privateDerOf(pem: string): Uint8Array<ArrayBuffer> {
  return new Uint8Array(createPrivateKey(pem).export({ format: "der", type: "pkcs8" }));
}
