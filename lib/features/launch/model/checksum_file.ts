// SPDX-License-Identifier: GPL-2.0-or-later
import type { Distribution } from "./distributions.ts";

const GNU_LINE = /^(?<digest>[\da-f]{64}|[\da-f]{128}) [ *]?(?<file>\S+)$/i;
const BSD_LINE = /^SHA(?:256|512) \((?<file>\S+)\) = (?<digest>[\da-f]{64}|[\da-f]{128})$/i;

/** The image's digest in a checksum file. Comments and a PGP signature are skipped. */
export function digestIn(
  text: string,
  { imageFile, checksumFile }: Pick<Distribution, "imageFile" | "checksumFile">,
): string | undefined {
  const entries = text.split("\n").map((line) => line.trim())
    .map((line) => (GNU_LINE.exec(line) ?? BSD_LINE.exec(line))?.groups).filter((entry) =>
      entry !== undefined
    );
  // An image's own checksum file may name the dated build that the image is a link to.
  const isOwnFile = checksumFile.startsWith(imageFile) && entries.length === 1;
  return entries.find(({ file }) => isOwnFile || file === imageFile)?.digest;
}
