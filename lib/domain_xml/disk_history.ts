// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The record of the paths that a VM's disks have had; see model/definition/former_paths.ts.
 */
import { withUnrecordedPaths } from "../model/definition/former_paths.ts";
import { allDisks, type Disk, type FormerPath, isWritten, type Vmdef } from "../model/vm.ts";
import { markChange, readMark, withMark } from "./marks.ts";
import { parseDomainXml } from "./parse.ts";

/** A disk that is restored every night must not grow the definition. Its first path always stays. */
const PATHS_PER_DISK = 16;

/** The former paths of the disks that a VM has now, oldest first. */
export function formerDiskPaths(xml: string | undefined, def: Vmdef): readonly FormerPath[] {
  const disks = allDisks(def);
  return withUnrecordedPaths(def, readHistory(xml)).filter((former) =>
    disks.some(({ id, path }) => id === former.id && path !== former.path)
  );
}

/** Gives a VM's definition the history in an earlier one, and the paths that its disks have left since. */
export function withDiskHistory(xml: string, earlierXml: string): string {
  const text = historyText(writtenDisks(xml), [...readHistory(earlierXml), ...writtenDisks(earlierXml)]);
  return text === readMark(xml, "diskHistory") ? xml : withMark(xml, "diskHistory", text);
}

/** The change that adds former paths to a VM's history (virDomainSetMetadata). */
export function historyChange(xml: string, added: readonly FormerPath[]): ReturnType<typeof markChange> {
  return markChange("diskHistory", historyText(writtenDisks(xml), [...readHistory(xml), ...added]));
}

/** The same, for a definition that is not stored yet. */
export function withFormerPaths(xml: string, added: readonly FormerPath[]): string {
  return withMark(xml, "diskHistory", historyText(writtenDisks(xml), [...readHistory(xml), ...added]));
}

function historyText(
  disks: readonly Disk[],
  formers: readonly Pick<Disk, "id" | "path">[],
): string | undefined {
  const history = disks.flatMap(({ id = "", path }) => {
    const own = formers.filter((former) => former.id === id && former.path !== path);
    const paths = [...new Set(own.map((former) => former.path))];
    paths.splice(1, Math.max(0, paths.length - PATHS_PER_DISK));
    return paths.map((former): [string, string] => [id, former]);
  });
  // As a query string, it has no path that a search of the definitions would take for a disk in use.
  return new URLSearchParams(history).toString() || undefined;
}

function readHistory(xml: string | undefined): readonly FormerPath[] {
  return [...new URLSearchParams(readMark(xml, "diskHistory"))].map(([id, path]) => ({ id, path }));
}

function writtenDisks(xml: string): readonly Disk[] {
  return allDisks(parseDomainXml(xml).def).filter(isWritten);
}
