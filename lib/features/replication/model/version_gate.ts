// SPDX-License-Identifier: GPL-2.0-or-later
/** What a remote that is older than the previous release may not do, and how it is recognised. */

/** The previous release has introduced it. */
const MARK_OF_PREVIOUS_RELEASE = "first_switchover";

/** Whether a host, or all hosts of a greeting, have at least the previous release. */
export function isSupported(capabilities: Iterable<string> = []): boolean {
  return Iterator.from(capabilities).some((name) => name === MARK_OF_PREVIOUS_RELEASE);
}

/**
 * Whether a request needs a supported version at both ends. A session's requests follow its `begin`. The
 * others stay open to every version: greetings tell of an upgrade, and the rest keeps a VM from running
 * twice, or serves a promotion.
 * @param path below /replication
 */
export function isGated(path: string): boolean {
  return /^\/(contents|login|vms\/[^/]+\/(begin|check|discard))$/.test(path);
}
