// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fault, Health } from "../../../diagnostics/health.ts";
import { msg, safe } from "../../../model/message.ts";
import { filesOutsideBackups } from "../../../domain_xml/unknown_files.ts";
import { ifReadable } from "../../../domain_xml/xml/if_readable.ts";
import { readXml } from "../../../domain_xml/xml/read.ts";
import type { LocalDomain } from "../../../host/local_domains.ts";
import { omittedFilesText } from "../../../model/storage/backup.ts";
import { GapReports } from "../../../scheduler/jobs/gap_reports.ts";
import type { Manifest } from "../../../storage/backups/backup_manifest.ts";

export interface PartialBackupsOptions {
  readonly domains: () => Iterable<LocalDomain>;
  /** That of a VM's latest backup. */
  readonly latestManifest: (vm: string) => Promise<Manifest | undefined>;
  readonly health: Health | undefined;
}

/**
 * Reports this host's VMs whose latest backup lacks a file that their definition still names. Only the
 * backups of VMs with such a file are read.
 */
export class PartialBackups {
  readonly #o: PartialBackupsOptions;
  readonly #reports: GapReports;
  /** The paths that each definition names, by its summary, so that it is parsed only once. */
  readonly #paths = new WeakMap<LocalDomain["summary"], readonly string[]>();

  constructor(options: PartialBackupsOptions) {
    this.#o = options;
    this.#reports = new GapReports(options.health);
  }

  async report(): Promise<void> {
    const faults = new Map<string, Fault>();
    for (const domain of [...this.#o.domains()]) {
      const paths = this.#pathsOf(domain);
      if (paths.length === 0) continue;
      const manifest = await this.#o.latestManifest(domain.uuid);
      const files = manifest?.omittedFiles?.filter(({ path }) => paths.includes(path)) ?? [];
      if (files.length === 0) continue;
      const reason = msg`its latest backup lacks ${safe(omittedFilesText(files))}`;
      faults.set(domain.uuid, { code: "backup_partial", subject: `vm:${domain.uuid}`, reason });
    }
    this.#reports.replace("backup_partial", faults);
  }

  #pathsOf(domain: LocalDomain): readonly string[] {
    const known = this.#paths.get(domain.summary);
    if (known !== undefined) return known;
    const { xml } = domain;
    if (xml === undefined) return [];
    const paths = ifReadable(() => filesOutsideBackups(readXml(xml, "domain")))?.map(({ path }) => path) ??
      [];
    this.#paths.set(domain.summary, paths);
    return paths;
  }
}
