// SPDX-License-Identifier: GPL-2.0-or-later
import type { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";

/**
 * 2011: OVMF_VARS_4M.ms.fd of Debian 12. 2023: the same after virt-fw-vars 24.11 has added its three CAs of
 * that year.
 */
export function variablesWithCas(year: 2011 | 2023): Buffer {
  return gunzipSync(Deno.readFileSync(new URL(`../fixtures/uefi/cas-${year}.fd.gz`, import.meta.url)));
}
