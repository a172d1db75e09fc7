// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../diagnostics/log.ts";
import { forLibvirt } from "../domain_xml/host/older_libvirt.ts";
import { DomainSchema } from "../domain_xml/host/schema.ts";
import { type Losses, lossesOf, type Stripped, withoutUnknown } from "../domain_xml/host/unknown_settings.ts";
import { ifReadable } from "../domain_xml/xml/if_readable.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { dotted } from "../model/version_number.ts";
import { isAgainstSchema } from "./bindings/domain.ts";

const DIRECTORY = "/usr/share/libvirt/schemas";

/** A definition as this host's libvirt can take it. With a `refusal`, it is unchanged. */
export interface Fitted extends Losses {
  readonly xml: string;
}

/** Fits definitions that a newer libvirt has written to the schema of this host's. */
export class HostSchema {
  #loaded: { readonly version: number; readonly schema: Promise<DomainSchema | undefined> } | undefined;

  /** @param version returns libvirt's, which an upgrade changes while virtxd runs */
  constructor(private readonly version: () => number, private readonly log: Logger) {}

  /** For a definition from the registry, a backup or the trash. The caller reports the losses. */
  async fit(xml: string): Promise<Fitted> {
    const stripped = await this.#strip(xml);
    const losses = lossesOf(stripped.lost, this.#name);
    return { ...losses, xml: losses.refusal === undefined ? stripped.xml : xml };
  }

  /** What a VM loses by a migration from another libvirt. libvirt itself skips unknown settings silently. */
  async losses(source: { readonly version: number; readonly settings: readonly string[] }): Promise<Losses> {
    if (source.version <= this.version()) return {};
    const schema = await this.#schema();
    return lossesOf(source.settings.filter((path) => schema?.knows(path) === false), this.#name);
  }

  /**
   * Calls `define`. If the schema refuses the definition, tries again without what means nothing.
   * @throws VirtxError of `define`, with the names of other unknown settings
   */
  async defining<T>(given: string, define: (xml: string) => Promise<T>): Promise<T> {
    const xml = forLibvirt(given, this.version());
    try {
      return await define(xml);
    } catch (error) {
      if (!isAgainstSchema(error)) throw error;
      const { xml: stripped, lost } = await this.#strip(xml);
      if (lost.length > 0) throw VirtxError.wrap(error, `${this.#name} does not support ${lost.join(", ")}`);
      if (stripped === xml) throw error;
      return await define(stripped);
    }
  }

  get #name(): string {
    return `libvirt ${dotted(this.version())}`;
  }

  async #strip(xml: string): Promise<Stripped> {
    const schema = await this.#schema();
    const stripped = schema && ifReadable(() => withoutUnknown(xml, (path) => schema.knows(path)));
    return stripped ?? { xml, lost: [] };
  }

  /** Undefined if it cannot be read. libvirt's validation then decides alone. */
  #schema(): Promise<DomainSchema | undefined> {
    const version = this.version();
    if (this.#loaded?.version === version) return this.#loaded.schema;
    const schema = DomainSchema.read((name) => Deno.readTextFile(`${DIRECTORY}/${name}`)).catch((error) => {
      this.log.warn("cannot read libvirt's schema", { version: dotted(version), error: errorMessage(error) });
      return undefined;
    });
    this.#loaded = { version, schema };
    return schema;
  }
}
