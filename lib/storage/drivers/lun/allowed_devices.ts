// SPDX-License-Identifier: GPL-2.0-or-later
import { devicePattern, portalOfPattern } from "../../../model/storage/device_pattern.ts";
import { isIscsi } from "../../../model/storage/iscsi.ts";

/**
 * The block devices that VMs may use, as patterns in which `*` stands for anything but a slash. This host's
 * configuration has paths. The list of the cluster has world-wide names, and paths that lead to the same
 * device on every host.
 */
export class AllowedDevices {
  readonly #own: readonly RegExp[];
  #common: readonly RegExp[] = [];
  #commonPatterns: readonly string[] = [];
  readonly #ownPatterns: readonly string[];

  /** @param own the patterns of this host's configuration */
  constructor(own: readonly string[]) {
    this.#own = own.map((pattern) =>
      toRegExp(isIscsi(pattern) ? devicePattern(pattern) ?? pattern : pattern)
    );
    this.#ownPatterns = own;
  }

  /** Replaces the patterns that come from the cluster's list. */
  follow(common: readonly string[]): void {
    this.#common = common.map(toRegExp);
    this.#commonPatterns = common;
  }

  /** The iSCSI portals that patterns name. Hosts may connect to these. */
  get portals(): readonly string[] {
    const patterns = [...this.#ownPatterns, ...this.#commonPatterns];
    return [...new Set(patterns.flatMap((pattern) => portalOfPattern(pattern) ?? []))];
  }

  /** @param name the world-wide name of what is at the path. It is only looked up if needed. */
  has(path: string, name: () => string | undefined): boolean {
    if (matches(this.#own, path) || this.isCommon(path)) return true;
    const found = this.#common.length === 0 ? undefined : name();
    return found !== undefined && matches(this.#common, found);
  }

  /** Whether an administrator has allowed this very device, rather than a pattern that matches it. */
  names(path: string, name: string | undefined): boolean {
    return [...this.#ownPatterns, ...this.#commonPatterns].some((each) => each === path || each === name);
  }

  /** Whether the cluster's list says that the path leads to the same device on every host. */
  isCommon(path: string): boolean {
    return matches(this.#common, path);
  }
}

function matches(patterns: readonly RegExp[], text: string): boolean {
  return patterns.some((pattern) => pattern.test(text));
}

function toRegExp(pattern: string): RegExp {
  return new RegExp(`^${pattern.split("*").map(RegExp.escape).join("[^/]*")}$`);
}
