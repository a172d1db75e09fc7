// SPDX-License-Identifier: GPL-2.0-or-later
import type { X509Certificate } from "node:crypto";
import { errorMessage, VirtxError } from "../../model/error.ts";
import type { Credentials } from "../../pki/credentials.ts";
import { readHostCertificate, scopeOf } from "../../pki/host_certificate.ts";
import { connectTls, peerCertificate } from "../../pki/peer_certificate.ts";
import { dayOf } from "../../std/clock.ts";
import { KNOCK_MS, OPEN_MS, unreachable } from "./reach.ts";

/** The port of libvirt daemons for TLS. */
const LIBVIRT_TLS_PORT = 16_514;

const LISTENS = "is libvirtd-tls.socket (or virtproxyd-tls.socket) enabled there? virtxd join enables it";

/** The credentials with which this host proves its identity. */
export type Identity = Pick<
  Credentials,
  "cluster" | "trusted" | "certificate" | "key" | "validUntil" | "qemu"
>;

/**
 * Checks that a libvirt daemon of the same cluster accepts this host's certificate. It confirms that with a
 * first byte. libvirt's own errors about certificates give no advice, and virConnectOpen has no timeout.
 *
 * @param port the daemon's port, for tests
 * @throws VirtxError unreachable, with advice on how to fix it
 */
export async function knockWithTls(
  host: string,
  identity: Identity,
  port = LIBVIRT_TLS_PORT,
): Promise<void> {
  const at = `at ${host} port ${port}`;
  const { promise: ended, resolve, reject } = Promise.withResolvers<void>();
  let phase: "connecting" | "greeting" | "accepted" = "connecting";
  const daemon = connectTls({
    host,
    port,
    ca: identity.trusted,
    cert: identity.certificate,
    key: identity.key,
    rejectUnauthorized: false, // nothing is sent, and the certificate tells more than the error
  });
  const failIn = (ms: number, what: string, advice: string): ReturnType<typeof setTimeout> =>
    setTimeout(() => reject(unreachable(`${what} within ${ms / 1000} s; ${advice}`)), ms);
  let timer = failIn(KNOCK_MS, `${at} nothing answers`, "is there a firewall?");
  daemon.once("connect", () => {
    phase = "greeting";
    clearTimeout(timer);
    timer = failIn(OPEN_MS, `what listens ${at} does not answer`, "does libvirtd hang?");
  });
  daemon.once("secureConnect", () => {
    phase = "accepted";
    if (daemon.authorized) return;
    reject(unreachable(`${at} ${objectionTo(peerCertificate(daemon), identity, Date.now())}`));
  });
  daemon.once("data", () => resolve());
  const fail = (reason: string) => {
    if (phase === "connecting") reject(unreachable(`nothing listens ${at} (${reason}); ${LISTENS}`));
    else if (phase === "greeting") reject(unreachable(`what listens ${at} does not speak TLS (${reason})`));
    else reject(unreachable(`the libvirt ${at} refuses ${refused(identity, Date.now())}`));
  };
  daemon.once("error", (error) => fail(errorMessage(error)));
  daemon.once("close", () => fail("it closed the connection"));
  try {
    await ended;
  } finally {
    clearTimeout(timer);
    daemon.destroy();
  }
}

/** Why QEMU can neither send nor receive guests, or undefined if it can. */
export function qemuProblem({ qemu }: Identity, now: number): string | undefined {
  if (qemu === undefined) return "has no certificate yet; /readyz of that host shows why";
  const { validUntil } = scopeOf(qemu.certificate);
  return validUntil > now ? undefined : `has a certificate that expired on ${dayOf(validUntil)}`;
}

/** What is wrong with the certificate of another host, and what helps. */
function objectionTo(certificate: X509Certificate | undefined, { cluster }: Identity, now: number): string {
  let told;
  try {
    told = readHostCertificate(new Uint8Array(certificate?.raw ?? []));
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
  }
  if (told?.cluster !== cluster) {
    return "is a libvirt with a certificate that is not of this cluster; virtxd join makes that host a member";
  }
  if (told.validUntil <= now) {
    return `is a libvirt whose certificate expired on ${dayOf(told.validUntil)}; virtxd join there renews it`;
  }
  if (told.validFrom > now) {
    return `is a libvirt whose certificate is not valid before ${dayOf(told.validFrom)}; ` +
      "the clock there or here is wrong";
  }
  return `is the libvirt of host ${told.host}, whose certificate is not for this address, or of a CA that ` +
    "this host does not trust; /readyz there shows more";
}

/** Why another host refuses this one. */
function refused({ validUntil }: Identity, now: number): string {
  return validUntil <= now
    ? `this host's certificate, which expired on ${dayOf(validUntil)}; virtxd join here renews it`
    : "this host's certificate; is the clock there right, and does it still count this host as a member?";
}
