// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import * as z from "zod";
import { VirtxError } from "../model/error.ts";
import { readPrivateFile, replacePrivateFile } from "../posix/private_file.ts";
import type { Clock } from "../std/clock.ts";
import { parseIfJson } from "../std/json.ts";
import { EARLIER_MS } from "./host_certificate.ts";

const Issued = z.array(z.object({
  /** The UUID of the host. */
  host: z.string(),
  serial: z.string(),
  /** UTC milliseconds. */
  issued: z.int(),
  validUntil: z.int(),
}));
export type Issued = Readonly<z.output<typeof Issued>>;

/**
 * The certificates that the authority has issued and that have not expired. They can only be revoked by their
 * serial numbers (RFC 5280 §5.1.2.6). Hosts without the authority remember those that they have met, in case
 * one of them gets it from a backup that lacks the latest.
 */
export class IssuedCertificates {
  /** The file that lists them. */
  readonly path: string;
  readonly #clock: Clock;

  /** @param directory that of the authority */
  constructor(directory: string, clock: Clock) {
    this.path = `${directory}/issued.json`;
    this.#clock = clock;
  }

  /** Remembers certificates of a host, as PEM. @throws VirtxError invalid, unavailable */
  async add(host: string, certificates: readonly string[]): Promise<void> {
    await this.remember(certificates.map((pem) => {
      const { serialNumber, validFrom, validTo } = new X509Certificate(pem);
      const issued = Date.parse(validFrom) + EARLIER_MS;
      return { host, serial: serialNumber, issued, validUntil: Date.parse(validTo) };
    }));
  }

  /** Adds those that are not known yet. @throws VirtxError as {@link add} */
  async remember(certificates: Iterable<Issued[number]>): Promise<void> {
    const known = await this.#read();
    const all = new Map(known.map((certificate) => [certificate.serial, certificate]));
    for (const { host, serial, issued, validUntil } of certificates) {
      const id = serial.toLowerCase();
      if (!all.has(id)) all.set(id, { host, serial: id, issued, validUntil });
    }
    if (all.size === known.length) return;
    await replacePrivateFile(this.path, JSON.stringify([...all.values()]) + "\n");
  }

  /** Adds what the file of another host has. @throws VirtxError as {@link add} */
  async merge(text: string): Promise<void> {
    await this.remember(this.#parse(text));
  }

  /** Those that are revoked. @throws VirtxError as {@link add} */
  async revoked(isRevoked: (certificate: Issued[number]) => boolean): Promise<Issued> {
    return (await this.#read()).filter(isRevoked);
  }

  async #read(): Promise<Issued> {
    const text = await readPrivateFile(this.path);
    return text === undefined ? [] : this.#parse(text);
  }

  #parse(text: string): Issued {
    const all = Issued.safeParse(parseIfJson(text)).data;
    if (all === undefined) throw new VirtxError("invalid", `${this.path} is damaged: remove it`);
    const now = this.#clock();
    return all.filter(({ validUntil }) => validUntil > now);
  }
}
