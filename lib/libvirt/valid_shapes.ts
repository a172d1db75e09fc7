// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";

/** How many shapes are remembered. */
const SHAPES_MAX = 256;

/**
 * What tells similar VMs apart. Wherever the schema accepts one text that matches a pattern, it accepts all:
 * metadata is free-form, and the rest are plain values of their types.
 */
const INDIVIDUAL: readonly RegExp[] = [
  /(?<=<metadata>).*?(?=<\/metadata>)/gs,
  /(?<=<(?:title|description)>)[^<\n\r]+(?=<)/g,
  /(?<=<(?:memory|currentMemory) unit="MiB">)[1-9]\d{0,8}(?=<)/g,
  /(?<=<source file="\/)[\w./-]+(?=")/g,
  /(?<=<mac address="52:54:00)(?::[0-9a-f]{2}){3}(?=")/g,
  /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g,
];

/**
 * The definitions that libvirt's schema has accepted, apart from their individual values. libvirt compiles
 * the schema anew for each validation, which takes several times as long as the rest of defining a domain.
 */
export class ValidShapes {
  readonly #known = new Set<string>();

  /**
   * Calls `define`, and tells it whether the definition needs validation.
   * @param version libvirt's, since each has its own schema
   */
  async defining<T>(xml: string, version: number, define: (validates: boolean) => Promise<T>): Promise<T> {
    // Comments and CDATA could look like the elements above.
    if (/<[!?]/.test(xml)) return await define(true);
    // No XML contains a NUL, so it cannot stand for itself. Only a hash is kept, because of passwords.
    const shape = INDIVIDUAL.reduce((text, pattern) => text.replace(pattern, "\0"), xml);
    const key = createHash("sha256").update(`${version} ${shape}`).digest("base64");
    const defined = await define(!this.#known.has(key));
    this.#known.delete(key);
    this.#known.add(key);
    const [oldest = ""] = this.#known;
    if (this.#known.size > SHAPES_MAX) this.#known.delete(oldest);
    return defined;
  }
}
