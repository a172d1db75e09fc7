// SPDX-License-Identifier: GPL-2.0-or-later
import type { SiteCertificate } from "../pki/site_certificate.ts";
import { regularly } from "../std/regularly.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { StartContext } from "./start_context.ts";

/** Polled, because ACME clients replace files and symbolic links in many ways. */
const RELOAD_MS = 10_000;
/** The start does not wait for files on a hung mount. */
const FIRST_LOAD_MS = 2_000;

/** Keeps the site's certificate current, if there is one. */
export async function openSiteCertificate(
  held: AsyncDisposableStack,
  { config: { tlsCertificate: certificateFile, tlsKey }, credentials, clock, health, log }: StartContext,
): Promise<SiteCertificate | undefined> {
  if (certificateFile === null && tlsKey === null) return undefined;
  if (certificateFile === null || credentials === undefined) {
    const reason = credentials ? "tls-key needs tls-certificate" : "tls-certificate needs a secure cluster";
    return void health.report("site certificate", { code: "site_certificate", reason });
  }
  const { SiteCertificate } = await import("../pki/site_certificate.ts");
  const site = new SiteCertificate({
    certificateFile,
    keyFile: tlsKey ?? certificateFile,
    credentials,
    clock,
    health,
    log,
  });
  await settlesWithin(FIRST_LOAD_MS, held.use(regularly(RELOAD_MS, () => site.refresh())).run().idle);
  return site;
}
