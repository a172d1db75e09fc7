// SPDX-License-Identifier: GPL-2.0-or-later
import { once } from "../../../../std/once.ts";
import type { Track } from "../plans.ts";
import type { BackupService } from "../service.ts";
import type { Puller } from "./puller.ts";
import type { Receipts } from "./receipts.ts";
import type { VaultHost } from "./site.ts";
import type { Vaults } from "./vaults.ts";

/** Loads the code for vaults when this host first has or is one. */
export class VaultService {
  readonly load: () => Promise<Vaults>;
  readonly objects: VaultHost["vaults"];
  readonly #receipts: () => Promise<Receipts>;
  #puller: Puller | undefined;
  #hadVaults = false;

  constructor(service: Pick<BackupService, "parts" | "backups">, host: VaultHost) {
    this.objects = host.vaults;
    // Apart from the rest, because every host of a source reads them.
    this.#receipts = once(async () =>
      new (await import("./receipts.ts")).Receipts({ ...await service.parts(), ...host })
    );
    this.load = once(async () => {
      const { Vaults } = await import("./vaults.ts");
      const { SourceLink } = await import("./link.ts");
      return new Vaults({
        ...await service.parts(),
        ...host,
        connect: (options) => new SourceLink(options),
        backups: await service.backups(),
      }, await this.#receipts());
    });
  }

  /** Whether this host is a vault, or has been one since its start. */
  get hasSources(): boolean {
    return this.#puller !== undefined || this.objects.cached.values().some(({ source }) => source);
  }

  /** Begins the pulls that are due, and reports the problems of sources. */
  async pull(track: Track): Promise<void> {
    this.#puller ??= (await this.load()).puller;
    await this.#puller.tick(track);
  }

  /** Reports what this cluster's vaults have found, and those that have fallen silent. */
  async reportReceipts(): Promise<void> {
    this.#hadVaults ||= this.objects.cached.values().some(({ keyDigest }) => keyDigest);
    if (this.#hadVaults) await (await this.#receipts()).report();
  }

  /** The name of a VM whose backups this host has pulled. */
  nameOf(vm: string): string | undefined {
    return this.#puller?.nameOf(vm);
  }

  rules(field: "verify" | "test"): ReturnType<Puller["rules"]> | undefined {
    return this.#puller?.rules(field);
  }
}
