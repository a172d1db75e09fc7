// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";

/** The certificates in a text that a user has given, such as one beside its successor. It skips all else. */
export function certificatesIn(text: string): readonly X509Certificate[] {
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return blocks.flatMap((block) => {
    try {
      return new X509Certificate(block);
    } catch {
      return [];
    }
  });
}
