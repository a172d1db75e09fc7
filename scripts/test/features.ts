// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The parts of the product that only some tests of the executable use. A file in lib/ belongs to the features
 * whose words are in its path, and a test uses those whose words are in its path or text. All other files are
 * the core, on which every such test depends.
 */
const FEATURES: readonly RegExp[] = [
  words("backups?|restic|guestfs|offsite|vaults?|restore[ds]?|drills?"),
  words("ceph|cephfs|rbd"),
  words("consoles?|screen|vnc"),
  words("docs|manual"),
  words("doctor"),
  words("ha|fence|fencing"),
  words("imports|ova|ovf"),
  words("iscsi|luns?|lvm"),
  words("launch|demo"),
  words("tunnels?|ssh|launch|demo"),
  words("metrics"),
  words("networks?|firewalls?|vlans?"),
  words("notify|notifications?"),
  words("page|browser"),
  words("replicas?|replicate|remotes?|switchover"),
  words("snapshots?"),
];

/** All features run through these, whatever a file is called. */
const SHARED = /^lib\/(api\/pipeline|daemon|http|libvirt\/bindings|model|posix|setup|std)\//;

/** The features that a file belongs to. None if it is in the core, or no part of the product. */
export function featuresOfFile(path: string): readonly RegExp[] {
  if (!path.startsWith("lib/") || SHARED.test(path)) return [];
  if (featureDirectoryOf(path) === undefined) return featuresIn(path);
  const [part, ...below] = path.split("/").slice(3);
  if (part === "web") return featuresIn(`page ${path}`);
  // Entry files run in every process. Models, commands and routes also serve others, such as `virtx apply`.
  const isPrivate = part === "server" || part !== "model" && featuresIn(below.join("/")).length > 0;
  return isPrivate ? featuresIn(path) : [];
}

/** NAME, for a file below lib/features/NAME or below the directories of its tests. */
export function featureDirectoryOf(path: string): string | undefined {
  return /^(?:lib|tests\/\w+)\/features\/([^/]+)\//.exec(path)?.[1];
}

function words(alternatives: string): RegExp {
  return new RegExp(`(?<![a-z])(${alternatives})(?![a-z])`);
}

/** The features that a path or a source names, also inside names such as `createBackup`. */
export function featuresIn(text: string): readonly RegExp[] {
  const spaced = text.replaceAll(/([a-z])([A-Z])/g, "$1 $2").toLowerCase();
  return FEATURES.filter((feature) => feature.test(spaced));
}
