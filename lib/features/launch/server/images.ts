// SPDX-License-Identifier: GPL-2.0-or-later
import type { User } from "../../../model/access/principal.ts";
import type { LaunchImage } from "../../../model/api.gen.ts";
import type { Architecture } from "../../../model/architecture.ts";
import { VirtxError } from "../../../model/error.ts";
import { delay } from "../../../std/delay.ts";
import type { ImageCatalogue } from "../../../storage/images/image_catalogue.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import {
  DEFAULT_DISK_GIB,
  type Distribution,
  DISTRIBUTIONS,
  unlistedRelease,
  urlOf,
} from "../model/distributions.ts";
import { msg, safe } from "../../../model/message.ts";
import type { OwnersOf } from "../../../access/team_members.ts";
import { showWait } from "./progress.ts";
import { publishedImage } from "./published_image.ts";

const TURN_POLL_MS = 250;

/** The images that can be launched. A downloaded distribution is an ordinary image of the cluster. */
export class LaunchImages {
  readonly #downloading = new Set<string>();

  constructor(
    private readonly catalogue: ImageCatalogue,
    private readonly mirror: string | null,
    private readonly ownersOf: OwnersOf,
  ) {}

  /** @param architectures those of the cluster's hosts, in the order in which their releases are listed */
  async list(
    user: User | undefined,
    architectures: readonly Architecture[],
  ): Promise<readonly LaunchImage[]> {
    const stored = await this.catalogue.list();
    const releases = [...DISTRIBUTIONS];
    for (const { name } of stored) {
      const release = unlistedRelease(name);
      if (release && await this.catalogue.isOfficial(name)) releases.push(release);
    }
    const offered = architectures.flatMap((wanted) => releases.filter(({ arch }) => arch === wanted));
    const builtIn = offered.map((distribution) => {
      const { name, title, arch, user, diskGiB, imageFile } = distribution;
      const image = stored.find((one) => one.name === name);
      const disk = Math.max(diskGiB * 1024, image?.size ?? 0);
      const url = urlOf(distribution, imageFile, this.mirror);
      return { name, title, arch, user, disk, url, present: !!image };
    });
    const others = stored
      .filter(({ name, size, iso, vmdef }) =>
        size > 0 && !iso && !vmdef && builtIn.every((one) => one.name !== name)
      )
      .filter(({ owner }) => !owner || !user?.scope || this.ownersOf(user).includes(owner))
      .map(({ name, size, arch }) => (
        {
          name,
          title: name,
          ...arch && { arch },
          user: "user",
          disk: Math.max(DEFAULT_DISK_GIB * 1024, size),
          url: "",
          present: true,
        }
      ));
    return [...builtIn, ...others];
  }

  /**
   * The distribution of this name, if it has yet to be downloaded.
   * @throws VirtxError conflict: another user's upload has its name
   */
  async missing(name: string | undefined, user: User | undefined): Promise<Distribution | undefined> {
    const unlisted = unlistedRelease(name ?? "");
    const distribution = unlisted ?? DISTRIBUTIONS.find((one) => one.name === name);
    if (distribution === undefined) return undefined;
    const image = (await this.catalogue.list()).find((one) => one.name === name);
    // Only the names of listed releases are reserved.
    if (!unlisted && image?.owner && !(user && this.ownersOf(user).includes(image.owner))) {
      throw new VirtxError(
        "conflict",
        msg`Image "${name}" is another user's upload, not the official ${safe(distribution.title)}; an
          administrator can delete it: [virtx image delete ${name}]`,
      );
    }
    return image ? undefined : distribution;
  }

  /** Launches on one host share a download. Of two hosts, the first to finish provides the image. */
  async provide(distribution: Distribution, control: OperationControl): Promise<void> {
    const { name, title } = distribution;
    showWait(control, `the download of ${title}`);
    while (this.#downloading.has(name)) await delay(TURN_POLL_MS, control.signal);
    this.#downloading.add(name);
    try {
      if (await this.missing(name, undefined)) await this.#download(distribution, control);
    } catch (error) {
      const isDuplicate = error instanceof VirtxError && error.kind === "duplicate";
      if (!isDuplicate || await this.missing(name, undefined)) throw error;
    } finally {
      this.#downloading.delete(name);
    }
    if (unlistedRelease(name) && !await this.catalogue.isOfficial(name)) {
      throw new VirtxError(
        "conflict",
        msg`Image "${name}" was added meanwhile, and is not the official ${safe(title)}`,
      );
    }
  }

  async #download(distribution: Distribution, control: OperationControl): Promise<void> {
    const { name, title, arch } = distribution;
    const published = await publishedImage(distribution, this.mirror, control.signal);
    const beganMs = performance.now();
    await this.catalogue.add(
      { name, arch, ...published },
      {
        isOfficial: true,
        signal: control.signal,
        progress(done, total) {
          if (done === total) return showWait(control, `the import of ${title}`);
          const rate = 1_000 * done / Math.max(1, performance.now() - beganMs);
          const timeleft = rate > 0 && total > done ? Math.round(1_000 * (total - done) / rate) : 0;
          control.follow(() => ({ done, total, rate, timeleft }));
        },
      },
    );
  }
}
