// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { type OfferedImage, offeredImages } from "../../client/simplestreams.ts";
import { VirtxError } from "../../model/error.ts";
import { didYouMean } from "../../model/suggest.ts";
import type { Input } from "../core/input.ts";

/** The images in the catalogue of the cluster, for the architecture of --arch. */
export async function catalogueImages(cluster: Cluster, input: Input): Promise<readonly OfferedImage[]> {
  const { catalogue } = await cluster.call("GET /defaults");
  if (catalogue !== "") return await offeredImages(catalogue, input.string("arch") ?? "amd64");
  throw new VirtxError(
    "not_found",
    "This cluster has no image catalogue; set one with virtx image catalogue set",
  );
}

/** The one with this name or alias. @throws VirtxError not_found; invalid: several have the alias */
export function chooseImage(images: readonly OfferedImage[], wanted: string): OfferedImage {
  const [image, ...others] = images.filter(({ name, aliases }) =>
    name === wanted || aliases.includes(wanted)
  );
  if (image === undefined) {
    const hint = didYouMean(wanted, images.flatMap(({ name, aliases }) => [name, ...aliases]));
    throw new VirtxError("not_found", `The catalogue has no image "${wanted}"${hint}`);
  }
  if (others.length === 0) return image;
  throw new VirtxError(
    "invalid",
    `"${wanted}" may be ${[image, ...others].map(({ name }) => name).join(" or ")}`,
  );
}
